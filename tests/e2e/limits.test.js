// What a user of the official openai SDK sees behind a router that lets one request through in three seconds.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import OpenAI from 'openai';
import { startEngine, startReadyNode } from './cluster.js';
import { metricsOf } from './views.js';

const engine = await startEngine({ after }, '--speed', '0');
const router = await startReadyNode({ after }, '--rate-limit-tokens-per-second', '0.333', '--queue-size', '0',
  '--worker-urls', engine.url);

const client = (maxRetries) => new OpenAI({ baseURL: `${router.url}/v1`, apiKey: 'unused', maxRetries });
const ask = (maxRetries) => client(maxRetries).chat.completions.create({
  model: 'mock-model', max_tokens: 1, messages: [{ role: 'user', content: 'One at a time.' }],
});
const refused = async () => {
  const text = await metricsOf(router);
  return Number(/^gv_admission_requests_total\{result="refused"\} (\d+)$/m.exec(text)[1]);
};

test('without retries a refusal is RateLimitError, and names the limit', async () => {
  let error = null;
  while (error === null) {
    const outcomes = await Promise.allSettled([ask(0), ask(0), ask(0)]);
    error = outcomes.find((outcome) => outcome.status === 'rejected')?.reason ?? null;
  }
  assert.ok(error instanceof OpenAI.RateLimitError);
  assert.equal(error.code, 'admission_queue_full');
  assert.equal(error.headers.get('retry-after'), '1');
  assert.match(error.message, /--rate-limit-tokens-per-second/);
  assert.match(error.requestID, /^chatcmpl-/);
});

test('the SDK comes again when Retry-After says so, and is served', async () => {
  const before = await refused();
  const answers = await Promise.all([ask(30), ask(30)]);
  assert.equal(answers.length, 2);
  for (const answer of answers) assert.equal(answer.choices.length, 1);
  assert.ok(await refused() > before);
});
