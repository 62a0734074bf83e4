// A rolling restart of three routers under load of the openai SDK, whose connections are kept between requests. Its
// own retries are off. The clients know all routers and go to the next one when a port is closed, as a client does
// whose name has several addresses; nothing else is forgiven.
//
// With GV_RELEASES, the folder that tools/build-releases fills, a cluster of each earlier release is replaced node by
// node, too, and today's routers are started on the state directories that it has written. tools/check sets it.
import assert from 'node:assert/strict';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import OpenAI from 'openai';
import { startRouter, stop, until } from './programs.js';
import { KEY, ask } from './releases.js';
import { NODES, awaitThree, prepare, startNode, startSeeded, vinectl } from './restarts.js';

const CLIENTS = 8;
const TODAY = process.env.GV_BIN;

const get = async (node, path) => JSON.parse((await ask(node.url, 'GET', path)).text);

// ---- clients ----

const isRefused = (error) => error instanceof OpenAI.APIConnectionError &&
  /ECONNREFUSED/.test(`${error.cause?.code} ${error.cause?.cause?.code}`);

const chatOf = (number, tokens, stream) => ({
  model: 'mock-model', max_tokens: tokens, ignore_eos: true, stream,
  messages: [{ role: 'user', content: `conversation ${number % 30} `.repeat(30) }],
});

// The SDK takes a stream that just ends for a whole one. The mock sends one token in a chunk.
const readWhole = async (stream, tokens) => {
  const choices = [];
  for await (const chunk of stream) choices.push(...chunk.choices);
  assert.equal(choices.filter(({ delta }) => delta.content).length, tokens);
  assert.equal(choices.at(-1).finish_reason, 'length');
};

const startLoad = (clients) => {
  const load = { answers: 0, streams: 0, errors: [] };
  const send = async (first, body) => {
    for (const i of NODES) {
      try {
        const answer = await clients[(first + i) % NODES.length].chat.completions.create(body);
        if (body.stream) await readWhole(answer, body.max_tokens);
        load.answers += 1;
        load.streams += body.stream;
        return;
      } catch (error) {
        if (!isRefused(error)) {
          load.errors.push(`${error.constructor.name} ${error.message} ${error.cause} ${error.cause?.cause}`);
          return;
        }
      }
    }
    load.errors.push('all ports were closed');
  };
  let is_over = false;
  const running = Array.from({ length: CLIENTS }, async (_, i) => {
    for (let number = i; !is_over; number += CLIENTS) {
      await send(Math.floor(Math.random() * NODES.length), chatOf(number, 1 + (number % 20), number % 3 === 0));
    }
  });
  load.end = () => {
    is_over = true;
    return Promise.all(running);
  };
  return load;
};

const clientOf = ({ url }, defaultHeaders) =>
  new OpenAI({ baseURL: `${url}/v1`, apiKey: KEY, maxRetries: 0, defaultHeaders });

// Replace all nodes by today's while clients ask, and go on until `wanted` requests were answered. `oldHeaders` go to
// the nodes that have not been replaced yet.
const roll = async (t, cluster, nodes, { wanted, oldHeaders }) => {
  const clients = nodes.map((node) => clientOf(node, oldHeaders));
  const load = startLoad(clients);
  try {
    for (const i of NODES) {
      const before = load.answers;
      const long = await clients[i].chat.completions.create(chatOf(i, 1000, true)); // under way at the signal
      const [code] = await Promise.all([stop(nodes[i]), readWhole(long, 1000)]);
      assert.equal(code, 0);
      clients[i] = clientOf(nodes[i]);
      nodes[i] = await startSeeded(cluster, TODAY, i);
      await awaitThree(cluster, TODAY);
      await until('requests are answered', () => load.errors.length > 0 || load.answers >= before + wanted / 3, 300);
    }
  } finally {
    await load.end();
  }
  assert.deepEqual(load.errors, []);
  assert.ok(load.answers >= wanted);
  t.diagnostic(`${load.answers} answers, ${load.streams} of them streams, and 3 long streams`);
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
  const started = await Promise.all(NODES.map((i) => startNode(cluster, programs, i, state)));
  await awaitThree(cluster, programs);
  return started;
};

const upgrade = async (t, { version, savesWorkers, savesRules, ...load }) => {
  const release = `${process.env.GV_RELEASES}/${version}/bin`;
  const cluster = await prepare(t, release);
  const identities = (state) => NODES.map((i) => readFileSync(`${cluster.folder}/${state}/${i}/node.key`, 'latin1'));
  let nodes = await Promise.all(NODES.map((i) => startSeeded(cluster, release, i)));
  await awaitThree(cluster, release);
  const key = await operate(cluster, release, nodes);
  await awaitAdded(cluster, nodes);
  await awaitSaved(cluster, 'mesh.state', /(^member .*\n){2}/m);
  if (savesWorkers) await awaitSaved(cluster, 'workers.json', /r7/);
  if (savesRules) {
    await vinectl(cluster, release, 'models', 'alias', 'coder', 'mock-model');
    await awaitSaved(cluster, 'models.json', /coder/);
  }
  const isWhole = (path) => !path.endsWith('.new'); // a node writes such a file, and then renames it
  cpSync(`${cluster.folder}/state`, `${cluster.folder}/old`, { recursive: true, filter: isWhole });
  const before = identities('state');

  await t.test(`no request of the SDK is lost in a rolling upgrade from ${version}`, (one) =>
    roll(one, cluster, nodes, load));

  await t.test(`the added worker, the setting and the keys of ${version} outlast that upgrade`, async () => {
    await awaitAdded(cluster, nodes);
    for (const node of nodes) assert.match((await ask(node.url, 'GET', '/grapevine/v1/settings')).text, /"0\.625"/);
    await assertKey(nodes, key);
    assert.deepEqual(identities('state'), before);
  });

  await awaitSaved(cluster, 'mesh.state', /(^member .*\n){2}/m);
  await awaitSaved(cluster, 'workers.json', /r7/);
  for (const [name, programs, state, hasWorker] of [
    [`the state directories that ${version} has written open whole`, TODAY, 'old', savesWorkers],
    [`a cluster that was upgraded from ${version} starts from its disks`, TODAY, 'state', true],
    [`${version} opens today's state directories`, release, 'state', savesWorkers]]) {
    await t.test(name, async () => {
      nodes = await startFromDisk(cluster, programs, state, nodes);
      if (hasWorker) await awaitAdded(cluster, nodes);
      if (savesRules) await awaitAlias(nodes);
      await assertKey(nodes, key);
      assert.deepEqual(identities(state), before);
    });
  }
  await Promise.all(nodes.map((node) => stop(node, 'SIGKILL')));
};

test('a node that drains keeps an idle connection for its next request', async () => {
  const router = await startRouter('--drain-settle-secs', '100');
  const idle = connect(new URL(router.url).port, '127.0.0.1');
  const answer = text(idle);
  await until('the node runs', async () => (await fetch(`${router.url}/liveness`)).ok);
  router.child.kill('SIGTERM');
  await until('the node drains', async () => (await fetch(`${router.url}/liveness`)).headers.get('connection') === 'close');
  await setTimeout(2000);
  idle.write('GET /liveness HTTP/1.1\r\nhost: test\r\n\r\n');
  assert.match(await answer, /^HTTP\/1.1 200 .*connection: close/is);
});

test('no request of the SDK is lost in a rolling restart', async (t) => {
  const cluster = await prepare(t, TODAY);
  const nodes = await Promise.all(NODES.map((i) => startSeeded(cluster, TODAY, i)));
  await roll(t, cluster, nodes, { wanted: 150 });
  await Promise.all(nodes.map((node) => stop(node, 'SIGKILL')));
});

const RELEASES = [
  // When 0.1.0 drains, it closes connections that were idle for a second (docs/upgrades.md). A client on a busy machine
  // may be sending on one just then, so these clients keep none open to such a node.
  { version: '0.1.0', savesWorkers: false, wanted: 12000, oldHeaders: { connection: 'close' } },
  { version: '0.2.0', savesWorkers: true, wanted: 3000 },
  { version: '0.3.0', savesWorkers: true, savesRules: true, wanted: 3000 },
];

test('upgrades', { concurrency: true, skip: !process.env.GV_RELEASES && 'needs GV_RELEASES' }, (all) =>
  Promise.all(RELEASES.map((release) => all.test(release.version, { concurrency: 1 }, (t) => upgrade(t, release)))));
