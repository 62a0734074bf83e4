// A name changes which model answers, and nothing else.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { startEngine, startNodeFor } from './cluster.js';
import { STREAM_PATHS, addWorker, send } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { APIS, PATHS, control, eventsOf, isError, question } from './turns.js';
import { until } from './until.js';
import { PARKED, awaitKnownModel, metricsOf, read, sumOf } from './views.js';

const CLAUDE_CODE = { 'user-agent': 'claude-cli/2.1.358 (external, sdk-cli)' };
const startMock = (t, ...flags) => startEngine(t, '--kind', 'vllm', '--speed', '0', ...flags);
const namesIn = (text) => [...new Set([...text.matchAll(/"model": ?("(?:[^"\\]|\\.)*")/g)].map(([, name]) => JSON.parse(name)))];
const namesOf = async (...request) => {
  const response = await send(...request);
  const text = await response.text();
  assert.equal(response.status, 200, text);
  return namesIn(text);
};
const echo = (request, response) => sendJson(response, 200, { model: JSON.parse(request.body).model });

describe('the name in an answer', { concurrency: true }, () => {
  for (const [flags, forClaudeCode, forOthers] of [
    [[], 'coder', 'mock-model'],
    [['--answer-model', 'asked'], 'coder', 'coder'],
    [['--answer-model', 'served'], 'mock-model', 'mock-model'],
  ]) {
    test(`with [${flags}] is ${forClaudeCode} for Claude Code and ${forOthers} for others`, async (t) => {
      const node = await startNodeFor(t, [await startMock(t)], '--model-alias', 'coder=mock-model', ...flags);
      for (const path of STREAM_PATHS) {
        for (const members of [{ model: 'coder' }, { model: 'coder', stream: true }]) {
          assert.deepEqual(await namesOf(node, path, members, { headers: CLAUDE_CODE }), [forClaudeCode], path);
          assert.deepEqual(await namesOf(node, path, members), [forOthers], path);
        }
      }
    });
  }

  test('stays the asked one wherever the stream breaks, and a call keeps its own "model"', async (t) => {
    const mock = await startMock(t, '--count', '2', '--enable-prompt-token-ids');
    const node = await startNodeFor(t, [mock], '--model-alias', 'coder=mock-model', '--stream-usage', 'all',
      '--disable-circuit-breaker', '--retry-initial-backoff-ms', '1', '--retry-budget-ratio', '1');
    await until('known kinds', async () =>
      (await (await fetch(`${node.url}/workers`)).json()).workers.every((worker) => worker.runtime_type === 'vllm'));
    await control(mock, 'turns', { turns: [{ reasoning: 'Is it?', text: 'It is.', calls: [{ name: 'f', arguments: { model: 'T' } }] }] });
    const asked = { model: 'coder', stream_options: undefined, max_tokens: 500, max_output_tokens: 500 };
    for (const api of APIS) {
      const ask = (more) => send(node, PATHS[api], question(api, { ...asked, ...more }), { headers: CLAUDE_CODE });
      assert.match(await (await ask({ stream: false })).text(), /model\\?": ?\\?"T/);
      const { length } = (await eventsOf(await ask())).events;
      for (let count = 0; count <= length; count++) {
        await control(mock, 'break', { at: 'event', events: count });
        const { events } = await eventsOf(await ask());
        assert.ok(!events.some(isError), `${api} after ${count} events`);
        assert.deepEqual(namesIn(JSON.stringify(events)), ['coder'], `${api} after ${count} events`);
      }
    }
  });

  test('is replaced in answers of any size and framing, which the engine is not asked to compress', async (t) => {
    const answer = (model, bytes) => JSON.stringify({ data: 'x'.repeat(bytes), model });
    const engine = await startOwnEngine(t, 'm', (request, response) => {
      const { bytes, isChunked } = JSON.parse(request.body);
      const isPacked = /gzip/.test(request.headers['accept-encoding']);
      const body = isPacked ? gzipSync(answer('m', bytes)) : Buffer.from(answer('m', bytes));
      response.writeHead(200, { 'content-type': 'application/json', ...(isPacked && { 'content-encoding': 'gzip' }),
        ...(!isChunked && { 'content-length': body.length }) }).end(body);
    });
    const node = await startNodeFor(t, [engine], '--model-alias', 'co*=m', '--answer-model', 'asked');
    for (const [bytes, isChunked] of [[1, false], [1, true], [3e6, false], [3e6, true]]) {
      const model = 'co"der\\ é';
      const response = await send(node, '/v1/embeddings', { model, input: 'vine', bytes, isChunked });
      assert.ok(JSON.stringify(await response.json()) === answer(model, bytes), `${bytes} bytes`);
    }
  });
});

describe('a fallback with a shorter context', { concurrency: true }, () => {
  const RULES = ['--model-fallback', 'large=small', '--model-fallback-wait-secs', '0.05', '--worker-wait-secs', '600'];
  const PROMPTS = {
    '/v1/chat/completions': (content) => ({ messages: [{ role: 'user', content }] }),
    '/v1/completions': (prompt) => ({ prompt }),
    '/v1/messages': (content) => ({ messages: [{ role: 'user', content }] }),
    '/v1/responses': (input) => ({ input }),
  };
  const ask = (node, path, text, more, options) =>
    namesOf(node, path, { model: 'large', ...PROMPTS[path](text), ...more }, options).catch((error) => error.message);
  const LONG = 'vine '.repeat(12000);

  test('takes the requests that it can hold, and leaves the others to wait', async (t) => {
    const small = await startOwnEngine(t, 'small', echo, 4096); // as Ollama, it would cut a prompt without a word
    const node = await startNodeFor(t, [small], ...RULES);
    await awaitKnownModel(node, 'large');
    let ended = 0;
    const answers = STREAM_PATHS.map((path) => ask(node, path, LONG).finally(() => { ended += 1; }));
    for (const path of STREAM_PATHS) assert.deepEqual(await ask(node, path, 'vine '.repeat(2400)), ['small']);
    await until('all wait', async () => ended + await sumOf(node, PARKED) >= answers.length);
    await addWorker(node, await startOwnEngine(t, 'large', echo, 32768));
    assert.deepEqual(await Promise.all(answers), STREAM_PATHS.map(() => ['large']));
  });

  test('that refuses a prompt after all gives it back, also as a stream', async (t) => {
    const small = await startMock(t, '--model', 'small', '--context-tokens', '4096', '--bytes-per-token', '1');
    const node = await startNodeFor(t, [small], ...RULES);
    await awaitKnownModel(node, 'large');
    let ended = 0;
    const answers = STREAM_PATHS.flatMap((path) => [false, true].map((stream) =>
      ask(node, path, 'vine '.repeat(1200), { stream }).finally(() => { ended += 1; })));
    await until('all wait', async () => ended + await sumOf(node, PARKED) >= answers.length);
    await addWorker(node, await startMock(t, '--model', 'large', '--context-tokens', '32768'));
    assert.deepEqual(await Promise.all(answers), answers.map(() => ['large']));
  });

  test('relieves a queue only of requests that fit with their answers', async (t) => {
    // The engine never ends a prefill, and the node gives it one long prompt at a time.
    const large = await startEngine(t, '--model', 'large', '--context-tokens', '1000000', '--capacity-tokens', '2000000',
      '--prefill-tps', '1', '--batch-tokens', '16');
    const node = await startNodeFor(t, [large, await startOwnEngine(t, 'small', echo, 120000)], ...RULES, '--swap-share', '0.01');
    const workerOf = async () => (await read(node, 'workers')).workers.find(({ url }) => url === large.url);
    const askFor = (tokens, more, options) => ask(node, '/v1/completions', randomBytes(2 * tokens).toString('hex'), more, options);
    await until('the size of the cache is known', async () => (await workerOf()).horizon_ms >= 0);
    const others = new AbortController();
    askFor(150000, { stream: true }, others);
    await until('the engine is busy', async () => (await workerOf()).in_flight === 1);
    let ended = 0;
    for (const answer of [askFor(150000, {}, others), askFor(75000, { max_tokens: 60000 }, others)]) answer.then(() => { ended += 1; });
    await until('both wait', async () => ended + (await read(node, 'queues')).waiting === 2);
    assert.deepEqual(await askFor(75000), ['small']);
    await until('both have waited for many looks', async () => ended > 0 || (await read(node, 'queues')).queues[0].longest_wait_ms > 1000);
    assert.deepEqual([ended, (await read(node, 'queues')).waiting], [0, 2]);
    others.abort();
  });
});

describe('a name that ends in a star', () => {
  test('is the rule of all names that begin so, unless a longer or an exact one applies', async (t) => {
    const engines = await Promise.all(['small', 'large', 'qwen-a'].map((model) => startOwnEngine(t, model, echo, 4096)));
    const node = await startNodeFor(t, engines, '--model-alias', 'claude-haiku-*=small', 'claude-*=large',
      'claude-haiku-3=large', 'lar*=large', '--model-fallback', 'qwen-*=small');
    for (const [model, served] of Object.entries({
      'claude-haiku-4-5': 'small', 'claude-haiku-': 'small', 'claude-haiku-v1:0': 'small', 'claude-haiku': 'large',
      'claude-haiku-3': 'large', large: 'large', 'qwen-a': 'qwen-a', 'qwen-b': 'small',
    })) {
      assert.deepEqual(await namesOf(node, '/v1/completions', { model }), [served], model);
    }
    // The exact rule keeps the adapter, which this engine does not have.
    for (const model of ['claude', 'claude-haiku-3:lora', `claude-${'x'.repeat(256)}`]) {
      assert.equal((await send(node, '/v1/completions', { model })).status, 404, model);
    }
    const get = async (path) => (await fetch(`${node.url}/v1/models${path}`)).json();
    assert.deepEqual((await get('')).data.map(({ id }) => id).sort(), ['claude-haiku-3', 'large', 'qwen-a', 'small']);
    const { id, max_model_len: context } = await get('/claude-haiku-4-5');
    assert.deepEqual([id, context], ['claude-haiku-4-5', 4096]);
    assert.equal(await sumOf(node, 'gv_model_name_requests_total{name="claude-haiku-*",model="small"'), 3);
    assert.doesNotMatch(await metricsOf(node), /haiku-4|qwen-b/, 'clients make no series');
  });
});

// The processor time of the node is compared, so other programs do not count.
test('the list of models takes time in proportion to the rules', async (t) => {
  const engine = await startOwnEngine(t, 'm', echo, 4096);
  const costOfEntry = async (count) => {
    const aliases = Array.from({ length: count }, (_, i) => `alias-${i}=m`);
    const node = await startNodeFor(t, [engine], '--model-alias', ...aliases);
    const usedNs = () => Number(readFileSync(`/proc/${node.child.pid}/schedstat`, 'utf8').split(' ')[0]);
    const costs = [];
    for (let i = 0; i < 15; i++) {
      const before = usedNs();
      assert.equal((await (await fetch(`${node.url}/v1/models`)).json()).data.length, count + 1);
      costs.push((usedNs() - before) / count);
    }
    return costs.sort((a, b) => a - b)[7];
  };
  const [few, many] = [await costOfEntry(64), await costOfEntry(1024)];
  t.diagnostic(`${few.toFixed(0)} and ${many.toFixed(0)} ns for an entry`);
  assert.ok(many < 2 * few);
});
