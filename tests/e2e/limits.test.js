// What a user of the official openai SDK sees behind a router that lets one request through in three seconds.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import OpenAI from 'openai';
import { startRouter } from './programs.js';

const workers = process.env.WORKERS.split(' ');
const router = await startRouter('--rate-limit-tokens-per-second', '0.333', '--queue-size', '0',
  '--worker-urls', ...workers);

const client = (maxRetries) => new OpenAI({ baseURL: `${router.url}/v1`, apiKey: 'unused', maxRetries });
const ask = (maxRetries) => client(maxRetries).chat.completions.create({
  model: 'mock-model', max_tokens: 1, messages: [{ role: 'user', content: 'One at a time.' }],
});
const refused = async () => {
  const text = await (await fetch(`${router.metrics}/metrics`)).text();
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
