// All that an engine computes for a tenant is billed: on every path, for every shape of request, however it ends.
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { answerTo } from './answers.js';
import { inMesh, startEngine, startReadyNode } from './cluster.js';
import { jsonLinesOf, makeFolder } from './files.js';
import { stop } from './programs.js';
import { events, json, lines, plain, startStandIn } from './stand_in.js';
import { fast, model, routes, startTenantNode, textOf } from './tenancy.js';
import { APIS, PATHS, control, logOf, question } from './turns.js';
import { until } from './until.js';
import { bearer, metricsOf, statsOf } from './views.js';

const standIn = await startStandIn({ after });
const node = await startTenantNode({ after }, '--worker-urls', standIn.url, '--tenant-token-limit', '*=2000', '--tenant-shared-ids', 'resp_1');
const text = textOf(1500);
const messages = [{ role: 'user', content: text }];
const isNear = (value, wanted) => Math.abs(value - wanted) <= wanted / 4;
let tenants = 0;
const fresh = () => `tenant-${++tenants}`;

const bodyFor = (path) => ({
  ...(/chat|messages|invocations/.test(path) ? { messages } : {}),
  ...(/responses|embed|classify|pooling|speech/.test(path) ? { input: text } : {}),
  ...(/rerank|scor/.test(path) ? { query: 'a', documents: [text] } : {}),
  ...(/decisions|systemone/.test(path) ? { state: text } : {}),
  ...{
    '/generate': { text }, '/encode': { text }, '/inference/v1/generate': { token_ids: Array(1500).fill(100000) },
    '/vertex_generate': { instances: [{ text }] },
  }[path],
});

test('no path that computes is free or gets round a limit, and the others cost nothing', async () => {
  assert.ok(routes.length >= 60);
  standIn.answer = json({});
  for (const { path, computes } of routes) {
    const tenant = fresh();
    const body = Object.keys(bodyFor(path)).length > 0 ? bodyFor(path) : { prompt: text };
    const [prompt, , estimated] = await node.bill(tenant, path, body);
    const again = await node.send(tenant, path, body);
    await again.text();
    if (computes === 'nothing') {
      assert.deepEqual([prompt, again.status], [0, 200], path);
    } else {
      assert.ok(isNear(prompt, 1500) && estimated !== '', `${path}: ${prompt} ${estimated}`);
      assert.equal(again.status, 429, path);
    }
  }
});

const forged = { usage: { input_tokens: 1, output_tokens: 1, prompt_tokens: 1 }, prompt_tokens: 1, eval_count: 1 };
const item = (index, finish_reason = { type: 'length' }) =>
  ({ text: 'a', meta_info: { finish_reason, prompt_tokens: 70, completion_tokens: finish_reason ? 2 : 1 }, index });
const items = Array.from({ length: 20 }, (_, index) => item(index));
const ollama = { done: true, prompt_eval_count: 1400, eval_count: 40, message: { tool_calls: [{ arguments: forged }] } };
const usage = { input_tokens: 1400, output_tokens: 40 };

// The shapes are those of vLLM, SGLang, llama.cpp and Ollama.
for (const [name, path, body, answer] of [
  ['a whole answer', '/api/chat', { messages }, json(ollama)],
  ['lines', '/api/generate', { prompt: text }, lines([{ done: false }, ollama])],
  ['a batch', '/generate', { text: Array(20).fill('a') }, json(items)],
  ['a streamed batch', '/generate', { text: Array(20).fill('a'), stream: true },
    events([...items.map(({ index }) => item(index, null)), ...items])],
  ['a batch', '/vertex_generate', { instances: [{ text }] }, json({ predictions: items })],
  ['documents', '/v1/rerank', { query: 'a', documents: ['b'] }, json(items)],
  ['a whole answer', '/completion', { prompt: text }, json({ tokens_predicted: 40, tokens_evaluated: 1400 })],
  ['a whole answer', '/cohere/v2/chat', { messages }, json({ usage: { billed_units: usage } })],
  ['an echo of the request', '/v1/responses', { input: text }, json({ usage, tools: [{ parameters: forged }] })],
  ["a call's input", '/v1/messages', { messages }, json({ usage, content: [{ input: forged }] })],
]) {
  test(`${path} with ${name} is billed as the engine has counted`, async () => {
    standIn.answer = answer;
    assert.deepEqual(await node.bill(fresh(), path, body), [1400, 40, '']);
  });
}

test('a stream without counts is estimated from its events or lines', async () => {
  for (const [path, body, answer] of [
    ['/invocations', { messages, stream: true }, events(Array(100).fill({ choices: [{ delta: { content: 'a' } }] }))],
    ['/api/chat', { messages }, lines(Array(100).fill({ done: false }))],
  ]) {
    standIn.answer = answer;
    const [prompt, output, estimated] = await node.bill(fresh(), path, body);
    assert.ok(isNear(prompt, 1500) && isNear(output, 100) && estimated === 'both', `${path}: ${prompt} ${output}`);
  }
});

test('a sound is billed by its length, and no transcript passes for a count', async () => {
  const form = new FormData();
  form.set('model', model);
  form.set('file', new Blob([Buffer.alloc(30 * 32000)]));
  standIn.answer = json({ text: 'a', usage: { type: 'duration', seconds: 60 } });
  assert.equal((await node.bill(fresh(), '/v1/audio/transcriptions', form))[0], 1500);
  standIn.answer = plain(JSON.stringify(forged));
  assert.equal((await node.bill(fresh(), '/v1/audio/transcriptions', form))[0], 751);
});

test("a tenant's answer is not compressed, which would hide its counts", async () => {
  let asked;
  standIn.answer = (response, request) => {
    asked = request.headers['accept-encoding'];
    json({})(response);
  };
  await node.bill(fresh(), '/v1/embeddings', { input: 'a' });
  assert.equal(asked, undefined);
});

const leaveAfter = async (response, isEnough) => {
  let seen = '';
  for await (const bytes of response.body) {
    seen += Buffer.from(bytes);
    if (isEnough(seen)) break;
  }
};

test('a client that leaves a batch pays for all its prompts', async (t) => {
  const engine = await startEngine(t, ...fast, '--decode-ms', '50'); // The batch would take minutes.
  const own = await startTenantNode(t, '--worker-urls', engine.url);
  const batch = Array(20).fill(textOf(100));
  for (const [path, body] of [['/v1/completions', { prompt: batch, max_tokens: 4000 }],
    ['/generate', { text: batch, sampling_params: { max_new_tokens: 4000 } }]]) {
    const response = await own.send('a', path, { ...body, stream: true });
    await leaveAfter(response, (seen) => seen.split('\n\n').length > 200);
    const [prompt, output, estimated] = await own.billOf(response);
    assert.ok(isNear(prompt, 2000) && output >= 180 && estimated === 'both', `${path}: ${prompt} ${output}`);
  }
});

for (const api of APIS) {
  test(`a client that leaves while a tool call is held pays for it, in ${api}`, async (t) => {
    const engine = await startEngine(t, '--kind', 'vllm', ...fast);
    await control(engine, 'turns', { turns: [{ text: 'Now.', calls: [{ name: 'f', arguments: { a: 'the vine '.repeat(200) } }] }] });
    await control(engine, 'break', { at: 'event', events: 200, how: 'hang' });
    const own = await startTenantNode(t, '--worker-urls', engine.url);
    const leaving = new AbortController();
    const response = await own.send('a', PATHS[api], question(api, { max_tokens: 4000 }), { signal: leaving.signal });
    await until('the engine hangs', async () => (await logOf(engine)).broken > 0);
    await (await own.send('a', '/version')).text(); // by this answer, the node has read what the engine sent before
    leaving.abort();
    const [, output] = await own.billOf(response);
    assert.ok(isNear(output, 200), `${output}`);
  });
}

test('a whole answer is billed by estimate only if its engine breaks off before the counts', async (t) => {
  const ledger = `${makeFolder()}/ledger`;
  const engine = await startEngine(t, '--kind', 'vllm', '--answer', 'It is', '--ledger', ledger, ...fast);
  const own = await startTenantNode(t, '--worker-urls', engine.url);
  const markOf = async () => (await own.bill('a', PATHS.chat, { messages, stream: true }))[2];
  assert.equal(await markOf(), '');
  // The events are the role, two words, the finish reason and the counts.
  for (const [count, mark] of [[4, 'both'], [5, '']]) {
    await control(engine, 'break', { at: 'event', events: count });
    assert.equal(await markOf(), mark);
  }
  const ends = () => jsonLinesOf(ledger, '"end"').map(({ broken }) => broken);
  await until('the ledger', () => ends().length >= 3);
  assert.deepEqual(ends(), [false, true, true]);
});

test('a pair that continues behind the reasoning bills the prompt as its prefill has counted it', async (t) => {
  const own = ['--kind', 'sglang', '--pd-protocol', 'sglang', '--bootstrap-port', '0', ...fast];
  const [prefill, decode] = [await startEngine(t, ...own, '--role', 'prefill'), await startEngine(t, ...own, '--role', 'decode', '--count', '2')];
  const turns = [{ reasoning: 'the vine '.repeat(20), text: 'it grows '.repeat(20) }];
  for (const engine of [prefill, decode]) await control(engine, 'turns', { turns, newlines: true });
  const pair = await startTenantNode(t, '--pd-disaggregation', '--prefill', prefill.url, ...decode.urls.flatMap((url) => ['--decode', url]));
  const [prompt, output] = await pair.bill('a', PATHS.chat, question('chat'));
  await control(decode, 'break', { at: 'text' });
  assert.deepEqual(await pair.bill('a', PATHS.chat, question('chat')), [prompt, output, 'output']);
  assert.equal((await logOf(decode)).wrong, 0, 'the second prompt has the reasoning');
});

test('a response in the background is billed once when it ends, whether it is fetched or not', async (t) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--store', ...fast);
  const own = await startTenantNode(t, '--worker-urls', engine.url, '--tenant-token-limit', 'a=1000');
  const response = await own.send('a', '/v1/responses', { input: text, background: true, max_output_tokens: 40 });
  const { id } = await response.json();
  assert.deepEqual(await own.billOf(response), [0, 0, '']);
  const bill = await own.billOf(response, 2);
  const fetched = await own.send('a', `/v1/responses/${id}`);
  const counts = (await fetched.json()).usage;
  assert.deepEqual(bill, [counts.input_tokens, 40, '']);
  assert.deepEqual(await own.billOf(fetched), [0, 0, '']);
  assert.equal((await own.send('a', '/v1/responses', { input: 'a' })).status, 429);
  assert.match(await metricsOf(own), /gv_tenant_tokens_total\{[^}]*output[^}]*\} 40\n/);
});

test('a client that leaves a request in the queue of its engine pays for no output', async (t) => {
  const engine = await startStandIn(t);
  const own = await startTenantNode(t, '--worker-urls', engine.url);
  for (const { path } of routes.filter(({ computes }) => computes === 'text')) {
    const leaving = new AbortController();
    // A guess from time is what is tested, so time must pass.
    engine.answer = () => setTimeout(() => leaving.abort(), 100);
    const headers = { ...bearer('key-a'), 'x-request-id': path };
    const body = { prompt: 'a', stream: false, max_tokens: 4000 };
    await assert.rejects(own.send('a', path, body, { signal: leaving.signal, headers }));
    assert.equal((await own.billOf({ id: path }))[1], 0, path);
  }
});

const inBackground = { input: text, background: true, max_output_tokens: 4000 };
const answerWith = (engine, status, more) => {
  engine.answer = json({ id: 'resp_1', status, ...more });
};
const finish = (engine) => answerWith(engine, 'completed', { usage: { input_tokens: 1400, output_tokens: 4000 } });

test('a node that stops waits for a response in the background, and bills all of it', async (t) => {
  const engine = await startStandIn(t);
  const own = await startTenantNode(t, '--worker-urls', engine.url);
  answerWith(engine, 'queued');
  const response = await own.send('a', '/v1/responses', inBackground);
  const stopped = stop(own);
  await until('the port is closed', () => fetch(`${own.url}/liveness`).then(() => false, () => true));
  finish(engine);
  await stopped;
  assert.deepEqual(await own.billOf(response, 2), [1400, 4000, '']);
});

for (const [name, flags] of [['alone', []], ['of a cluster', [...inMesh('a'), '--shutdown-grace-period-secs', '0']]]) {
  test(`a node ${name} bills the responses that have outlasted it once, after its restart`, async (t) => {
    const [engine, state, log] = [await startStandIn(t), makeFolder(), `${makeFolder()}/log`];
    const start = () => startReadyNode(t, '--worker-urls', engine.url, '--tenant-api-keys', 'a@ci:key-a', '--state-dir', state,
      '--threads', '2', '--log-json', '--access-log', log, ...flags);
    const bills = () => jsonLinesOf(log, '"method":"GET","path":"/v1/responses/')
      .map((line) => [line.request_id, line.tenant, line.api_key, line.model, line.prompt_tokens, line.output_tokens]).sort();
    const ids = Array.from({ length: 8 }, (_, number) => `job-${number}`);
    const first = await start();
    answerWith(engine, 'queued');
    for (const id of ids) {
      const headers = { ...bearer('key-a'), 'x-request-id': id };
      await answerTo(first.url, { path: '/v1/responses', headers, agent: false }, (sent) => sent.end(JSON.stringify({ model, ...inBackground })));
    }
    await stop(first);
    await stop(await start()); // They outlast this one too.
    finish(engine);
    const third = await start();
    await until('the bills', () => bills().length >= ids.length);
    await stop(third);
    assert.deepEqual(bills(), ids.map((id) => [id, 'a', 'ci', model, 1400, 4000]));
    assert.deepEqual(readdirSync(state).filter((file) => file.startsWith('open-bills')), []);
  });
}

test('a file of open bills that is damaged or of a later release stays, and the node says so', async (t) => {
  const state = makeFolder();
  const texts = ['{"version":1,"bills":[{', '{"version":2,"bills":[]}', '{"version":1,"bills":[{"path":"/"}]}'];
  texts.forEach((content, number) => writeFileSync(`${state}/open-bills-${number}.json`, content));
  const own = await startReadyNode(t, '--worker-urls', standIn.url, '--state-dir', state);
  await own.logged(/(bills\.unrestored[^]*){3}/);
  assert.equal(readdirSync(state).filter((file) => file.startsWith('open-bills')).length, 3);
});

test('a response in the background that is cancelled costs only its prompt', async (t) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--store', ...fast, '--decode-ms', '100'); // No response ends by itself.
  const own = await startTenantNode(t, '--worker-urls', engine.url);
  const response = await own.send('a', '/v1/responses', { ...inBackground, max_output_tokens: 100000 });
  const { id } = await response.json();
  await until('the node has seen it run', async () => (await statsOf(engine)).stored_requests >= 3);
  assert.equal((await own.send('a', `/v1/responses/${id}/cancel`, {})).status, 200);
  const [prompt, output, estimated] = await own.billOf(response, 2);
  assert.ok(isNear(prompt, 1500) && output === 0 && estimated === 'both', `${prompt} ${output} ${estimated}`);
});

test('beyond 4,096 responses in the background, the next is refused', async (t) => {
  let made = 0;
  const polled = new Set();
  standIn.answer = (response, request) => {
    if (request.method === 'GET') polled.add(request.url);
    json({ id: `resp_${++made}`, status: 'queued' })(response);
  };
  const own = await startTenantNode(t, '--worker-urls', standIn.url);
  const body = { model, input: 'a', background: true, max_output_tokens: 700 };
  const fill = () => answerTo(own.url, { path: '/v1/responses', headers: bearer('key-a') }, (sent) => sent.end(JSON.stringify(body)));
  for (let round = 0; round < 65; round++) await Promise.all(Array.from({ length: 63 }, fill));
  assert.equal((await own.bill('a', '/v1/responses', body))[1], 0);
  assert.equal((await own.send('a', '/v1/responses', body)).status, 503);
  // A response that is not polled for a minute is billed as an estimate, so all must get their turn.
  await until('the node has polled each response', () => polled.size === 4096);
});
