// A mesh without --mesh-keyring has the key ring of its user, so that no other user's process can join it.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { startRecorder } from './access.js';
import { BIN, MESH, inMesh, launchNode, startEngine, startNode, startReadyNode } from './cluster.js';
import { makeFile, makeFolder } from './files.js';
import { ENVIRONMENT, run, stop } from './programs.js';
import { chat, sendChat } from './requests.js';
import { until } from './until.js';
import { awaitMembers, awaitWorkers, read, workersOf } from './views.js';
import { expectRun, vinectl, vinectlAt } from './vinectl.js';

const newUser = () => ({ env: { XDG_STATE_HOME: makeFolder() } });
const ringOf = ({ env }) => `${env.XDG_STATE_HOME}/grapevine/mesh.keys`;

test("another user's node cannot join, so its engine gets no prompt", async (t) => {
  const [own, foreign] = [await startRecorder(t, 'mock-model'), await startRecorder(t, 'mock-model')];
  const user = newUser();
  const flags = ['--worker-urls', own.url, '--policy', 'round_robin'];
  const a = await startNode(t, user, ...inMesh('a'), ...flags);
  const b = await startNode(t, user, ...inMesh('b', a), ...flags);
  await awaitMembers([a, b]);
  for (const [name, more, advice] of [['other-user', [], /each user has their own/], ['ringless', ['--mesh-insecure'], /has no key ring/]]) {
    const stranger = await startNode(t, newUser(), ...inMesh(name, a), '--worker-urls', foreign.url, ...more);
    await until('it is refused or has joined', () => /mesh\.refused|mesh\.synced/.test(stranger.log));
    assert.match(stranger.log, /mesh\.refused.*what=key/);
    if (name === 'other-user') assert.match(stranger.log, advice);
    else await a.logged(advice);
    await stop(stranger);
  }
  for (const node of [a, b]) {
    await awaitWorkers(node, 1);
    for (let i = 0; i < 10; i++) assert.equal((await chat(node, { content: `prompt ${i}` })).status, 200);
    assert.deepEqual((await workersOf(node)).map(({ url }) => url), [own.url]);
  }
  assert.deepEqual([own.seen.length, foreign.seen.length], [20, 0]);
});

test('nodes that start at once get one ring, which only its user can read, and which later starts keep', async (t) => {
  for (const count of [2, 3, 8]) {
    const user = newUser();
    const nodes = await Promise.all(Array.from({ length: count }, () => startNode(t, user, ...MESH)));
    const text = readFileSync(ringOf(user), 'utf8');
    nodes.push(await startNode(t, user, ...MESH));
    for (const node of nodes) assert.equal((await read(node, 'keys')).active, /^key (\w+)/m.exec(text)[1]);
    assert.deepEqual(readdirSync(`${user.env.XDG_STATE_HOME}/grapevine`), ['mesh.keys']);
    assert.equal(statSync(ringOf(user)).mode & 0o777, 0o600);
    await Promise.all(nodes.map((node) => stop(node, 'SIGKILL')));
  }
});

test("the mesh stays on loopback and keeps its ring over a reload, and the ring's keys can be rotated", async (t) => {
  const user = newUser();
  const flags = ['--enable-mesh', '--mesh-port', '0', '--host', '127.0.0.2', '--control-plane-api-keys', '1:ops:admin:sesame'];
  const a = await startNode(t, user, ...flags, '--node-name', 'a');
  assert.match(a.mesh, /^127\.0\.0\.1:/);
  expectRun(await vinectlAt(a, 'reload'), 0);
  const [before, fresh] = [(await read(a, 'keys', 'sesame')).active, `${makeFolder()}/new.keys`];
  const [id] = /[0-9a-f]{16}/.exec((await vinectl(['keys', 'generate', fresh])).out);
  expectRun(await vinectlAt(a, 'keys', 'install', fresh, '--mesh-keyring', ringOf(user)), 0);
  expectRun(await vinectlAt(a, 'keys', 'use', id), 0);
  expectRun(await vinectlAt(a, 'keys', 'retire', before), 0);
  const b = await startNode(t, user, ...flags, '--node-name', 'b', '--seeds', a.mesh);
  await b.logged(/mesh\.synced/);
  assert.equal((await read(b, 'nodes', 'sesame')).nodes.length, 2);
  assert.deepEqual((await read(b, 'keys', 'sesame')).keys, [id]);
});

test('saved prefixes survive when a node gets the ring, loses it, and gives it up', async (t) => {
  const [user, engine, state] = [newUser(), await startEngine(t, '--speed', '0', '--count', '4'), makeFolder()];
  const prompts = ['one', 'two', 'three', 'four'].map((word) => `${word} `.repeat(1000));
  let first;
  for (const flags of [[...MESH, '--mesh-insecure'], MESH, MESH, []]) {
    const node = await startReadyNode(t, user, '--state-dir', state, '--decision-headers', ...flags, '--worker-urls', ...engine.urls);
    if (first) await node.logged(/routing\.restored/);
    const responses = [];
    for (const content of prompts) responses.push(await sendChat(node, content));
    await Promise.all(responses.map((response) => response.text()));
    const workers = responses.map(({ headers }) => headers.get('x-grapevine-worker'));
    assert.ok(workers.every(Boolean));
    if (first) assert.ok(responses.every(({ headers }) => parseInt(headers.get('x-grapevine-match')) > 10));
    assert.deepEqual(workers, first ??= workers);
    await stop(node);
    rmSync(ringOf(user), { force: true });
  }
});

test('without a place for the ring a mesh does not start, and a damaged ring is not replaced', async (t) => {
  const homeless = launchNode(t, { env: { XDG_STATE_HOME: makeFile('') } }, ...MESH);
  await homeless.logged(/keyring\.homeless.*--mesh-keyring FILE/);
  assert.equal((await homeless.ended)[0], 1);

  const user = newUser();
  await stop(await startNode(t, user, ...MESH));
  writeFileSync(ringOf(user), 'nonsense\n');
  for (const [flags, code] of [[['--config-test'], 2], [['--port', '0', '--prometheus-port', '0'], 1]]) {
    const result = await run(`${BIN}/grapevine`, [...MESH, ...flags], { env: { ...ENVIRONMENT, ...user.env } });
    assert.equal(result.code, code);
    assert.match(result.err, /keyring\.unusable.*mesh\.keys/);
  }
  assert.equal(readFileSync(ringOf(user), 'utf8'), 'nonsense\n');
});
