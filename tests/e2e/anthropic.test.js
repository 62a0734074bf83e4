// What a user of Anthropic's official SDK sees behind three routers, whose engines serve /v1/messages.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import Anthropic from '@anthropic-ai/sdk';
import { until } from './until.js';

const routers = process.env.ROUTERS.split(' ');
const workers = process.env.WORKERS.split(' ');
const client = (n = 0, options = {}) =>
  new Anthropic({ baseURL: routers[n], apiKey: 'unused', maxRetries: 0, ...options });
const model = 'mock-model';
const messages = [{ role: 'user', content: 'Tell me a story about a vine. '.repeat(40) }];
const tools = [{ name: 'look_up', input_schema: { type: 'object', properties: { text: { type: 'string' } } } }];
const count = async (name) => {
  const all = await Promise.all(workers.map(async (url) => (await fetch(`${url}/_mock/stats`)).json()));
  return all.reduce((sum, stats) => sum + stats[name], 0);
};

test('a message comes back whole', async () => {
  const answer = await client().messages.create({ model, max_tokens: 5, messages, system: 'Be brief.' });
  assert.equal(answer.role, 'assistant');
  assert.ok(answer.content[0].text.length > 0);
  assert.equal(answer.usage.output_tokens, 5);
});

test('a stream is put together from its events', async () => {
  const stream = client(1).messages.stream({ model, max_tokens: 20, messages });
  let deltas = '';
  stream.on('text', (text) => { deltas += text; });
  const answer = await stream.finalMessage();
  assert.equal(answer.content[0].text, deltas);
  assert.equal(answer.stop_reason, 'max_tokens');
  assert.equal(answer.usage.output_tokens, 20);
});

test('a tool is called, and its result is answered', async () => {
  const call = await client(2).messages.stream({
    model, max_tokens: 50, messages, tools, tool_choice: { type: 'any' },
  }).finalMessage();
  assert.equal(call.stop_reason, 'tool_use');
  const use = call.content.find((block) => block.type === 'tool_use');
  assert.equal(use.name, 'look_up');
  assert.equal(typeof use.input, 'object');
  const result = { type: 'tool_result', tool_use_id: use.id, content: 'a vine' };
  const answer = await client().messages.create({
    model, max_tokens: 3, tools,
    messages: [...messages, { role: 'assistant', content: call.content }, { role: 'user', content: [result] }],
  });
  assert.equal(answer.content[0].type, 'text');
});

test('an aborted stream reaches the engine', async () => {
  const before = await count('aborted');
  const stream = client(2).messages.stream({ model, max_tokens: 4000, messages });
  await new Promise((resolve) => stream.once('text', resolve));
  stream.abort();
  await assert.rejects(stream.finalMessage(), Anthropic.APIUserAbortError);
  await until('an engine counts the abort', async () => await count('aborted') > before);
});

test('tokens are counted, and models are listed', async () => {
  const { input_tokens: tokens } = await client(1).messages.countTokens({ model, messages });
  assert.ok(tokens > 0);
  const ids = [];
  for await (const item of client().models.list()) ids.push(item.id);
  assert.deepEqual(ids, [model]);
});

test('an engine that fails once is covered by the other', async () => {
  await fetch(`${workers[1]}/_mock/fault`, { method: 'POST', body: '{"kind":"error","status":500,"count":1}' });
  for (let i = 0; i < 8 || await count('faults') === 0; i++) {
    assert.ok(i < 200, 'no request has met the fault');
    const content = `attempt ${i} `.repeat(50);
    const answer = await client(i % 3).messages.create({ model, max_tokens: 1, messages: [{ role: 'user', content }] });
    assert.equal(answer.type, 'message');
  }
});
