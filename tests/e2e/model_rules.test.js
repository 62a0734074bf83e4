// Rules for model names in a cluster with a node of an earlier release, which does not know them.
//
// Needs GV_RELEASES, the folder that tools/build-releases fills. tools/check sets it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startRouterOf, stop, until } from './programs.js';
import { ask, run } from './releases.js';

const today = process.env.GV_BIN;
const start = (folder, name, seed) => startRouterOf(folder, '--node-name', name, '--enable-mesh',
  '--mesh-host', '127.0.0.1', '--mesh-port', '0', ...(seed ? ['--seeds', seed.mesh] : []));
const vinectl = (node, ...args) => run(`${today}/vinectl`, ['--endpoint', node.url, '--timeout', '60', ...args]);
const json = async (node, ...args) => {
  const { code, stdout } = await vinectl(node, '-o', 'json', ...args);
  return { code, ...JSON.parse(stdout) };
};

for (const version of ['0.1.0', '0.2.0']) {
  test(`a node of ${version} stays in a cluster with rules, and is named`, { skip: !process.env.GV_RELEASES }, async () => {
    const a = await start(today, 'a');
    const old = await start(`${process.env.GV_RELEASES}/${version}/bin`, 'old', a);
    for (let i = 0; i < 100; i++) { // more than the settings have room for
      const rule = { name: `${'n'.repeat(250)}${i}`, targets: [{ model: 'm' }], force: true };
      assert.equal((await ask(a.url, 'POST', '/grapevine/v1/models', JSON.stringify(rule))).status, 200);
    }
    const b = await start(today, 'b', old);
    assert.equal((await vinectl(a, 'wait', '--for', 'converged', '--nodes', '3')).code, 0);

    const set = await json(a, 'models', 'alias', 'chat', 'm', '--force');
    assert.deepEqual([set.code, set.nodes_without_rules, set.nodes_behind], [4, ['old'], []]);
    await until('b has all rules', async () => (await json(b, 'models')).rules.length === 101);
    const list = await json(old, 'models');
    assert.deepEqual([list.code, list.rules.length, list.nodes_without_rules], [1, 101, ['old']]);

    assert.equal((await vinectl(old, 'settings', 'set', 'cache-threshold', '0.5')).code, 0);
    await until('b has the setting', async () =>
      (await ask(b.url, 'GET', '/grapevine/v1/settings')).text.includes('"set_to"'));
    assert.equal((await vinectl(a, 'wait', '--for', 'converged', '--nodes', '3')).code, 0, 'the digests agree');
    await Promise.all([a, old, b].map((node) => stop(node, 'SIGKILL')));
  });
}
