// What users of the official SDKs see of a stream that waits in the router for longer than --sse-keepalive-secs.
// The only engine is paused, so a request waits until the test ends the pause.
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { describe, test } from 'node:test';
import { promisify } from 'node:util';
import Anthropic from '@anthropic-ai/sdk';
import OpenAI from 'openai';
import { startEngine, startNode } from './cluster.js';
import { hastened } from './queues.js';
import { until } from './until.js';
import { workersOf } from './views.js';

const model = 'mock-model';
const messages = [{ role: 'user', content: 'Tell me a story about a vine.' }];
const KEEP_ALIVE = /^(: keep-alive|event: ping)$/gm;

// Each reads a stream as users do, with the SDK's helper that checks the order of events, and returns its text.
const openai = (url, options) => new OpenAI({ baseURL: `${url}/v1`, apiKey: 'unused', maxRetries: 0, ...options });
const anthropic = (url, options) => new Anthropic({ baseURL: url, apiKey: 'unused', maxRetries: 0, ...options });
const readers = {
  chat: (url, options) =>
    openai(url, options).chat.completions.stream({ model, messages, max_tokens: 5 }).finalContent(),
  completions: async (url, options) => {
    let text = '';
    const request = { model, prompt: messages[0].content, max_tokens: 5, stream: true };
    for await (const chunk of await openai(url, options).completions.create(request)) text += chunk.choices[0].text;
    return text;
  },
  responses: async (url, options) =>
    (await openai(url, options).responses.stream({ model, input: messages[0].content }).finalResponse()).output_text,
  messages: (url, options) => anthropic(url, options).messages.stream({ model, messages, max_tokens: 5 }).finalText(),
};

// Starts a reader. `keepAlives()` counts those that have reached its SDK; `outcome` is its text or its error.
const begin = (api, router, defaultHeaders = {}) => {
  let received = '';
  const watchedFetch = async (...request) => {
    const response = await fetch(...request);
    const watch = new TransformStream({
      transform: (bytes, controller) => {
        received += Buffer.from(bytes);
        controller.enqueue(bytes);
      },
    });
    return new Response(response.body.pipeThrough(watch), response);
  };
  const outcome = readers[api](router.url, { fetch: watchedFetch, defaultHeaders }).catch((error) => error);
  return { api, outcome, keepAlives: () => received.match(KEEP_ALIVE)?.length ?? 0 };
};
const beginAll = (...how) => Object.keys(readers).map((api) => begin(api, ...how));

const startPausable = async (t, keepAliveSeconds) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--dev-mode', '--decode-ms', '1');
  const router = await startNode(t, '--worker-urls', engine.url, '--sse-keepalive-secs', keepAliveSeconds,
    '--health-check-interval-secs', '0.1');
  const becomes = (isReady) => until(`readiness is ${isReady}`, async () => {
    const workers = await workersOf(router);
    return (workers[0]?.status === 'ready') === isReady;
  });
  await becomes(true);
  const tell = (path) => fetch(`${engine.url}${path}`, { method: 'POST' });
  return { router, pause: async () => { await tell('/pause'); await becomes(false); }, resume: () => tell('/resume') };
};

// Prints the error of each SDK for Python, with and without a stream. They state a timeout, but do not act on it.
const PYTHON = `
import sys, anthropic, openai
for sdk, client, path in ((openai, openai.OpenAI, "/v1"), (anthropic, anthropic.Anthropic, "")):
    http = sdk.DefaultHttpxClient(event_hooks={"request": [lambda request: request.extensions.pop("timeout")]})
    one = client(base_url=sys.argv[1] + path, api_key="unused", max_retries=0, timeout=0.2, http_client=http)
    for stream in (False, True):
        try:
            (one.chat.completions if path else one.messages).create(
                model="${model}", messages=${JSON.stringify(messages)}, max_tokens=5, stream=stream)
        except sdk.RateLimitError as error:
            print(error.response.headers["retry-after"], error)
`;

describe('a stream that waits', { concurrency: true }, () => {
  test('after keep-alives each SDK reads the same answer as without a wait', async (t) => {
    const { router, pause, resume } = await startPausable(t, '0.05');
    const undisturbed = await Promise.all(beginAll(router).map((stream) => stream.outcome));
    for (const text of undisturbed) assert.match(text, /\w/);
    await pause();
    const streams = beginAll(router);
    await until('two keep-alives on each stream', () => streams.every((stream) => stream.keepAlives() >= 2));
    await resume();
    assert.deepEqual(await Promise.all(streams.map((stream) => stream.outcome)), undisturbed);
  });

  test('a refusal after keep-alives is an error that each SDK raises', async (t) => {
    const { router, pause } = await startPausable(t, '0.001');
    await pause();
    for (const { api, outcome, keepAlives } of beginAll(router, { 'x-llm-d-inference-ttl': '1s' })) {
      const error = await outcome;
      assert.ok(keepAlives() > 0, api);
      assert.ok(error instanceof (api === 'messages' ? Anthropic : OpenAI).APIError, `${api}: ${error}`);
      assert.match(JSON.stringify(error.error), /max_wait_exceeded|rate_limit_error/, api);
      assert.match(error.message, /x-llm-d-inference-ttl/, api);
    }
  });

  test('a refusal before any keep-alive is RateLimitError with Retry-After', async (t) => {
    const { router, pause } = await startPausable(t, '3600');
    await pause();
    for (const { api, outcome } of beginAll(router, { 'x-llm-d-inference-ttl': '1ms' })) {
      const error = await outcome;
      assert.ok(error instanceof (api === 'messages' ? Anthropic : OpenAI).RateLimitError, `${api}: ${error}`);
      assert.ok(Number(error.headers.get('retry-after')) >= 1, api);
    }
  });

  test('each SDK gets a refusal in place of its own timeout, if no keep-alive comes first', async (t) => {
    const { router, pause } = await startPausable(t, '3600');
    await pause();
    const options = { fetch: (url, init) => fetch(url, { ...init, headers: hastened(init.headers) }) };
    // OpenAI's SDK states only the timeout of a single request, and not that of its client.
    const timeout = 100000;
    const calls = [false, true].flatMap((stream) => [
      openai(router.url, options).chat.completions.create({ model, messages, stream }, { timeout }),
      openai(router.url, options).responses.create({ model, input: 'Hello', stream }, { timeout }),
      anthropic(router.url, { ...options, timeout }).messages.create({ model, messages, max_tokens: 5, stream })]);
    calls.push(openai(router.url, options).embeddings.create({ model, input: 'Hello' }, { timeout }));
    await Promise.all(calls.map((call) =>
      assert.rejects(call, { status: 429, message: /0\.75 s by x-stainless-timeout.*expect to wait/ })));
  });

  test('so does each SDK for Python', async (t) => {
    const { router, pause } = await startPausable(t, '3600');
    await pause();
    const PYTHONPATH = execFileSync(`${import.meta.dirname}/python-packages`, { encoding: 'utf8' }).trim();
    const { stdout } = await promisify(execFile)('python3', ['-B', '-c', PYTHON, router.url], { env: { PATH: process.env.PATH, PYTHONPATH } });
    assert.equal(stdout.match(/^\d+ .*0\.15 s by x-stainless-(read-)?timeout.*expect to wait/gm)?.length, 4, stdout);
  });

  test('a keep-alive ends the timeout that each SDK states, so the stream waits on', async (t) => {
    const { router, pause, resume } = await startPausable(t, '0.05');
    await pause();
    const streams = beginAll(router, { 'x-stainless-timeout': '1' });
    await until('that time has passed', () => streams.every((stream) => stream.keepAlives() >= 30));
    await resume();
    for (const { api, outcome } of streams) assert.match(await outcome, /\w/, api);
  });
});
