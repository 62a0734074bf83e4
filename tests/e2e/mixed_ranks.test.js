// A node of 0.7.0 stops choosing data-parallel ranks if a member does not announce that it chooses them too.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMesh, needsRelease, releaseOf, startEngine, startReadyNode } from './cluster.js';
import { chat } from './requests.js';
import { prose } from './sessions.js';
import { until } from './until.js';
import { awaitMembers, statsOf } from './views.js';

test('nodes of today and of 0.7.0 route to ranks, and share their prefixes', needsRelease('0.7.0'), async (t) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--dp-size', '4');
  const flagsOf = (name, seed) => [...inMesh(name, seed), '--worker-urls', engine.url];
  let session = 0;
  const namesRank = async (node) => {
    assert.equal((await chat(node, { content: prose(++session, 4000) })).status, 200);
    return (await statsOf(engine)).last_request.headers.some(([name]) => name === 'X-Data-Parallel-Rank');
  };
  const node = await startReadyNode(t, ...flagsOf('new'));
  assert.ok(await namesRank(node));
  const old = await startReadyNode(t, { programs: releaseOf('0.7.0') }, ...flagsOf('old', node));
  await awaitMembers([node, old]);
  assert.ok(await namesRank(node));
  const content = prose(session, 4000);
  await until('the old node knows the prompt', async () => {
    const response = await fetch(`${old.url}/grapevine/v1/explain`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ model: 'mock-model', messages: [{ role: 'user', content }] }),
    });
    return (await response.json()).legs[0].depth > 0;
  });
  assert.ok(await namesRank(old));
});
