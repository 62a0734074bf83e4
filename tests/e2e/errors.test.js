// What users of the SDKs are told when something is wrong: the class of the exception, and a message that says what
// to do.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import Anthropic from '@anthropic-ai/sdk';
import OpenAI from 'openai';
import { startEngine, startNode, startReadyNode } from './cluster.js';
import { until } from './until.js';
import { read } from './views.js';

const engine = await startEngine({ after }, '--model', 'mock-model');
const other = await startEngine({ after }, '--model', 'other-model');
const messages = [{ role: 'user', content: 'Hello.' }];

// Both SDKs ask for a chat; the errors that they throw.
const errorsOf = async (router, { model = 'mock-model', content, timeout } = {}) => {
  const options = { apiKey: 'a-key', maxRetries: 0, timeout };
  const body = { model, max_tokens: 1, messages: content ? [{ role: 'user', content }] : messages };
  const openai = new OpenAI({ baseURL: `${router.url}/v1`, ...options });
  const anthropic = new Anthropic({ baseURL: router.url, ...options });
  const outcomes = [
    await openai.chat.completions.create(body).then(() => null, (error) => error),
    await anthropic.messages.create(body).then(() => null, (error) => error),
  ];
  for (const error of outcomes) assert.ok(error, 'the request succeeds');
  return outcomes;
};

const check = (errors, name, status, message) => {
  for (const [sdk, error] of [[OpenAI, errors[0]], [Anthropic, errors[1]]]) {
    assert.ok(error instanceof sdk[name], `${error.constructor.name}: ${error.message}`);
    assert.equal(error.status, status);
    assert.match(error.message, message);
  }
};

test('without a worker it is InternalServerError 503, and says where to look', async (t) => {
  check(await errorsOf(await startNode(t)), 'InternalServerError', 503, /0 of 0 workers; try again later; GET \/workers/);
});

test('a wrong key is AuthenticationError, and says how a key is sent', async (t) => {
  const router = await startReadyNode(t, '--worker-urls', engine.url, '--api-key', 'another-key');
  check(await errorsOf(router), 'AuthenticationError', 401, /Authorization: Bearer KEY.*x-api-key: KEY/);
});

test('each SDK sends the right key in its own way', async (t) => {
  const router = await startReadyNode(t, '--worker-urls', engine.url, '--api-key', 'a-key');
  const openai = new OpenAI({ baseURL: `${router.url}/v1`, apiKey: 'a-key', maxRetries: 0 });
  const anthropic = new Anthropic({ baseURL: router.url, apiKey: 'a-key', maxRetries: 0 });
  assert.equal((await openai.models.retrieve('mock-model')).id, 'mock-model');
  assert.equal((await anthropic.messages.create({ model: 'mock-model', max_tokens: 1, messages })).role, 'assistant');
  assert.equal((await anthropic.models.retrieve('mock-model')).id, 'mock-model');
});

test('an unknown model is NotFoundError, and says where the models are listed', async (t) => {
  const router = await startReadyNode(t, '--worker-urls', engine.url, other.url);
  check(await errorsOf(router, { model: 'gpt-9' }), 'NotFoundError', 404, /'gpt-9'.*GET \/v1\/models/);
});

test('a body that is too large is APIError 413, and names the limit', async (t) => {
  const router = await startReadyNode(t, '--worker-urls', engine.url, '--max-payload-size', '2000');
  check(await errorsOf(router, { content: 'x'.repeat(3000) }), 'APIError', 413, /--max-payload-size/);
});

test('too many requests are RateLimitError, with the time to wait', async (t) => {
  const router = await startReadyNode(t, '--worker-urls', engine.url, '--tenant-api-keys', 'team:a-key',
    '--tenant-rate-limit', 'team=0.001');
  await fetch(`${router.url}/v1/chat/completions`, {
    method: 'POST', headers: { authorization: 'Bearer a-key', 'content-type': 'application/json' },
    body: JSON.stringify({ model: 'mock-model', max_tokens: 1, messages }),
  });
  const errors = await errorsOf(router);
  check(errors, 'RateLimitError', 429, /tenant team/);
  for (const error of errors) assert.ok(Number(error.headers.get('retry-after')) >= 1);
});

test('an engine that hangs is InternalServerError 504, and names the limits', async (t) => {
  const hanging = await startEngine(t);
  const router = await startReadyNode(t, '--worker-urls', hanging.url, '--request-timeout-secs', '1');
  await fetch(`${hanging.url}/_mock/fault`, { method: 'POST', body: '{"kind":"hang_before_head","count":2}' });
  check(await errorsOf(router), 'InternalServerError', 504, /--request-timeout-secs/);
});

test('a time-out of the SDK ends the work of the engine', async (t) => {
  const slow = await startEngine(t);
  const router = await startReadyNode(t, '--worker-urls', slow.url);
  await fetch(`${slow.url}/_mock/fault`, { method: 'POST', body: '{"kind":"hang_before_head","count":2}' });
  const errors = await errorsOf(router, { timeout: 500 });
  assert.ok(errors[0] instanceof OpenAI.APIConnectionTimeoutError);
  assert.ok(errors[1] instanceof Anthropic.APIConnectionTimeoutError);
  await until('nothing is in flight', async () => (await read(router, 'status')).in_flight === 0);
});
