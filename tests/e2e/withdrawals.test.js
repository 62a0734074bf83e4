// Nodes withdraw a prompt that an engine has refused. The tries of nodes of today and of 0.7.0 must then be equal.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MESH, needsRelease, releaseOf, startEngine, startMember, startNode } from './cluster.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { awaitReady, read } from './views.js';

test('a cluster with 0.7.0 agrees after refused prompts', needsRelease('0.7.0'), async (t) => {
  const engine = await startEngine(t, '--context-tokens', '1000');
  const flags = ['--worker-urls', engine.url];
  const old = await startNode(t, { programs: releaseOf('0.7.0') }, '--node-name', 'old', ...MESH, ...flags);
  const nodes = [old, await startMember(t, 'a', old, ...flags), await startMember(t, 'b', old, ...flags)];
  for (const node of nodes) await awaitReady(node);

  const statuses = await Promise.all(Array.from({ length: 30 }, async (_, i) =>
    (await chat(nodes[i % 3], { content: `${'shared '.repeat(200)}${`tail ${i} `.repeat(i % 2 ? 20 : 2000)}` })).status));
  assert.deepEqual(statuses, statuses.map((_, i) => (i % 2 ? 200 : 400)));
  await until('the tries are equal', async () =>
    new Set(await Promise.all(nodes.map(async (node) => (await read(node, 'digest')).digest))).size === 1);
});
