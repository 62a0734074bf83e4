// The tokens in the access log, and the bill that docs/serve/tenants.md makes of them.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { test } from 'node:test';
import { startEngine, startReadyNode } from './cluster.js';
import { jsonLinesOf, makeFolder } from './files.js';
import { answerProbe, listen } from './servers.js';
import { until } from './until.js';
import { sharedKey } from './views.js';

const model = 'mock-model';
const text = 'Tell me a story about a vine. '.repeat(40);
const messages = [{ role: 'user', content: text }];
const chat = '/v1/chat/completions';
const fast = ['--prefill-tps', '0', '--decode-ms', '1', '--per-running-ms', '0'];
const key = 'key-of-a-tenant';
const tenant = ['--tenant-api-keys', `acme:${key}`, ...sharedKey('key-of-nobody')];

// `send` returns the response, and `line` waits for the access line of the last one.
const route = async (t, ...flags) => {
  const folder = makeFolder();
  const router = await startReadyNode(t, '--log-json', '--access-log', `${folder}/access.log`, ...flags);
  let count = 0;
  const headers = () => ({ 'content-type': 'application/json', 'x-request-id': `usage-${++count}`, authorization: `Bearer ${key}` });
  const send = (path, body, options = {}) => fetch(`${router.url}${path}`, {
    method: 'POST', body: JSON.stringify({ model, ...body }), ...options, headers: { ...headers(), ...options.headers },
  });
  const line = () => until('the access line', () => jsonLinesOf(`${folder}/access.log`, `"request_id":"usage-${count}"`)[0]);
  return { ...router, folder, headers, send, line };
};

const start = async (t, kind, ...flags) => {
  const engine = await startEngine(t, '--count', '2', '--kind', kind, '--enable-prompt-tokens-details', ...fast);
  return { engine, ...await route(t, '--worker-urls', ...engine.urls, ...flags) };
};

const comparable = (events) => events.replace(/"(id|created)": ?("[^"]*"|\d+)/g, '').replace(/"cached_tokens":\d+/g, '');
const read = async (router, path, body) => comparable(await (await router.send(path, { ...body, stream: true })).text());
const counts = (line) => [line.output_tokens, line.estimated ?? ''];

const requests = [
  [chat, { messages, max_tokens: 20 }],
  ['/v1/completions', { prompt: text, max_tokens: 20 }],
  ['/v1/messages', { messages, max_tokens: 20 }],
  ['/v1/responses', { input: text, max_output_tokens: 20 }],
];

for (const kind of ['vllm', 'sglang']) {
  test(`the bill has what ${kind} has reported, in every API`, async (t) => {
    const { folder, send, line } = await start(t, kind);
    let prompt = 0;
    for (const [path, body] of requests) {
      const { usage } = await (await send(path, body)).json();
      const tokens = usage.prompt_tokens ?? usage.input_tokens + (usage.cache_read_input_tokens ?? 0);
      const whole = await line();
      const asking = path.endsWith('completions') ? { stream_options: { include_usage: true } } : {};
      await (await send(path, { ...body, stream: true, ...asking })).text();
      for (const one of [whole, await line()]) {
        assert.deepEqual([one.model, one.prompt_tokens, one.output_tokens, one.estimated ?? ''], [model, tokens, 20, ''], path);
        prompt += tokens;
      }
    }
    const page = readFileSync(new URL('../../docs/serve/tenants.md', import.meta.url), 'utf8');
    const [bill] = JSON.parse(execFileSync('sh', ['-c', /^jq -n[^`]*access\.log$/m.exec(page)[0]], { cwd: folder }));
    assert.deepEqual([bill.model, bill.prompt, bill.output, bill.estimated], [model, prompt, 160, 0]);
  });
}

test('what no engine has reported is estimated, and what none has answered is free', async (t) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--enable-prompt-tokens-details', '--decode-ms', '20'); // 4,000 tokens take 80 s.
  const { send, line } = await route(t, '--worker-urls', engine.url);
  await (await send(chat, { messages, max_tokens: 50, stream: true })).text();
  let one = await line();
  assert.equal(one.estimated, 'both');
  assert.equal(one.prompt_cached_tokens, -1);
  assert.ok(Math.abs(one.output_tokens - 50) <= 2, `${one.output_tokens}`);
  assert.ok(Math.abs(one.prompt_tokens - text.length / 4) <= 30, `${one.prompt_tokens}`);

  let events = 0;
  for await (const bytes of (await send(chat, { messages, max_tokens: 4000, stream: true })).body) {
    events += Buffer.from(bytes).toString().split('\n\n').length - 1;
    if (events > 30) break;
  }
  one = await line();
  assert.deepEqual([one.outcome, one.estimated], ['client_gone', 'both']);
  assert.ok(one.output_tokens >= 30 && one.output_tokens < 4000, `${one.output_tokens}`);

  assert.ok(!(await send(chat, {}, { body: '{' })).ok);
  one = await line();
  assert.deepEqual([one.prompt_tokens, one.output_tokens], [0, 0]);
});

const unasked = [undefined, null, {}, { include_usage: false }, { include_usage: 0, include_obfuscation: false }];

// Tenants get the events that `--stream-usage off` gives them, and are counted by the engine.
const checkAsking = async (t, flags, cases) => {
  const [asking, plain] = await Promise.all([[], ['--stream-usage', 'off']].map((more) => route(t, ...flags, ...tenant, ...more)));
  for (const [path, body, tokens = 20] of cases) {
    const wanted = await read(plain, path, body);
    for (const options of unasked) {
      assert.equal(await read(asking, path, { ...body, stream_options: options }), wanted);
      assert.deepEqual(counts(await asking.line()), [tokens, ''], `${path} ${JSON.stringify(options)}`);
    }
  }
  for (const value of [true, 1]) {
    assert.match(await read(asking, chat, { messages, max_tokens: 2, stream_options: { include_usage: value } }), /"prompt_tokens"/);
  }
  return { asking, plain };
};

for (const kind of ['vllm', 'sglang', 'llamacpp', 'ollama']) {
  test(`${kind} is asked for counts that a tenant does not get`, async (t) => {
    const engine = await startEngine(t, '--kind', kind, '--enable-prompt-tokens-details', ...fast);
    const batch = ['/v1/completions', { prompt: [text, 'Go on.'], max_tokens: 5 }, 10];
    const cases = [...requests.slice(0, 2), ['/v1/completions', { prompt: text, max_tokens: 1 }, 1], ...kind === 'sglang' ? [batch] : []];
    const { asking, plain } = await checkAsking(t, ['--worker-urls', engine.url], cases);
    assert.equal(/system_fingerprint/.test(await read(asking, ...requests[0])), kind === 'vllm');
    await read(plain, ...requests[0]);
    assert.equal((await plain.line()).estimated, 'both');
    await (await asking.send(chat, { messages, max_tokens: 2, stream: true }, { headers: { authorization: 'Bearer key-of-nobody' } })).text();
    assert.equal((await asking.line()).estimated, 'both');
  });
}

for (const kind of ['vllm', 'sglang']) {
  test(`a pair of ${kind} is asked, too`, async (t) => {
    const own = ['--kind', kind, '--enable-prompt-tokens-details', '--pd-protocol', kind, '--bootstrap-port', '0'];
    const [prefill, decode] = await Promise.all(['prefill', 'decode'].map((role) => startEngine(t, ...own, '--role', role, ...fast)));
    const flags = ['--pd-disaggregation', '--pd-protocol', kind, '--prefill', prefill.url, '--decode', decode.url];
    await checkAsking(t, flags, requests.slice(0, 2));
  });
}

test('a client of HTTP/2 gets the same events', async (t) => {
  const router = await start(t, 'vllm', ...tenant);
  const session = connect(router.url);
  t.after(() => session.destroy());
  const stream = session.request({ ':method': 'POST', ':path': chat, ...router.headers() });
  stream.end(JSON.stringify({ model, ...requests[0][1], stream: true }));
  const events = comparable(Buffer.concat(await stream.toArray()).toString());
  assert.deepEqual(counts(await router.line()), [20, '']);
  assert.equal(events, await read(router, ...requests[0]));
});

const chunk = (content, finish) => `data: ${JSON.stringify({ id: 'a', created: 1, model, choices: [{ index: 0, delta: { content }, finish_reason: finish }] })}\n\n`;

// An engine of `owner` whose chats `answer` writes.
const script = (t, owner, answer) => listen(t, async (request, response) => {
  const body = Buffer.concat(await request.toArray()).toString();
  if (request.url === chat) answer(JSON.parse(body), response.setHeader('content-type', 'text/event-stream'));
  else answerProbe(request, response, { id: model, owned_by: owner });
});

test('a stream that breaks before the counts is whole', async (t) => {
  const url = await script(t, 'vllm', (body, response) => response.write(chunk('a', null) + chunk('b', 'stop'), () => response.socket.end()));
  const router = await route(t, '--worker-urls', url, ...tenant);
  assert.equal(await read(router, chat, { messages }), comparable(`${chunk('a', null)}${chunk('b', 'stop')}data: [DONE]\n\n`));
  assert.equal((await router.line()).outcome, 'ok');
});

// An error that may be retried is buffered, and one that is the client's fault is relayed as it comes.
for (const code of [400, 500, 503]) {
  test(`a stream that SGLang refuses with ${code} has counts only if the client asks`, async (t) => {
    const error = `data: ${JSON.stringify({ error: { object: 'error', message: 'No.', code } })}\n\n`;
    const zero = `data: ${JSON.stringify({ model, choices: [], usage: { prompt_tokens: 0, total_tokens: 0, completion_tokens: 0 } })}\n\n`;
    const refusal = (options) => `${error}${options?.include_usage ? zero : ''}data: [DONE]\n\n`;
    const url = await script(t, 'sglang', (body, response) => response.end(refusal(body.stream_options)));
    const router = await route(t, '--worker-urls', url, '--disable-circuit-breaker', '--retry-initial-backoff-ms', '1', ...tenant);
    for (const options of [undefined, { include_usage: true }]) {
      assert.equal(await read(router, chat, { messages, stream_options: options }), refusal(options));
    }
  });
}

test('a retry at an engine of an unknown kind has the options of the client', async (t) => {
  const seen = [];
  const failing = await script(t, 'vllm', (body, response) => response.writeHead(503).end(`${seen.push(body.stream_options)}`));
  const other = await script(t, 'somebody', (body, response) => {
    seen.push(body.stream_options);
    response.end(`${chunk('a', 'stop')}data: [DONE]\n\n`);
  });
  const router = await route(t, '--worker-urls', failing, other, '--policy', 'round_robin', '--disable-circuit-breaker', '--retry-initial-backoff-ms', '1', ...tenant);
  for (const options of [undefined, { include_usage: false }]) {
    await until('a request that is retried', async () => {
      seen.length = 0;
      assert.match(await read(router, chat, { messages, stream_options: options }), /DONE/);
      return seen.length === 2;
    });
    assert.deepEqual(seen, [{ include_usage: true }, options]);
  }
});

test('a client that leaves a request that is not streamed is charged an estimate', async (t) => {
  const leaving = new AbortController();
  const router = await route(t, '--worker-urls', await script(t, 'vllm', () => leaving.abort()), ...tenant);
  await assert.rejects(router.send(chat, { messages, max_tokens: 7 }, { signal: leaving.signal }));
  const one = await router.line();
  assert.deepEqual([one.outcome, one.estimated], ['client_gone', 'both']);
  assert.ok(Math.abs(one.prompt_tokens - text.length / 4) <= 30 && one.output_tokens <= 7, JSON.stringify(one));
});

test('a limit reserves a prompt by what was learnt of its model', async (t) => {
  const usage = `data: ${JSON.stringify({ id: 'a', choices: [], usage: { prompt_tokens: text.length, completion_tokens: 1 } })}\n\n`;
  const url = await script(t, 'vllm', (body, response) => response.end(`${chunk('a', 'stop')}${usage}data: [DONE]\n\n`));
  const router = await route(t, '--worker-urls', url, ...tenant, '--tenant-token-limit', 'acme=5000');
  await until('a refusal that expects about a token for each byte', async () => {
    const needed = /needs about (\d+)/.exec(await read(router, chat, { messages, max_tokens: 1 }))?.[1];
    return Math.abs(needed - text.length) < 50;
  });
});

test('the prompt of a replayed answer is exact', async (t) => {
  const { send, line } = await start(t, 'vllm');
  const body = { messages, max_tokens: 60, stream: true, temperature: 0 };
  await (await send('/v1/messages', body)).text();
  const unbroken = await line();
  const fault = JSON.stringify({ kind: 'close_mid_stream', count: 1, after_bytes: 3000 });
  assert.ok((await fetch(`${unbroken.worker}/_mock/fault`, { method: 'POST', body: fault })).ok);
  await (await send('/v1/messages', body)).text();
  const one = await line();
  assert.notEqual(one.worker, unbroken.worker);
  assert.deepEqual([one.prompt_tokens, ...counts(one)], [unbroken.prompt_tokens, 60, '']);
});

test('a continued answer is charged once, and its prompt is marked', async (t) => {
  const { engine, send, line } = await start(t, 'vllm', '--stream-usage', 'all');
  const body = { messages, max_tokens: 60, stream: true };
  await (await send(chat, body)).text();
  const unbroken = await line();
  const fault = JSON.stringify({ kind: 'close_mid_stream', count: 1, after_bytes: 3000 });
  assert.ok((await fetch(`${unbroken.worker}/_mock/fault`, { method: 'POST', body: fault })).ok);
  assert.doesNotMatch(await (await send(chat, body)).text(), /prompt_tokens/);
  const one = await line();
  assert.equal(one.worker, engine.urls.find((url) => url !== unbroken.worker));
  assert.deepEqual([one.outcome, one.estimated, one.prompt_cached_tokens, one.output_tokens], ['ok', 'prompt', -1, 60]);
  const excess = one.prompt_tokens - unbroken.prompt_tokens;
  assert.ok(Math.abs(excess) <= 8, `${excess}`);
});
