// A rolling restart of three routers under the load of sdk_load.js loses no request.
//
// With GV_RELEASES, the folder that tools/build-releases fills, a cluster of 0.7.0 is replaced node by
// node, too, and today's routers are started on the state directories that it has written. The gate sets it.
import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { BIN, needsRelease, releaseOf, startNode } from './cluster.js';
import { run, stop } from './programs.js';
import { KEY, ask } from './releases.js';
import { NODES, awaitThree, prepare, startInPlace, startSeeded, vinectl } from './restarts.js';
import { chatOf, clientOf, readWhole, startSdkLoad } from './sdk_load.js';
import { readUntil, until } from './until.js';

// The first requests are slow while the SDK is compiled. They are over before the first node drains.
const WARM_UP_ANSWERS = 100;
const SDK_KEEP_ALIVE_SECS = 5;
// A draining node closes connections that were idle for a second longer than this. As docs/deploy/restarts.md advises, it is
// well above the time for which the SDK keeps them, so that a client that a busy machine delays is still the first.
const SETTLE_SECS = 2 * SDK_KEEP_ALIVE_SECS;

const start = (cluster, programs, i) => startSeeded(cluster, programs, i, '--drain-settle-secs', SETTLE_SECS);
const get = async (node, path) => JSON.parse((await ask(node.url, 'GET', path)).text);

// Replaces all nodes by today's while clients ask, and goes on until `wanted` requests were answered.
const roll = async (t, cluster, nodes, wanted) => {
  const load = startSdkLoad(t, { urls: nodes.map(({ url }) => url), key: KEY, perSecond: wanted / (NODES.length * SETTLE_SECS) });
  for (const i of NODES) {
    const before = await readUntil(load.progress, ({ answers }) => answers >= WARM_UP_ANSWERS, 300);
    const client = clientOf(nodes[i].url, KEY);
    const long = await client.chat.completions.create(chatOf(i, 1000, true)); // under way at the signal
    const [code] = await Promise.all([stop(nodes[i]), readWhole(long, 1000)]);
    assert.equal(code, 0);
    nodes[i] = await start(cluster, BIN, i);
    await awaitThree(cluster, BIN);
    await readUntil(load.progress, ({ answers, errors }) => errors.length > 0 || answers >= before.answers + wanted / 3, 300);
  }
  const { answers, errors } = await load.end();
  assert.deepEqual(errors, []);
  assert.ok(answers >= wanted);
  t.diagnostic(`${answers} answers, a third of them streams, and 3 long streams`);
};

// ---- what a cluster remembers ----

// With the programs of a release: add a worker, change a setting, and rotate the key, so that the nodes write the ring.
const operate = async (cluster, release, [node]) => {
  const { folder, spare } = cluster;
  const worker = JSON.stringify({ url: spare.url, labels: { rack: 'r7' } });
  assert.equal((await ask(node.url, 'POST', '/workers', worker)).status, 202);
  await vinectl(cluster, release, 'settings', 'set', 'cache-threshold', '0.625');
  const retired = (await get(node, '/grapevine/v1/keys')).active;
  const [active] = /[0-9a-f]{16}/.exec(await vinectl(cluster, release, 'keys', 'generate', `${folder}/new.keys`));
  await vinectl(cluster, release, 'keys', 'install', `${folder}/new.keys`, '--mesh-keyring', `${folder}/mesh.keys`);
  await vinectl(cluster, release, 'keys', 'use', active);
  await vinectl(cluster, release, 'keys', 'retire', retired);
  return active;
};

const awaitSaved = ({ folder }, file, pattern) => until(`${pattern} is in ${file}`, () => NODES.every((i) =>
  existsSync(`${folder}/state/${i}/${file}`) && pattern.test(readFileSync(`${folder}/state/${i}/${file}`, 'utf8'))));

const awaitAdded = ({ spare }, nodes) => Promise.all(nodes.map((node) => until('the added worker is ready', async () =>
  (await get(node, '/workers')).workers.some(({ url, labels, is_healthy }) =>
    url === spare.url && labels.rack === 'r7' && is_healthy))));

const awaitAlias = (nodes) => Promise.all(nodes.map((node) => until('the alias is listed', async () =>
  (await get(node, '/v1/models')).data.some(({ id }) => id === 'coder'))));

const assertKey = async (nodes, active) => {
  for (const node of nodes) {
    const ring = await get(node, '/grapevine/v1/keys');
    assert.deepEqual([ring.active, ring.keys], [active, [active]]);
  }
};

// Without seeds, so that only the addresses in `state` can bring the nodes together.
const startFromDisk = async (cluster, programs, state, nodes) => {
  await Promise.all(nodes.map((node) => stop(node, 'SIGKILL')));
  const started = await Promise.all(NODES.map((i) => startInPlace(cluster, programs, i, state)));
  await awaitThree(cluster, programs);
  return started;
};

const upgrade = async (t, version) => {
  const release = releaseOf(version);
  const cluster = await prepare(t, release);
  const identities = (state) => NODES.map((i) => readFileSync(`${cluster.folder}/${state}/${i}/node.key`, 'latin1'));
  let nodes = await Promise.all(NODES.map((i) => start(cluster, release, i)));
  await awaitThree(cluster, release);
  const key = await operate(cluster, release, nodes);
  await awaitAdded(cluster, nodes);
  await awaitSaved(cluster, 'mesh.state', /(^member .*\n){2}/m);
  await awaitSaved(cluster, 'workers.json', /r7/);
  await vinectl(cluster, release, 'models', 'alias', 'coder', 'mock-model');
  await awaitSaved(cluster, 'models.json', /coder/);
  const isWhole = (path) => !path.endsWith('.new'); // a node writes such a file, and then renames it
  cpSync(`${cluster.folder}/state`, `${cluster.folder}/old`, { recursive: true, filter: isWhole });
  const before = identities('state');

  await t.test(`no request of the SDK is lost in a rolling upgrade from ${version}`, (one) => roll(one, cluster, nodes, 3000));

  await t.test(`the added worker, the setting and the keys of ${version} outlast that upgrade`, async () => {
    await awaitAdded(cluster, nodes);
    for (const node of nodes) assert.match((await ask(node.url, 'GET', '/grapevine/v1/settings')).text, /"0\.625"/);
    await assertKey(nodes, key);
    assert.deepEqual(identities('state'), before);
  });

  await awaitSaved(cluster, 'mesh.state', /(^member .*\n){2}/m);
  await awaitSaved(cluster, 'workers.json', /r7/);
  for (const [name, programs, state] of [
    [`the state directories that ${version} has written open whole`, BIN, 'old'],
    [`a cluster that was upgraded from ${version} starts from its disks`, BIN, 'state'],
    [`${version} opens today's state directories`, release, 'state']]) {
    await t.test(name, async () => {
      nodes = await startFromDisk(cluster, programs, state, nodes);
      await awaitAdded(cluster, nodes);
      await awaitAlias(nodes);
      await assertKey(nodes, key);
      assert.deepEqual(identities(state), before);
    });
  }
};

test('a node that drains keeps an idle connection for its next request', async (t) => {
  const router = await startNode(t, '--drain-settle-secs', '100');
  const idle = connect(new URL(router.url).port, '127.0.0.1');
  const answer = text(idle);
  await until('the node runs', async () => (await fetch(`${router.url}/liveness`)).ok);
  router.child.kill('SIGTERM');
  await until('the node drains', async () => (await fetch(`${router.url}/liveness`)).headers.get('connection') === 'close');
  await setTimeout(2000); // The idle time is the input: twice what a node without a settle time allows.
  idle.write('GET /liveness HTTP/1.1\r\nhost: test\r\n\r\n');
  assert.match(await answer, /^HTTP\/1.1 200 .*connection: close/is);
});

test('by default a node drains for as long as the SDKs keep an idle connection', async () => {
  const { out } = await run(`${BIN}/grapevine`, ['--print-config']);
  assert.ok(Number(/^drain_settle_secs: (\S+)/m.exec(out)[1]) >= SDK_KEEP_ALIVE_SECS, out);
});

test('no request of the SDK is lost in a rolling restart', async (t) => {
  const cluster = await prepare(t, BIN);
  const nodes = await Promise.all(NODES.map((i) => start(cluster, BIN, i)));
  await roll(t, cluster, nodes, 1500);
});

test('an upgrade from 0.7.0', needsRelease('0.7.0'), (t) => upgrade(t, '0.7.0'));
