// A cluster of three nodes that keep their ports and state directories when they are replaced.
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { answerTo } from './answers.js';
import { startEngine, startNode } from './cluster.js';
import { makeFolder } from './files.js';
import { freePort } from './ports.js';
import { run } from './programs.js';
import { KEY } from './releases.js';
import { SHARING, awaitReady } from './views.js';

export const NODES = [0, 1, 2];

// Engines, ports, and for each node a state directory with the key ring. `spare` is an engine that no node lists.
export const prepare = async (t, programs) => {
  const folder = makeFolder();
  writeFileSync(`${folder}/key`, KEY, { mode: 0o600 });
  assert.equal((await run(`${programs}/vinectl`, ['keys', 'generate', `${folder}/mesh.keys`])).code, 0);
  const ports = [];
  for (const i of NODES) {
    mkdirSync(`${folder}/state/${i}`, { recursive: true });
    cpSync(`${folder}/mesh.keys`, `${folder}/state/${i}/mesh.keys`);
    ports.push({ http: await freePort(), mesh: await freePort(), metrics: await freePort() });
  }
  const [spare, ...engines] = await Promise.all([1, 2, 3].map(() => startEngine(t, '--decode-ms', '2')));
  return { t, folder, ports, engines, spare };
};

// Unlike most nodes of tests, it takes time to drain, which is what protects the requests of its clients.
export const launchInPlace = ({ t, folder, ports, engines }, programs, i, state, ...flags) =>
  startNode(t, { ...SHARING, programs, hasDefaults: true }, '--threads', '1', '--port', ports[i].http, '--mesh-port', ports[i].mesh,
    '--prometheus-port', ports[i].metrics, '--mesh-host', '127.0.0.1', '--node-name', `node-${i}`, '--api-key', KEY,
    '--state-dir', `${folder}/${state}/${i}`, '--mesh-keyring', `${folder}/${state}/${i}/mesh.keys`,
    '--worker-urls', ...engines.map((engine) => engine.url), ...flags);

export const startInPlace = async (...given) => {
  const node = await launchInPlace(...given);
  await awaitReady(node);
  return node;
};

export const seedsOf = ({ ports }, i) => ['--seeds', ...NODES.filter((other) => other !== i).map((other) => `127.0.0.1:${ports[other].mesh}`)];

export const startSeeded = (cluster, programs, i, ...flags) => startInPlace(cluster, programs, i, 'state', ...flags, ...seedsOf(cluster, i));

// Asks the nodes `among` in turn, from the one at `first` on, until a port is open. Nothing else is forgiven.
export const answerOfAny = async ({ ports }, first, asked, among = NODES) => {
  for (const i of among.keys()) {
    try {
      return await answerTo(`http://127.0.0.1:${ports[among[(first + i) % among.length]].http}`, { ...asked, agent: false });
    } catch (error) {
      if (error.code !== 'ECONNREFUSED') throw error;
    }
  }
  return assert.fail('all ports were closed');
};

export const vinectl = async ({ folder, ports }, programs, ...words) => {
  const flags = ['--endpoint', `http://127.0.0.1:${ports[0].http}`, '--api-key-file', `${folder}/key`,
    '--timeout', '60'];
  const { code, out } = await run(`${programs}/vinectl`, [...flags, ...words]);
  assert.equal(code, 0, `vinectl ${words.join(' ')}: ${out}`);
  return out;
};

export const awaitThree = (cluster, programs) => vinectl(cluster, programs, 'wait', '--for', 'ready', '--nodes', '3');
