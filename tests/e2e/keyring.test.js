// A key ring that nodes only read, as from a Secret. packaging/helm/try adds the read-only mount and the other user.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { BIN, GRACEFUL, MESH, startNode } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { until } from './until.js';
import { awaitMembers } from './views.js';

const keys = (...words) => spawnSync(`${BIN}/vinectl`, ['keys', ...words], { encoding: 'utf8' });
const ringOf = async (node) => (await fetch(`${node.url}/grapevine/v1/keys`)).json();
const FLAGS = [...MESH, '--mesh-keyring', `${folder}/..data/mesh.keys`];

// As kubelet does: a new folder, and a link that is switched to it.
let generation = 0;
const mount = (text) => {
  mkdirSync(`${folder}/..${++generation}`);
  replaceFile(`${folder}/..${generation}/mesh.keys`, text);
  symlinkSync(`..${generation}`, `${folder}/..next`);
  renameSync(`${folder}/..next`, `${folder}/..data`);
};

test('the cluster key is rotated through a ring that no node writes', async (t) => {
  const ring = `${folder}/mesh.keys`;
  const [old] = /[0-9a-f]{16}/.exec(keys('generate', ring).stdout);
  const original = readFileSync(ring);
  mount(original);
  const one = await startNode(t, GRACEFUL, ...FLAGS);
  const nodes = [one, await startNode(t, GRACEFUL, ...FLAGS, '--seeds', one.mesh)];
  const distribute = async (ids, active) => {
    mount(readFileSync(ring));
    for (const node of nodes) {
      if (active !== old) node.child.kill('SIGHUP'); // the first step shows that it is not needed
      await until('the new ring', async () => {
        const has = await ringOf(node);
        return has.applied && has.active === active && isDeepStrictEqual(has.keys, ids);
      });
    }
  };
  const [, fresh] = keys('edit', ring, 'add').stdout.match(/[0-9a-f]{16}/g);
  await distribute([old, fresh], old);
  assert.match(keys('edit', ring, 'retire', old).stderr, /in use/);
  assert.equal(keys('edit', ring, 'use', '0123456789abcdef').status, 2);
  keys('edit', ring, 'use', fresh);
  await distribute([old, fresh], fresh);
  keys('edit', ring, 'retire', old);
  await distribute([fresh], fresh);
  nodes.push(await startNode(t, GRACEFUL, ...FLAGS, '--seeds', one.mesh));
  for (const node of nodes) {
    await awaitMembers([node], 3);
    assert.doesNotMatch(node.log, /mesh.refused/);
  }

  await t.test('vinectl says that a step of a rotation needs a key', () => {
    keys('generate', `${folder}/new.keys`);
    const { status, stderr } = keys('install', `${folder}/new.keys`, '--mesh-keyring', ring, '--endpoint', one.url);
    assert.equal(status, 1);
    assert.match(stderr, /changed only with a key, such as the one in operator\.key.* \(403\)/);
  });

  await t.test('a ring that is damaged, outdated or of another cluster is not taken', async () => {
    for (const [text, why] of [['key 1', /keyring.kept.*line=1/], [original, /keyring.kept.*no key in use/],
      [keys('generate').stdout, /keyring.kept.*another cluster/]]) {
      mount(text);
      one.child.kill('SIGHUP');
      await one.logged(why);
      assert.deepEqual((await ringOf(one)).keys, [fresh]);
    }
  });
});
