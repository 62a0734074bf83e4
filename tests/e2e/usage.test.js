// The tokens in the access log, and the bill that docs/tenants.md makes of them.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { startEngine, startRouter, until } from './programs.js';

const model = 'mock-model';
const text = 'Tell me a story about a vine. '.repeat(40);
const messages = [{ role: 'user', content: text }];
const chat = '/v1/chat/completions';

// `send` returns the response, and `line` waits for the access line of the last one.
const start = async (t, kind, ...flags) => {
  const folder = mkdtempSync(`${tmpdir()}/grapevine-usage-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const engine = await startEngine('--count', '2', '--kind', kind, '--prefill-tps', '0', '--decode-ms', '1', '--per-running-ms', '0');
  const router = await startRouter('--worker-urls', ...engine.urls, '--log-json', '--access-log', `${folder}/access.log`, ...flags);
  await until('readiness', async () => (await fetch(`${router.url}/readiness`)).ok);
  let count = 0;
  const send = (path, body, options = {}) => fetch(`${router.url}${path}`, {
    method: 'POST', body: JSON.stringify({ model, ...body }), ...options,
    headers: { 'content-type': 'application/json', 'x-request-id': `usage-${++count}`, ...options.headers },
  });
  const line = () => until('the access line', () => readFileSync(`${folder}/access.log`, 'utf8').split('\n').slice(0, -1)
    .map((one) => JSON.parse(one)).find((one) => one.request_id === `usage-${count}`));
  return { engine, folder, send, line };
};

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
    const page = readFileSync(new URL('../../docs/tenants.md', import.meta.url), 'utf8');
    const [bill] = JSON.parse(execFileSync('sh', ['-c', /^jq -n[^`]*access\.log$/m.exec(page)[0]], { cwd: folder }));
    assert.deepEqual([bill.model, bill.prompt, bill.output, bill.estimated], [model, prompt, 160, 0]);
  });
}

test('what no engine has reported is estimated, and what none has answered is free', async (t) => {
  const { send, line } = await start(t, 'vllm');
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

for (const kind of ['vllm', 'sglang']) {
  test(`${kind} is asked for counts that the client does not get`, async (t) => {
    const [asking, plain] = await Promise.all(['all', 'off'].map((whose) => start(t, kind, '--stream-usage', whose)));
    const read = async (router, path, body) => (await (await router.send(path, { ...body, stream: true })).text())
      .replace(/"(id|created)": ?("[^"]*"|\d+)/g, '');
    for (const [path, body] of requests.slice(0, 2)) {
      assert.equal(await read(asking, path, body), await read(plain, path, body));
      const one = await asking.line();
      assert.deepEqual([one.output_tokens, one.estimated ?? ''], [20, '']);
      assert.equal((await plain.line()).estimated, 'both');
      assert.match(await read(asking, path, { ...body, stream_options: { include_usage: true } }), /"prompt_tokens"/);
    }
  });
}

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
