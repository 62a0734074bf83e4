// Rules for model names in a cluster with a node of an earlier release, which does not know them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inMesh, needsReleases, releaseOf, startMember, startNode } from './cluster.js';
import { ask } from './releases.js';
import { until } from './until.js';
import { vinectlAt } from './vinectl.js';

const json = async (node, ...args) => {
  const { code, out } = await vinectlAt(node, '-o', 'json', ...args);
  return { code, ...JSON.parse(out) };
};

for (const version of ['0.1.0', '0.2.0']) {
  test(`a node of ${version} stays in a cluster with rules, and is named`, needsReleases(version), async (t) => {
    const a = await startMember(t, 'a', null);
    const old = await startNode(t, { programs: releaseOf(version) }, ...inMesh('old', a));
    for (let i = 0; i < 100; i++) { // more than the settings have room for
      const rule = { name: `${'n'.repeat(250)}${i}`, targets: [{ model: 'm' }], force: true };
      assert.equal((await ask(a.url, 'POST', '/grapevine/v1/models', JSON.stringify(rule))).status, 200);
    }
    const b = await startMember(t, 'b', old);
    assert.equal((await vinectlAt(a, 'wait', '--for', 'converged', '--nodes', '3')).code, 0);

    const set = await json(a, 'models', 'alias', 'chat', 'm', '--force');
    assert.deepEqual([set.code, set.nodes_without_rules, set.nodes_behind], [4, ['old'], []]);
    await until('b has all rules', async () => (await json(b, 'models')).rules.length === 101);
    const list = await json(old, 'models');
    assert.deepEqual([list.code, list.rules.length, list.nodes_without_rules], [1, 101, ['old']]);

    assert.equal((await vinectlAt(old, 'settings', 'set', 'cache-threshold', '0.5')).code, 0);
    await until('b has the setting', async () =>
      (await ask(b.url, 'GET', '/grapevine/v1/settings')).text.includes('"set_to"'));
    assert.equal((await vinectlAt(a, 'wait', '--for', 'converged', '--nodes', '3')).code, 0, 'the digests agree');
  });
}
