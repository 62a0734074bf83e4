// An earlier release knows no withdrawals. Beside it, refused prompts must not make the tries of the nodes differ.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MESH, needsReleases, releaseOf, startEngine, startMember, startNode } from './cluster.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { awaitReady, read } from './views.js';

const blocksOf = async (node) => (await read(node, 'workers')).workers[0].blocks;

test('a cluster with 0.2.0 agrees after refused prompts', needsReleases('0.2.0'), async (t) => {
  const engine = await startEngine(t, '--context-tokens', '1000');
  const flags = ['--worker-urls', engine.url];
  const old = await startNode(t, { programs: releaseOf('0.2.0') }, '--node-name', 'old', ...MESH, ...flags);
  const nodes = [old, await startMember(t, 'a', old, ...flags), await startMember(t, 'b', old, ...flags)];
  for (const node of nodes) await awaitReady(node);

  // A node learns of the old member a moment after it is ready, so prompts are refused until one stays.
  let round = 0;
  for (const node of nodes.slice(1)) {
    await until('a refused prompt stays', async () => {
      const before = await blocksOf(node);
      assert.equal((await chat(node, { content: `prompt ${round++} `.repeat(2000) })).status, 400);
      return await blocksOf(node) > before;
    });
  }
  const statuses = await Promise.all(Array.from({ length: 30 }, async (_, i) =>
    (await chat(nodes[i % 3], { content: `${'shared '.repeat(200)}${`tail ${i} `.repeat(i % 2 ? 20 : 2000)}` })).status));
  assert.deepEqual(statuses, statuses.map((_, i) => (i % 2 ? 200 : 400)));
  await until('the tries are equal', async () =>
    new Set(await Promise.all(nodes.map(async (node) => (await read(node, 'digest')).digest))).size === 1);
});
