// A node treats a request and a response alike in every spelling of their JSON, and caps what a provider bills.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { as, keysOf, providerOptions, startNodeWith, startRecorder } from './access.js';
import { makeFile } from './files.js';
import { until } from './until.js';

const untilMidnightMs = 86400000 - Date.now() % 86400000;
if (untilMidnightMs < 60000) await sleep(untilMidnightMs); // a day's count begins anew then

const escaped = (text) => text.replace(/"(?:[^"\\]|\\.)*"/g,
  (string) => string.replace(/(?<!\\)[a-z5/]/g, (c) => `\\u00${c.charCodeAt(0).toString(16)}`));
const reversed = (_, value) => (value?.constructor === Object ? Object.fromEntries(Object.entries(value).reverse()) : value);
const SPELLINGS = {
  compact: (value) => JSON.stringify(value),
  spaced: (value) => JSON.stringify(value, null, 1),
  escaped: (value) => escaped(JSON.stringify(value)),
  reversed: (value) => JSON.stringify(value, reversed),
};
const reply = (status, text) => (response) =>
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) }).end(text);
const tenantsAt = async (node) => (await node.ask(as(null), '/grapevine/v1/tenants')).json;

for (const [name, spell] of Object.entries(SPELLINGS)) {
  test(`a failure that a 400 or a 200 wraps is retried: ${name}`, async (t) => {
    const engines = [await startRecorder(t, 'own'), await startRecorder(t, 'own')];
    const node = await startNodeWith(t, engines, {});
    const error = { message: '500: the scheduler has failed', type: 'invalid_request_error', code: 400 };
    for (const failure of [reply(400, spell({ error })), reply(200, spell({ error, id: 'x'.repeat(40) }))]) {
      const replies = [failure, reply(200, '{"status":"completed"}')];
      for (const engine of engines) engine.answer = (response) => replies.shift()(response);
      const { status } = await node.ask(as(null), '/v1/responses', { model: 'own', input: 'a' });
      assert.deepEqual([status, replies.length], [200, 0]);
    }
  });

  test(`a prompt without reported counts is billed alike: ${name}`, async (t) => {
    const engine = await startRecorder(t, 'own');
    engine.answer = reply(200, '{}');
    const node = await startNodeWith(t, [engine], { tenant_api_keys: keysOf('a', 'b') });
    const content = [{ type: 'text', text: 'a/b '.repeat(99) }, { type: 'image_url', image_url: { url: `http://images.example/${'a'.repeat(300)}` } }];
    const body = { model: 'own', messages: [{ role: 'user', content }], max_tokens: 1 };
    await node.ask(as('a'), '/v1/chat/completions', JSON.stringify(body));
    await node.ask(as('b'), '/v1/chat/completions', spell(body));
    const billed = async () => (await tenantsAt(node)).models.map((row) => row.prompt_tokens).filter((tokens) => tokens > 0);
    await until('both are billed', async () => (await billed()).length === 2);
    const [first, second] = await billed();
    assert.equal(second, first);
  });
}

test('placement and admission count an image alike by its address and by its content', async (t) => {
  const node = await startNodeWith(t, [await startRecorder(t, 'own')], {});
  const blocksOf = async (url) => (await node.ask(as(null), '/grapevine/v1/explain?path=/v1/chat/completions',
    { model: 'own', messages: [{ role: 'user', content: [{ type: 'image_url', image_url: { url } }] }] })).json.legs[0].blocks;
  const inline = await blocksOf(`data:image/png;base64,${'A'.repeat(50000)}`);
  assert.ok(inline > 1);
  assert.equal(await blocksOf('http://images.example/a.png'), inline);
});

const iterations = [{ type: 'compaction', input_tokens: 150000, output_tokens: 3000 }, { type: 'message', input_tokens: 100, output_tokens: 10 }];
const BILLS = [
  ['reasoning that only the total has', '/v1/chat/completions', 2000,
    { usage: { prompt_tokens: 100, completion_tokens: 100, total_tokens: 2000 } }],
  ['a compaction that only the iterations have', '/v1/messages', 153110,
    { type: 'message', stop_reason: 'end_turn', usage: { input_tokens: 100, output_tokens: 10, iterations } }],
];

for (const [what, path, each, answer] of BILLS) {
  test(`a provider's cap counts ${what}`, async (t) => {
    const provider = await startRecorder(t);
    const spellings = Object.values(SPELLINGS);
    const node = await startNodeWith(t, [], { ...providerOptions(provider), tenant_api_keys: keysOf('a'), tenant_models: ['a=cloud'],
      provider_daily_token_limit: [`paid=${spellings.length * each}`] });
    const ask = () => node.ask(as('a'), path, { model: 'cloud', messages: [{ role: 'user', content: 'a' }], max_tokens: 10 });
    for (const [i, spell] of spellings.entries()) {
      provider.answer = reply(200, spell(answer));
      assert.equal((await ask()).status, 200);
      await until(`${(i + 1) * each} tokens are counted`, async () => (await tenantsAt(node)).providers[0].tokens_today === (i + 1) * each);
    }
    assert.equal((await ask()).json.error?.code, 'provider_limit_reached');
  });
}

test("a provider's key is masked in every spelling of an error", async (t) => {
  const key = 'a/secret/of/the/provider';
  const provider = await startRecorder(t);
  const node = await startNodeWith(t, [], { ...providerOptions(provider), tenant_api_keys: keysOf('a'), tenant_models: ['a=cloud'],
    provider_api_key_file: [`paid=${makeFile(key)}`] });
  for (const spell of [...Object.values(SPELLINGS), (value) => JSON.stringify(value).replaceAll('/', '\\/')]) {
    provider.answer = reply(422, spell({ error: { message: `about ${key}.` } }));
    assert.match((await node.chat('a', 'cloud')).json.error.message, /^about \*+\.$/);
  }
});
