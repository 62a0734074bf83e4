// A node of another cluster that has a member's address and name gets no command or query that is meant for the member.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { BIN, PATIENT_OVERVIEW, needsRelease, releaseOf, startNode } from './cluster.js';
import { makeFolder } from './files.js';
import { NAME, startDnsmasq } from './named_cluster.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { until } from './until.js';
import { bearer } from './views.js';
import { expectRun, vinectl, vinectlAt } from './vinectl.js';

// Both clusters accept the operator's key, so only their identity can keep them apart.
const KEY = 'sesame';
const COMMON = ['--control-plane-api-keys', `1:ops:admin:${KEY}`, '--policy', 'manual', ...PATIENT_OVERVIEW];
const HOSTS = { a: '127.0.62.1', b: '127.0.62.2', c: '127.0.62.3' };

const ask = async (node, path, method = 'GET') =>
  (await fetch(`${node.url}${path}`, { method, headers: bearer(KEY) })).json();
const statusAt = async (node, name) =>
  (await ask(node, '/grapevine/v1/nodes')).nodes.find((member) => member.name === name)?.status;

const makeRing = async () => {
  const path = `${makeFolder()}/mesh.keys`;
  expectRun(await vinectl(['keys', 'generate', path]), 0);
  return path;
};

// Starts the nodes a, b and c. `at(name)` has the flags of that member's name and address.
const startThree = async (t, flagsOfC = []) => {
  const [port, ring] = [await freePort(), await makeRing()];
  const at = (name) => ['--node-name', name, '--host', HOSTS[name], '--port', `${port}`, '--enable-mesh',
    '--mesh-host', HOSTS[name], '--mesh-port', '0', ...COMMON];
  const a = await startNode(t, ...at('a'), '--mesh-keyring', ring);
  const join = (name, ...flags) => startNode(t, ...at(name), '--mesh-keyring', ring, '--seeds', a.mesh, ...flags);
  const [b, c] = await Promise.all([join('b'), join('c', ...flagsOfC)]);
  for (const node of [a, b]) await until('c has joined', async () => await statusAt(node, 'c') === 'alive');
  await until('b has joined', async () => await statusAt(a, 'b') === 'alive');
  return { a, b, c, at, port, ring };
};

// The log of a node has each change that it has made. It is whole once the node has stopped.
const changesAt = async (node) => {
  await stop(node);
  return node.log.match(/admin.audit.*status=20\d/g) ?? [];
};

const STRANGERS = [
  ['another id and key ring', async () => ['--cluster-id', 'other', '--mesh-keyring', await makeRing()]],
  ['the same id and another key ring', async () => ['--mesh-keyring', await makeRing()]],
  ['the same id and key ring', (ring) => ['--mesh-keyring', ring]],
  ['release 0.7.0', (ring) => ['--mesh-keyring', ring], '0.7.0'],
];

describe('a namesake', { concurrency: true }, () => {
  for (const [what, flagsOf, release] of STRANGERS) {
    it(`with ${what} is left alone by vinectl at the address of a dead node`, release && needsRelease(release), async (t) => {
      const { a, b, c, at, port, ring } = await startThree(t);
      await stop(c, 'SIGKILL');
      const stranger = await startNode(t, { programs: release ? releaseOf(release) : BIN }, ...at('c'), ...await flagsOf(ring));
      for (const node of [a, b]) await until('c is dead', async () => await statusAt(node, 'c') === 'dead');

      // The name still has the record of c, and has it first.
      const env = await startDnsmasq(t, [HOSTS.c, HOSTS.a, HOSTS.b]);
      const byName = (...words) => vinectl(['--endpoint', `${NAME}:${port}`, '--timeout', '60', ...words], { env });
      for (const run of [(...words) => vinectlAt(a, ...words), byName]) {
        expectRun(await run('reload', '--all-nodes'), 4, /another node named c/, /not reached: c\n/);
        for (const words of [['status'], ['config', '--all-nodes'], ['workers', '--all-nodes'], ['tenants'], ['sessions'],
          ['models'], ['settings', 'list'], ['keys', 'list'], ['diff'], ['reachability']]) {
          const { json, all } = await run(...words, '-o', 'json');
          assert.deepEqual(json?.unreached, ['c'], all);
        }
      }
      expectRun(await byName('nodes', 'forget', 'c'), 0, /2 of 2 nodes have forgotten c/);
      expectRun(await vinectlAt(a, 'reload', '--all-nodes'), 0, /of 2 nodes/);
      assert.deepEqual(await changesAt(stranger), []);
    });
  }

  // Nodes ask only members that are not dead yet. So that no race decides, c stays alive and advertises the stranger's URL.
  for (const [what, flagsOf] of STRANGERS.slice(0, 3)) {
    it(`with ${what} is left alone by the other nodes`, async (t) => {
      const port = await freePort();
      const { a, ring } = await startThree(t, ['--advertise-url', `http://127.0.0.1:${port}`]);
      const stranger = await startNode(t, '--node-name', 'c', '--port', `${port}`, ...COMMON, '--enable-mesh',
        '--mesh-host', '127.0.0.1', '--mesh-port', '0', ...await flagsOf(ring));

      const { nodes } = await ask(a, '/grapevine/v1/overview');
      assert.deepEqual(nodes.filter(({ traffic }) => traffic).map(({ name }) => name), ['a', 'b']);
      const finished = await ask(a, '/finish_session?session_id=7', 'POST');
      assert.deepEqual([finished.nodes, finished.failed_nodes?.map(({ node }) => node)], [['a', 'b'], ['c']]);
      assert.deepEqual(await changesAt(stranger), []);
    });
  }
});
