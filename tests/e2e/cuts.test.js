// What users of curl and the official SDKs see of a stream that is cut, and of a long prefill behind nginx.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { describe, test } from 'node:test';
import Anthropic from '@anthropic-ai/sdk';
import OpenAI from 'openai';
import { startEngine, startReadyNode } from './cluster.js';
import { makeFolder } from './files.js';
import { freePort } from './ports.js';
import { run, startServer } from './programs.js';
import { REQUESTS } from './requests.js';

const model = 'mock-model';
const messages = [{ role: 'user', content: 'Tell me a story about a vine.' }];
const { content } = messages[0];
const openai = (url) => new OpenAI({ baseURL: `${url}/v1`, apiKey: 'unused', maxRetries: 0 });
const anthropic = (url) => new Anthropic({ baseURL: url, apiKey: 'unused', maxRetries: 0 });
const count = async (stream) => {
  let events = 0;
  for await (const event of await stream) events += event ? 1 : 0;
  return events;
};

// With the plain iterator of each SDK, and with its helper that gathers the answer.
const readers = {
  chat: (url, n) => count(openai(url).chat.completions.create({ model, messages, max_tokens: n, stream: true })),
  'chat helper': (url, n) => openai(url).chat.completions.stream({ model, messages, max_tokens: n }).finalContent(),
  completions: (url, n) => count(openai(url).completions.create({ model, prompt: content, max_tokens: n, stream: true })),
  responses: (url, n) =>
    count(openai(url).responses.create({ model, input: content, max_output_tokens: n, stream: true })),
  'responses helper': (url, n) =>
    openai(url).responses.stream({ model, input: content, max_output_tokens: n }).finalResponse(),
  messages: (url, n) => count(anthropic(url).messages.create({ model, messages, max_tokens: n, stream: true })),
  'messages helper': (url, n) => anthropic(url).messages.stream({ model, messages, max_tokens: n }).finalText(),
};

const startFaulty = async (t, ...flags) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--decode-ms', '1');
  const router = await startReadyNode(t, '--worker-urls', engine.url, '--health-check-interval-secs', '0.1', ...flags);
  const fail = async (fault) =>
    assert.ok((await fetch(`${engine.url}/_mock/fault`, { method: 'POST', body: JSON.stringify(fault) })).ok);
  return { router, fail };
};

// nginx with its defaults, but for `lines`.
const startNginx = async (t, router, lines) => {
  const root = makeFolder();
  const port = await freePort();
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${root}/${name};`);
  fs.writeFileSync(`${root}/conf`, `daemon off; master_process off; pid ${root}/pid; error_log stderr; events {}
    http { access_log off; ${folders.join(' ')}
      server { listen 127.0.0.1:${port}; location / { proxy_pass ${router.url}; ${lines} } } }`);
  await startServer(t, port, 'nginx', ['-e', 'stderr', '-c', `${root}/conf`]);
  return `http://127.0.0.1:${port}`;
};

describe('the ends of a stream', { concurrency: true }, () => {
  test('each SDK raises the error of a stream that is cut, also behind nginx', async (t) => {
    const { router, fail } = await startFaulty(t, '--stream-continuation', 'off',
      '--disable-circuit-breaker');
    await fail({ kind: 'close_mid_stream', count: 0, after_bytes: 3000 });
    for (const url of [router.url, await startNginx(t, router, '')]) {
      for (const [name, read] of Object.entries(readers)) {
        await assert.rejects(read(url, 200), (error) => {
          assert.ok(error instanceof (name.startsWith('messages') ? Anthropic : OpenAI).APIError, `${name}: ${error}`);
          assert.match(error.message, /incomplete.*reason: off.*retry your request/, name);
          return true;
        });
      }
    }
  });

  test('curl prints the error of a stream that fails and exits with an error, in each API and version of HTTP', async (t) => {
    // The engine dies, or fails when a keep-alive has already sent the status 200.
    const setups = [[{ kind: 'close_mid_stream', after_bytes: 3000 }], [{ kind: 'hang_before_head' }, '--first-byte-timeout-secs', '0.5']];
    await Promise.all(setups.map(async ([fault, ...flags]) => {
      const { router, fail } = await startFaulty(t, '--disable-retries', '--disable-circuit-breaker', '--sse-keepalive-secs', '0.01', ...flags);
      const ways = [['--http1.1', router.url], ['--http1.0', router.url], ['--http2-prior-knowledge', router.url],
        ['--http1.1', await startNginx(t, router, '')], ['--http1.1', await startNginx(t, router, 'proxy_http_version 1.1;')]];
      await fail({ ...fault, count: 0 });
      await Promise.all(ways.map(async ([version, url]) => {
        for (const [path, members] of Object.entries(REQUESTS)) {
          const body = JSON.stringify({ model, ...members, max_tokens: 200, max_output_tokens: 200, stream: true });
          const { code, out } = await run('curl', ['-sfN', version, '--json', body, url + path]);
          const what = `${fault.kind} ${version} ${url}${path}: ${code} ${out.slice(-300)}`;
          assert.match(out, /^data: .*"error"/m, what);
          assert.ok([18, 56, 92].includes(code), what); // a partial transfer, a reset connection, a reset stream
        }
      }));
    }));
  });

  // The timeout of nginx is 60 s by default. A router without keep-alives shows that it bites.
  test('a prefill that outlasts the timeout of nginx passes it', async (t) => {
    const setups = [['0.1', { kind: 'slow', ms: 6000 }], ['0', { kind: 'hang_before_head' }]];
    const [alive, silent] = await Promise.all(setups.map(async ([seconds, fault]) => {
      const { router, fail } = await startFaulty(t, '--sse-keepalive-secs', seconds);
      await fail({ ...fault, count: 0 });
      return startNginx(t, router, 'proxy_read_timeout 5s;');
    }));
    await Promise.all([assert.rejects(readers.chat(silent, 5), { status: 504 }),
      ...Object.entries(readers).map(async ([name, read]) => assert.ok(await read(alive, 5), name))]);
  });

  test('nginx passes the first token on while the engine holds the rest back', async (t) => {
    const { router, fail } = await startFaulty(t);
    await fail({ kind: 'hang_mid_stream', after_bytes: 800 });
    const url = await startNginx(t, router, '');
    const stream = await openai(url).chat.completions.create({ model, messages, max_tokens: 200, stream: true },
      { signal: AbortSignal.timeout(30000) });
    let text = '';
    for await (const chunk of stream) {
      text = chunk.choices[0].delta.content;
      if (text) break;
    }
    assert.match(text, /\w/);
  });
});
