// An upgrade from 0.7.0 and the rollback to it lose no request, and nothing of shared_state.js.
// At every stage that is written at old nodes and at new ones, and read at both.
import assert from 'node:assert/strict';
import { cpSync, mkdirSync } from 'node:fs';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, assertWhole, startClients } from './answers.js';
import { inMesh, needsRelease, releaseOf, startEngine, startNode } from './cluster.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { KEY, startEndless } from './releases.js';
import { NODES, answerOfAny, launchInPlace, prepare, seedsOf } from './restarts.js';
import { prose } from './sessions.js';
import { TODAY, assertNoFaults, awaitServing, beginReports, expectQuiet, expectRecords, flagsOf, forgetUnsaved, prepareState,
  programsOf, runStages, writeLongLists, writeRecords } from './shared_state.js';
import { readUntil } from './until.js';
import { awaitMembers, bearer, read } from './views.js';

const LATE = NODES.length; // the number of the node that joins late
const ROUNDS = 15; // one before the upgrade, two for each replacement, and one after each full stop

const start = async (cluster, version, i, ...flags) => awaitServing(
  await launchInPlace(cluster, programsOf(version), i, 'state', ...flagsOf(cluster.state), ...seedsOf(cluster, i), ...flags), version);

const startAll = async (cluster, version) => {
  cluster.nodes = await Promise.all(NODES.map((i) => start(cluster, version, i)));
  await awaitMembers(cluster.nodes);
};

// Runs `work` while clients ask in all APIs. `load.among` are the nodes that they use.
const underLoad = async (cluster, work) => {
  const load = { among: NODES };
  const clients = startClients(2, async (number) => {
    // The first round has set the alias.
    const model = number % 3 === 0 ? 'alias-0' : 'mock-model';
    const asked = { ...KINDS[number % KINDS.length], model, prompt: prose(`${cluster.answers++}`, 2000), headers: bearer(KEY) };
    assertWhole(await answerOfAny(cluster, number, asked, load.among));
    await sleep(200);
  });
  await work(load).finally(clients.end);
  assert.deepEqual([...new Set(clients.errors)], []);
};

// A node that stays writes while node `i` is away, and then the new node does.
const replace = async (cluster, i, version) => {
  const { state, nodes } = cluster;
  const stayer = nodes[(i + 1) % NODES.length];
  await underLoad(cluster, async (load) => {
    await assertNoFaults([nodes[i]]);
    assert.equal(await stop(nodes[i]), 0);
    // As a load balancer does, the clients use the next node at these ports only when it is ready.
    load.among = NODES.filter((other) => other !== i);
    await writeRecords(state, stayer);
    const expectReports = await beginReports(state, stayer);
    nodes[i] = await start(cluster, version, i);
    load.among = NODES;
    await expectReports(nodes);
    await expectRecords(state, nodes);

    await writeRecords(state, nodes[i]);
    await expectRecords(state, nodes);
    await (await beginReports(state, nodes[i]))(nodes);
  });
  await expectQuiet(nodes);
};

const joinLate = async (cluster, version) => {
  const { state, nodes, folder, ports } = cluster;
  mkdirSync(`${folder}/state/${LATE}`);
  cpSync(`${folder}/mesh.keys`, `${folder}/state/${LATE}/mesh.keys`);
  ports.push({ http: await freePort(), mesh: await freePort(), metrics: await freePort() });
  await writeLongLists(state, nodes[0], 1);
  const expectReports = await beginReports(state, nodes[0]);
  const late = await start(cluster, version, LATE, '--drain-settle-secs', '0');
  await expectReports([...nodes, late]);
  await expectRecords(state, [...nodes, late]);
  await expectQuiet([...nodes, late]);
  assert.equal(await stop(late), 0);
};

const restartAll = async (cluster, version) => {
  await assertNoFaults(cluster.nodes);
  await Promise.all(cluster.nodes.map(async (node) => assert.equal(await stop(node), 0)));
  forgetUnsaved(cluster.state);
  await startAll(cluster, version);
  await expectRecords(cluster.state, cluster.nodes);
  await writeRecords(cluster.state, cluster.nodes[0]);
  await expectRecords(cluster.state, cluster.nodes);
  await expectQuiet(cluster.nodes);
};

const rollBothWays = async (t, release) => {
  const cluster = { ...await prepare(t, releaseOf(release)), answers: 0, state: await prepareState(t, ROUNDS) };
  await startAll(cluster, release);
  await writeLongLists(cluster.state, cluster.nodes[1], 0);
  await writeRecords(cluster.state, cluster.nodes[0]);
  await expectRecords(cluster.state, cluster.nodes);

  await runStages(t, [
    ...NODES.map((i) => [`node ${i} is upgraded`, () => replace(cluster, i, TODAY)]),
    ['a node of the release joins with an empty state directory', () => joinLate(cluster, release)],
    ...NODES.map((i) => [`node ${i} is rolled back`, () => replace(cluster, i, release)]),
    ["after a full stop, today's nodes open the files of the release", () => restartAll(cluster, TODAY)],
    ["after a full stop, the release opens the files of today's nodes", () => restartAll(cluster, release)]]);
  t.diagnostic(`${cluster.answers} requests, ${cluster.state.records.size} records at the end`);
};

// One node polls an engine for the cluster. The other has polled once at its start, before the engine had any request.
const shareEngineReport = async (t, poller, listener) => {
  const engine = await startEngine(t, '--decode-ms', '100', '--output-tokens-max', '100000', '--max-running', '2');
  const startPolling = (version, seed, seconds) => startNode(t, { programs: programsOf(version) }, ...inMesh(`every-${seconds}`, seed),
    '--worker-urls', engine.url, '--load-monitor-interval', seconds);
  const node = await startPolling(listener, null, 3600);
  const report = async () => (await read(node, 'workers')).workers[0]?.engine;
  await readUntil(report, (seen) => seen);
  await startPolling(poller, node, 1);
  [1, 2, 3].forEach(() => startEndless(engine.url).catch(() => {})); // the third waits until the engine ends
  await readUntil(report, ({ running, waiting, foreign, asked_by }) => `${[running, waiting, foreign, asked_by]}` === '2,1,3,another node');
};

describe('nodes of 0.7.0 and of today', { concurrency: true, ...needsRelease('0.7.0') }, () => {
  test('lose nothing in an upgrade and a rollback', (t) => rollBothWays(t, '0.7.0'));
  test('share the reports of engines', (t) => Promise.all([shareEngineReport(t, '0.7.0', TODAY), shareEngineReport(t, TODAY, '0.7.0')]));
});
