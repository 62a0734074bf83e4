// A tenant gets nothing of another's: neither its stored responses nor its cached prefixes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine } from './cluster.js';
import { json, startStandIn } from './stand_in.js';
import { fast, model, startTenantCluster, startTenantNode, textOf } from './tenancy.js';
import { until } from './until.js';

// All ways to name the stored response `id`, as arguments of send().
const usesOf = (id) => [
  [`/v1/responses/${id}`],
  [`/v1/responses/${id}/cancel`, {}],
  [`/v1/responses/${id}`, undefined, { method: 'DELETE' }],
  ...['', '/compact', '/input_tokens'].map((rest) => [`/v1/responses${rest}`, { input: 'a', previous_response_id: id }]),
  ['/v1/responses', `{"model":"${model}","input":"a","previous_response_id":"\\u0072${id.slice(1)}"}`],
];

const assertHidden = async (node, tenant, id) => {
  for (const use of usesOf(id)) {
    const response = await node.send(tenant, ...use);
    assert.deepEqual([response.status, (await response.json()).error?.code], [404, 'not_stored'], use[0]);
  }
};

for (const kind of ['vllm', 'sglang']) {
  test(`only its tenant gets a response that ${kind} has stored, also at a node that never saw it`, async (t) => {
    const engine = await startEngine(t, '--count', '2', '--kind', kind, '--store', ...fast);
    const first = await startTenantNode(t, '--worker-urls', ...engine.urls);
    const stranger = await startTenantNode(t, '--worker-urls', ...engine.urls);
    const create = async (tenant, more) => (await (await first.send(tenant, '/v1/responses', { input: 'a', ...more })).json()).id;
    for (const id of [await create('a'), await create('a', { background: true })]) {
      assert.notEqual(await create('b', { request_id: id }), id);
      for (const node of [first, stranger]) {
        await assertHidden(node, 'b', id);
        await assertHidden(node, 'named-by-a-header', id);
        assert.equal((await node.send('a', `/v1/responses/${id}`)).status, 200);
        assert.equal((await node.send('a', '/v1/responses', { input: 'a', previous_response_id: id })).status, 200);
        assert.equal((await node.send(null, `/v1/responses/${id}`)).status, 200);
      }
    }
  });
}

test('the nodes remember the owner where an engine chooses the id', async (t) => {
  const standIn = await startStandIn(t);
  const nodes = await startTenantCluster(t, '--worker-urls', standIn.url);
  for (const [collection, id] of [['/v1/responses', 'resp_1'], ['/v1/videos', 'video_1']]) {
    standIn.answer = json({ id });
    await nodes[0].bill('a', collection, { input: 'a' });
    const path = `${collection}/${id}`;
    assert.equal((await nodes[0].send('b', path)).status, 404);
    for (const node of nodes) {
      await until('the node has heard of it', async () => (await node.send('b', path)).status === 404);
      assert.equal((await node.send('a', path)).status, 200);
    }
  }
  await assertHidden(nodes[1], 'b', 'resp_1');
});

for (const [name, shares, ...flags] of [
  ['not by default', false],
  ['not with the flag of 0.7.0', false, '--tenant-cache-salt'],
  ['in one group', true, '--tenant-cache-group', 'a=staff', 'b=staff'],
  ['in the group of all', true, '--tenant-cache-group', '*=all'],
  ['not in two groups', false, '--tenant-cache-group', 'a=staff', '*=all'],
  ["not in a group that has another's name", false, '--tenant-cache-group', 'b=a'],
]) {
  test(`tenants share cached prefixes ${name}`, async (t) => {
    const engine = await startEngine(t, '--kind', 'sglang', ...fast);
    const node = await startTenantNode(t, '--worker-urls', engine.url, ...flags);
    let count = 0;
    for (const [path, bodyOf] of [
      ['/v1/chat/completions', (text) => ({ messages: [{ role: 'user', content: text }], max_tokens: 1 })],
      ['/v1/messages', (text) => ({ messages: [{ role: 'user', content: text }], max_tokens: 1 })],
      ['/v1/responses', (input) => ({ input, max_output_tokens: 1 })],
      ['/v1/completions', (prompt) => ({ prompt, max_tokens: 1 })],
      ['/generate', (text) => ({ text, sampling_params: { max_new_tokens: 1 } })],
    ]) {
      const body = bodyOf(`${++count} ${textOf(2000)}`);
      const lengths = new Set();
      const isCached = async (tenant, more) => {
        const response = await node.send(tenant, path, { ...body, ...more });
        await response.text();
        await node.billOf(response);
        lengths.add(node.linesOf(response)[0].prompt_tokens);
        return node.linesOf(response)[0].prompt_cached_tokens > 1000;
      };
      const isPredicted = async (tenant) => {
        const explained = await node.send(null, `/grapevine/v1/explain?tenant=${tenant}&endpoint=${path}`, body);
        return (await explained.json()).legs[0].depth > 0;
      };
      assert.deepEqual([await isCached('a'), await isPredicted('a'), await isCached('a')], [false, true, true], path);
      assert.deepEqual([await isPredicted('b'), await isCached('b')], [shares, shares], path);
      assert.equal(await isCached('a', { cache_salt: 'its own' }), false, path);
      assert.equal(lengths.size, 1, `a salt is billed at ${path}`);
    }
  });
}
