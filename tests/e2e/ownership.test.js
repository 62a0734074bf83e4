// A tenant gets 404 for each stored item that is not known to be its own, and keeps its own at every node and restart.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { makeFolder } from './files.js';
import { stop } from './programs.js';
import { flagsFor, startProvider } from './providers.js';
import { events, json, startStandIn } from './stand_in.js';
import { startTenantCluster, startTenantNode } from './tenancy.js';
import { until } from './until.js';

const statusOf = async (node, ...request) => {
  const response = await node.send(...request);
  const text = await response.text();
  return response.status === 404 ? JSON.parse(text).error.code : response.status;
};
const statusesOf = (node, ...use) => Promise.all(['a', 'b'].map((tenant) => statusOf(node, tenant, ...use)));
const OWNED = [200, 'not_stored'];

// The path that makes an item, its answer, and the path that reads it.
const ITEMS = [
  ['/v1/responses', { id: 'resp_1' }, '/v1/responses/resp_1'],
  ['/v1/videos', { id: 'video_1' }, '/v1/videos/video_1/content'],
  ['/v1/videos/generations', { id: 'video_2' }, '/v1/videos/video_2'],
  ['/v1/meshes', { id: 'mesh_1' }, '/v1/meshes/mesh_1/content'],
  ['/v1/images/generations', { id: 'image_1' }, '/v1/images/image_1/content'],
  ['/v1/images/edits', { data: [{ url: 'http://engine/v1/images/image_2/content?variant=0' }] }, '/v1/images/image_2/content'],
];

const makeItems = async (engine, node, andThen = () => {}) => {
  for (const [path, answer, read] of ITEMS) {
    engine.answer = json(answer);
    await node.bill('a', path, { prompt: 'a' });
    engine.answer = json({});
    await andThen(read);
  }
};
const statusesOfItems = (node) => Promise.all(ITEMS.map(([, , read]) => statusesOf(node, read)));

test('an item is that of its tenant at every node, from the moment that its id is known', async (t) => {
  const engine = await startStandIn(t);
  const nodes = await startTenantCluster(t, '--worker-urls', engine.url);
  await makeItems(engine, nodes[0], async (read) => assert.equal(await statusOf(nodes[1], 'a', read), 200, read));
  for (const statuses of await Promise.all(nodes.map(statusesOfItems))) assert.deepEqual(statuses, ITEMS.map(() => OWNED));
});

test('owners outlast a restart, and without them no tenant gets an item', async (t) => {
  const engine = await startStandIn(t);
  const flags = ['--worker-urls', engine.url, '--state-dir', makeFolder()];
  const first = await startTenantNode(t, ...flags);
  await makeItems(engine, first);
  await stop(first);
  assert.deepEqual(await statusesOfItems(await startTenantNode(t, ...flags)), ITEMS.map(() => OWNED));
  const blank = await startTenantNode(t, '--worker-urls', engine.url, '--state-dir', makeFolder());
  assert.deepEqual(await statusesOfItems(blank), ITEMS.map(() => ['not_stored', 'not_stored']));
  assert.equal(await statusOf(blank, null, '/v1/videos/video_1'), 200);
});

test('one id of its own does not open another to a tenant, and an odd id opens nothing', async (t) => {
  const engine = await startStandIn(t);
  const node = await startTenantNode(t, '--worker-urls', engine.url);
  for (const tenant of ['a', 'b']) {
    engine.answer = json({ id: `resp_${tenant}1` });
    await node.bill(tenant, '/v1/responses', { input: 'a' });
  }
  assert.deepEqual(await Promise.all([
    statusOf(node, 'b', '/v1/responses/resp_a1/cancel', { previous_response_id: 'resp_b1' }),
    ...['letters', 'resp_a1 ', `resp_${'1'.repeat(2000)}`].map((id) => statusOf(node, 'b', '/v1/responses', { previous_response_id: id })),
  ]), Array(4).fill('not_stored'));
});

const withProvider = (provider) => [...flagsFor(provider.url), '--provider-api', 'p=openai', 'p=anthropic', '--tenant-models', 'a=*,cloud', 'b=*,cloud'];
const inInput = (item) => ['/v1/responses', { input: [{ role: 'user', content: 'a' }, item] }];
const inMessage = (path, part) => [path, { messages: [{ role: 'user', content: [part] }] }];

// The ways in which OpenAI's and Anthropic's APIs name something in the account.
const usesOf = (id) => [
  inInput({ type: 'item_reference', id }),
  inInput({ id, type: 'item_reference', role: 'user', content: 'a' }),
  inInput({ id }),
  inInput({ type: 'reasoning', id, summary: [], content: [] }),
  inInput({ type: 'image_generation_call', id }),
  inInput({ role: 'user', content: [{ type: 'input_file', file_id: id }] }),
  ['/v1/responses/input_tokens', { input: [{ type: 'item_reference', id }] }],
  ['/v1/responses', { conversation: id }],
  ['/v1/responses', { conversation: { id } }],
  ['/v1/responses', { prompt: { id } }],
  ['/v1/responses', { tools: [{ type: 'file_search', vector_store_ids: [id] }] }],
  ['/v1/responses', { tools: [{ type: 'code_interpreter', container: id }] }],
  ['/v1/responses', { tools: [{ type: 'code_interpreter', container: { type: 'auto', file_ids: [id] } }] }],
  ['/v1/chat/completions', { messages: [{ role: 'assistant', audio: { id } }] }],
  inMessage('/v1/chat/completions', { type: 'file', file: { file_id: id } }),
  inMessage('/v1/messages', { type: 'document', source: { type: 'file', file_id: id } }),
  ['/v1/messages', { container: id, messages: [] }],
].map(([path, body]) => [path, { model: 'cloud', ...body }]);

test("a tenant can name only its own items in a provider's account, and those that all share", async (t) => {
  const provider = await startProvider(t);
  const flags = [...withProvider(provider), '--state-dir', makeFolder(), '--tenant-shared-ids', 'vs_1', 'file-all*'];
  const first = await startTenantNode(t, ...flags);
  const item = (id) => ({ type: 'response.output_item.done', item: { id, type: 'message' } });
  for (const [stream, answer] of [
    [false, json({ id: 'resp_1', status: 'completed', output: [{ id: 'msg_1' }], tools: [{ container: 'echo_1' }] })],
    [true, events([item('msg_2'), { type: 'response.completed', response: { id: 'resp_2', status: 'completed', output: [{ id: 'msg_2' }] } }])],
  ]) {
    provider.answer = (request, response) => answer(response);
    await first.bill('a', '/v1/responses', { model: 'cloud', input: 'a', stream });
  }
  await stop(first);
  const node = await startTenantNode(t, ...flags);
  provider.answer = (request, response) => json({})(response);
  const nobody = ['not_stored', 'not_stored'];
  await Promise.all(Object.entries({ msg_1: OWNED, msg_2: OWNED, echo_1: nobody, vs_12: nobody, vs_1: [200, 200], 'file-all7': [200, 200] })
    .flatMap(([id, wanted]) => usesOf(id).map(async (use) => assert.deepEqual(await statusesOf(node, ...use), wanted, JSON.stringify(use)))));
  assert.deepEqual(await statusesOf(node, '/v1/responses/resp_1'), OWNED);
  assert.ok(provider.got.every(({ text }) => !/echo_1|vs_12/.test(text)));
});

test('a history that is whole goes to a provider, whoever has made its ids', async (t) => {
  const provider = await startProvider(t);
  const node = await startTenantNode(t, ...withProvider(provider));
  const input = [
    { id: 'rs_1', type: 'reasoning', encrypted_content: 'abc', summary: [] },
    { id: 'rs_2', type: 'reasoning', content: [{ type: 'reasoning_text', text: 'a' }] },
    { id: 'msg_1', role: 'assistant', content: [{ type: 'output_text', text: 'a', annotations: [{ file_id: 'file-1' }] }] },
    { id: 'fc_1', type: 'function_call', call_id: 'c', name: 'f', arguments: '{"file_id":"file-1"}' },
    { id: 'fco_1', type: 'function_call_output', call_id: 'c', output: 'a' },
  ];
  const tools = [{ type: 'function', name: 'f', parameters: { properties: { file_id: { type: 'string' } } } }];
  await node.bill('a', '/v1/responses', { model: 'cloud', input, tools });
  assert.deepEqual(JSON.parse(provider.got.at(-1).text).input, input);
});

test("a request that names another's file does not fall back to the provider", async (t) => {
  const provider = await startProvider(t);
  const node = await startTenantNode(t, ...withProvider(provider), '--known-model', 'absent', '--model-fallback', 'absent=cloud',
    '--worker-wait-secs', '0');
  const ask = (part) => statusOf(node, 'b', '/v1/chat/completions', { model: 'absent', messages: [{ role: 'user', content: [part] }] });
  await until('the fallback serves', async () => await ask({ type: 'text', text: 'a' }) === 200);
  assert.notEqual(await ask({ type: 'file', file: { file_id: 'file-1' } }), 200);
  assert.ok(provider.got.every(({ text }) => !text.includes('file-1')));
});
