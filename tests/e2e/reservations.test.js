// A request reserves about what it can cost, no more and no less.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { json, startStandIn } from './stand_in.js';
import { model, routes, startTenantCluster, textOf } from './tenancy.js';
import { until } from './until.js';

const standIn = await startStandIn({ after });
const nodes = await startTenantCluster({ after }, '--worker-urls', standIn.url, '--disable-retries', '--admission', 'off',
  '--tenant-shared-ids', 'resp_1',
  '--tenant-token-limit', '*=10000', 'long=20000');
let tenants = 0;
const fresh = () => `tenant-${++tenants}`;

// How many of `count` requests the nodes admit while the engine answers none of them.
const admitted = async (tenant, count, path, body) => {
  const held = [];
  let refused = 0;
  standIn.answer = (response) => held.push(response);
  const all = Array.from({ length: count }, async () => {
    const response = await nodes[0].send(tenant, path, body);
    await response.text();
    refused += response.status === 429;
  });
  await until('each is at the engine or refused', () => held.length + refused === count);
  held.forEach(json({}));
  await Promise.all(all);
  return held.length;
};

// What one request takes from the limit before its answer is known.
const reserved = async (path, body) => {
  standIn.answer = json({});
  const response = await nodes[0].send(fresh(), path, body);
  assert.equal(response.status, 200, `${path}: ${await response.text()}`);
  return 10000 - Number(response.headers.get('x-ratelimit-remaining-tokens'));
};

const batch = Array(20).fill(textOf(450));
const image = { type: 'image_url', image_url: { url: `data:image/png;base64,${'A'.repeat(2 ** 20)}` } };
const sound = new FormData();
sound.set('model', model);
sound.set('file', new Blob([Buffer.alloc(30 * 32000)]));

for (const [name, path, body, tokens] of [
  ['a batch', '/v1/embeddings', { input: batch }, 9000],
  ['a batch and its answers', '/v1/completions', { prompt: batch.slice(10), n: 2, max_tokens: 100 }, 6500],
  ['documents', '/v1/rerank', { query: textOf(100), documents: batch.slice(10) }, 5500],
  ['an image', '/v1/embeddings', { messages: [{ role: 'user', content: [image] }] }, 1024],
  ['an image', '/score', { data_1: { content: [image] }, data_2: 'a' }, 1024],
  ['half a minute of sound', '/v1/audio/transcriptions', sound, 750],
]) {
  test(`${path} reserves what ${name} can cost`, async () => {
    const value = await reserved(path, body);
    assert.ok(Math.abs(value - tokens) <= tokens / 20, `${value}`);
  });
}

test('only a path that generates text reserves an answer', async () => {
  for (const { path, computes } of routes) {
    const value = await reserved(path, { input: 'a' });
    assert.ok(computes === 'text' ? value >= 1024 : computes === 'nothing' ? value === 0 : value < 10, `${path}: ${value}`);
  }
});

test('small requests pass together, and large ones do not', async () => {
  assert.equal(await admitted(fresh(), 30, '/v1/embeddings', { input: textOf(5) }), 30);
  assert.equal(await admitted(fresh(), 30, '/v1/messages/count_tokens', { messages: [{ content: textOf(5000) }] }), 30);
  assert.equal(await admitted(fresh(), 8, '/v1/embeddings', { input: batch }), 1);
});

test('a tenant at its limit can read, cancel and delete what it has stored', async () => {
  const tenant = fresh();
  standIn.answer = json({ id: 'resp_1', usage: { input_tokens: 30000, output_tokens: 1 } });
  await nodes[0].bill(tenant, '/v1/responses', { input: 'a' });
  assert.equal((await nodes[0].send(tenant, '/v1/responses', { input: 'a' })).status, 429);
  for (const [path, method] of [['', 'GET'], ['/cancel', 'POST'], ['', 'DELETE']]) {
    assert.equal((await nodes[0].send(tenant, `/v1/responses/resp_1${path}`, undefined, { method })).status, 200, method);
  }
});

// The burst goes to one node; test_token_limit.c has the races between nodes, in virtual time.
test('short answers do not open the way for a burst of long ones', async () => {
  const chat = (max_tokens) => ({ messages: [{ role: 'user', content: 'a' }], max_tokens });
  standIn.answer = json({ usage: { prompt_tokens: 5, completion_tokens: 1 } });
  for (const node of nodes) await node.bill('long', '/v1/chat/completions', chat(1));
  const count = await admitted('long', 60, '/v1/chat/completions', chat(4000));
  assert.ok(count >= 3 && count * 4000 < 2 * 20000, `${count}`);
});
