// What a user of the official openai SDK sees of the APIs beside chat, behind three routers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import OpenAI, { toFile } from 'openai';

const routers = process.env.ROUTERS.split(' ');
const client = (n = 0) => new OpenAI({ baseURL: `${routers[n]}/v1`, apiKey: 'unused', maxRetries: 0 });
const model = 'mock-model';
const parameters = { type: 'object', properties: { text: { type: 'string' } } };
const input = 'Tell me a story about a vine. '.repeat(40);

test('a tool is called, and its result is answered', async () => {
  const tools = [{ type: 'function', function: { name: 'look_up', parameters } }];
  const messages = [{ role: 'user', content: input }];
  const call = await client().chat.completions.create({ model, messages, tools, tool_choice: 'required' });
  const { message, finish_reason: reason } = call.choices[0];
  assert.equal(reason, 'tool_calls');
  assert.equal(message.tool_calls[0].function.name, 'look_up');
  assert.equal(typeof JSON.parse(message.tool_calls[0].function.arguments), 'object');
  messages.push(message, { role: 'tool', tool_call_id: message.tool_calls[0].id, content: 'a vine' });
  const answer = await client(1).chat.completions.create({ model, messages, tools, max_tokens: 3 });
  assert.ok(answer.choices[0].message.content.length > 0);
});

test('a streamed tool call is put together from its parts', async () => {
  const tools = [{ type: 'function', function: { name: 'look_up', parameters } }];
  const stream = client(1).chat.completions.stream({
    model, messages: [{ role: 'user', content: input }], tools, tool_choice: 'required',
  });
  const { choices } = await stream.finalChatCompletion();
  assert.equal(choices[0].message.tool_calls[0].function.name, 'look_up');
  assert.equal(typeof JSON.parse(choices[0].message.tool_calls[0].function.arguments), 'object');
});

test('a response comes back whole, and is continued on another router', async () => {
  const first = await client(0).responses.create({ model, input, max_output_tokens: 3 });
  assert.equal(first.status, 'incomplete'); // as engines say at the token limit
  assert.ok(first.output_text.length > 0);
  const next = await client(1).responses.create({
    model, input: 'Go on.', max_output_tokens: 3, previous_response_id: first.id,
  });
  assert.ok(next.output_text.length > 0);
  assert.equal((await client(2).responses.retrieve(first.id)).id, first.id);
});

test('a streamed response is put together from its events', async () => {
  const stream = client(2).responses.stream({ model, input, max_output_tokens: 5 });
  let deltas = '';
  for await (const event of stream) deltas += event.type === 'response.output_text.delta' ? event.delta : '';
  const response = await stream.finalResponse();
  assert.ok(deltas.length > 0);
  assert.equal(response.output_text, deltas);
  assert.equal(response.usage.output_tokens, 5);
});

test('a response calls a tool, whole and streamed', async () => {
  const tools = [{ type: 'function', name: 'look_up', parameters, strict: false }];
  const body = { model, input, tools, tool_choice: 'required' };
  const whole = await client().responses.create(body);
  const streamed = await client(1).responses.stream(body).finalResponse();
  for (const { output } of [whole, streamed]) {
    assert.equal(output[0].name, 'look_up');
    assert.equal(typeof JSON.parse(output[0].arguments), 'object');
  }
});

test('an upload is transcribed', async () => {
  const sound = new Uint8Array(300000).fill(7);
  const answer = await client(1).audio.transcriptions.create({ model, file: await toFile(sound, 'vine.wav') });
  assert.match(answer.text, /^300\d{3} bytes/);
});

test('a model is retrieved by its name; an unknown one is NotFoundError', async () => {
  assert.equal((await client(2).models.retrieve(model)).id, model);
  await assert.rejects(client().models.retrieve('no/such model'), OpenAI.NotFoundError);
});
