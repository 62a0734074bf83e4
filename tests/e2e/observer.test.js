// docs/internals/protocol.md is enough to follow a cluster: tools/observer knows only that page and proto/.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { startCluster, startEngine, startMember, startReadyCluster, userRing } from './cluster.js';
import { makeFolder } from './files.js';
import { ENVIRONMENT, launch, stop } from './programs.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { awaitMembers, awaitWorkers, sharedKey, sumOf } from './views.js';
import { expectRun, vinectl, vinectlAt } from './vinectl.js';

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));
const PYTHONPATH = execFileSync(pathOf('python-packages'), { encoding: 'utf8' }).trim();

const observe = (t, node, ...flags) =>
  launch(t, 'python3', ['-B', pathOf('../../tools/observer/observer.py'), node.mesh, ...flags], { env: { ...ENVIRONMENT, PYTHONPATH } });

const eventsOf = ({ out }) => out.split('\n').slice(0, -1).map((line) => JSON.parse(line));
const matches = (wanted) => (found) => Object.entries(wanted).every(([name, value]) => isDeepStrictEqual(found[name], value));
const awaitOutput = (observer, what, find) => until(JSON.stringify(what), () => {
  assert.equal(observer.child.exitCode, null);
  return find(eventsOf(observer));
}).catch((error) => assert.fail(`${error.message}\n${observer.out.slice(-5000)}${observer.log}`));
const awaitEvent = (observer, wanted) => awaitOutput(observer, wanted, (events) => events.find(matches(wanted)));

// Its hashes equal those of the node, so it has missed nothing and the page has the right formulas.
const awaitAgreement = (observer, more) => awaitOutput(observer, 'agreement', (events) =>
  matches({ positions: true, shared: true, ...more })(events.findLast(({ event }) => event === 'digest') ?? {}));

const expectNoComplaints = (nodes) =>
  nodes.forEach(({ log }) => assert.doesNotMatch(log, /session\.broken.*nonsense|mesh\.forged|mesh\.refused/));

const makeKeyRing = async () => {
  const path = `${makeFolder()}/mesh.keys`;
  expectRun(await vinectl(['keys', 'generate', path]), 0);
  return ['--mesh-keyring', path];
};

for (const hasKeys of [false, true]) {
  test(`an observer follows a cluster ${hasKeys ? 'with' : 'without'} a key ring, and does not count as a node`, async (t) => {
    const keys = hasKeys ? await makeKeyRing() : [];
    const engine = await startEngine(t);
    const flags = [...(hasKeys ? keys : ['--mesh-insecure']), '--cluster-id', 'observed', '--block-bytes', '128', ...sharedKey('sesame'), '--worker-urls', engine.url];
    const [a, b] = await startReadyCluster(t, 2, flags);
    const ask = async (node, word) =>
      assert.equal((await chat(node, { content: word.repeat(400), headers: { authorization: 'Bearer sesame' } })).status, 200);
    await ask(a, 'early ');

    const observer = observe(t, a, ...keys);
    const insert = { kind: 'INSERT', key: 'regular::mock-model', worker: engine.url };
    await awaitEvent(observer, { event: 'snapshot', ...insert });
    await awaitEvent(observer, { event: 'shared_record', kind: 'WORKER', key: engine.url });
    for (const node of [a, b]) {
      await awaitEvent(observer, { event: 'member', node: node.name, status: 'ALIVE', http_url: node.url });
      await awaitOutput(observer, `health at ${node.name}`, (events) => events
        .filter(matches({ event: 'node_record', node: node.name, kind: 'HEALTH', key: engine.url }))
        .some(({ value }) => value.state === 'READY'));
      await ask(node, `${node.name} late `);
      await awaitEvent(observer, { event: 'operation', origin: node.name, ...insert });
    }
    expectRun(await vinectlAt(b, 'models', 'alias', 'chat', 'mock-model'), 0);
    const rule = { event: 'shared_record', kind: 'MODEL_RULE', key: 'chat', origin: 'b' };
    assert.equal((await awaitEvent(observer, rule)).value.targets[0].model, 'mock-model');
    expectRun(await vinectlAt(b, 'models', 'unset', 'chat'), 0);
    await awaitEvent(observer, { ...rule, deleted: true });

    const c = await startMember(t, 'c', b, ...flags);
    await awaitEvent(observer, { event: 'member', node: 'c', status: 'ALIVE' });
    await stop(c);
    await awaitEvent(observer, { event: 'member', node: 'c', status: 'LEFT' });
    await awaitAgreement(observer);
    expectRun(await vinectlAt(a, 'wait', '--for', 'ready', '--nodes', '2'), 0, /2 nodes, 2 alive, 2 ready, 0 silent/);
    expectNoComplaints([a, b]);
    assert.equal(await stop(observer), 0);
  });
}

const WRITES = ['--name', 'writer', '--write-shared', '1000:colour:c0ffee', '--write-node', '1001:mood:beef'];
const UNKNOWN_SHARED = { event: 'shared_record', kind: 1000, key: 'colour', value: 'c0ffee', origin: 'writer' };
const UNKNOWN_OF_NODE = { event: 'node_record', node: 'writer', kind: 1001, key: 'mood', value: 'beef' };

test('nodes keep and pass on records of unknown kinds, and a shared one outlives its writer', async (t) => {
  const keys = await makeKeyRing();
  const nodes = await startCluster(t, 2, keys);
  const reader = observe(t, nodes[1], ...keys);
  const writer = observe(t, nodes[0], ...keys, ...WRITES);
  await awaitEvent(reader, UNKNOWN_SHARED);
  await awaitEvent(reader, UNKNOWN_OF_NODE);
  await awaitMembers(nodes, 3);
  assert.equal(await stop(writer), 0);
  await awaitMembers(nodes, 2);

  const late = await startMember(t, 'late', nodes[1], ...keys);
  const lateReader = observe(t, late, ...keys);
  await awaitEvent(lateReader, UNKNOWN_SHARED);
  await awaitAgreement(lateReader);
  for (const node of nodes) assert.equal(await sumOf(node, 'gv_mesh_records_refused_total'), 0);
  expectNoComplaints(nodes);
});

test('one session is enough to follow a mesh that relays', async (t) => {
  const engine = await startEngine(t);
  const first = await startMember(t, 'n0', null, '--worker-urls', engine.url);
  const nodes = [first];
  while (nodes.length < 34) nodes.push(await startMember(t, `n${nodes.length}`, first));
  await first.logged(/mesh\.relays/);
  const observer = observe(t, first, '--mesh-keyring', userRing());
  for (const { name } of nodes) await awaitEvent(observer, { event: 'node_record', node: name, kind: 'WORKER_LIST' });
  await awaitAgreement(observer, { members: true });

  const last = nodes.at(-1);
  await awaitWorkers(last, 1);
  assert.equal((await chat(last)).status, 200);
  await awaitEvent(observer, { event: 'operation', origin: last.name, kind: 'INSERT' });
  observe(t, last, '--mesh-keyring', userRing(), ...WRITES);
  await awaitEvent(observer, UNKNOWN_SHARED);
  await awaitEvent(observer, UNKNOWN_OF_NODE);
  await awaitAgreement(observer, { members: true });
});

const expectFailure = async (observer, pattern) => {
  assert.equal((await observer.ended)[0], 1);
  assert.match(observer.log, pattern);
  assert.equal(observer.out, '');
};

test('an observer without the cluster key is refused, and says so', async (t) => {
  const node = await startMember(t, 'a', null, ...await makeKeyRing());
  await expectFailure(observe(t, node), /^observer: the node has refused the session: 'key: /);
  await expectFailure(observe(t, node, ...await makeKeyRing()), /^observer: the node has refused the session: 'key: /);
});
