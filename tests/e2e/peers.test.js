// Two clusters of three nodes, each the overflow of the other.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { startEngine, startNodeFor, startReadyCluster } from './cluster.js';
import { jsonLinesOf, makeFile, makeFolder } from './files.js';
import { admin, flagsFor, startProvider, stateOf } from './providers.js';
import { chat } from './requests.js';
import { listen } from './servers.js';
import { until, untilAll } from './until.js';
import { OPERATOR_KEY, awaitWorkers, bearer, sharedKey } from './views.js';

// An engine that computes nothing between stall() and resume(). `users` has the member "user" of each request.
const startStallingEngine = async (t) => {
  const mock = await startEngine(t, '--speed', '0', '--batch-tokens', '16', '--capacity-tokens', '20000000');
  const engine = { users: [], stall: () => { engine.gate = new Promise((resolve) => { engine.resume = resolve; }); } };
  engine.url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray().catch(() => []));
    if (request.url === '/v1/chat/completions' && body.length > 0) {
      engine.users.push(JSON.parse(body).user);
      await engine.gate;
    }
    httpRequest(mock.url + request.url, { method: request.method, headers: request.headers, agent: false },
      (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers))).on('error', () => response.destroy()).end(body);
  });
  return engine;
};

// One address for the `nodes` of a cluster. While `isCut`, bytes vanish and no connection is closed.
const startFront = async (t) => {
  const front = { nodes: [], isCut: false, count: 0 };
  const server = createServer((outer) => {
    if (front.nodes.length === 0) return outer.destroy();
    const inner = connect(new URL(front.nodes[front.count++ % front.nodes.length].url).port, '127.0.0.1');
    for (const [from, to] of [[outer, inner], [inner, outer]]) {
      from.unref().on('error', () => {}).on('data', (bytes) => front.isCut || to.write(bytes)).on('close', () => front.isCut || to.end());
    }
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  return Object.assign(front, { url: `http://127.0.0.1:${server.address().port}` });
};

const startSide = async (t, front, other) => {
  const engine = await startStallingEngine(t);
  const logs = makeFolder();
  const nodes = await startReadyCluster(t, 3, (name) => ['--worker-urls', engine.url, '--swap-share', '0.01',
    '--provider', `p=${other.url}`, '--provider-api', 'p=grapevine', '--provider-model', 'cloud=p:mock-model',
    '--provider-api-key-file', `p=${makeFile('key-of-peer')}`, '--trusted-peers', 'peer', ...sharedKey(OPERATOR_KEY),
    '--tenant-api-keys', 'peer:key-of-peer', 'acme:key-of-acme', '--tenant-models', 'acme=*,cloud', 'peer=*,cloud',
    '--model-fallback', 'mock-model=cloud', '--model-fallback-wait-secs', '1', '--log-json', '--access-log', `${logs}/${name}`]);
  const cluster = Object.assign(front, { nodes, engine, lines: () => nodes.flatMap(({ name }) => jsonLinesOf(`${logs}/${name}`)) });
  cluster.every = (what, holds) => untilAll(what, nodes, holds);
  await Promise.all(cluster.nodes.map((node) => awaitWorkers(node, 1)));
  return cluster;
};

// Overloads `east`, calls `play`, and checks that nothing has looped or was lost. Each scenario has new clusters, because
// nodes that have measured these engines' speed would let nothing wait.
const scenario = (name, play) => test(name, async (t) => {
  const fronts = [await startFront(t), await startFront(t)];
  const [east, west] = await Promise.all([startSide(t, ...fronts), startSide(t, fronts[1], fronts[0])]);
  const sent = [];
  // Starts new sessions of 100,000 tokens, at each node in turn.
  const begin = (cluster, count) => Array.from({ length: count }, (_, i) => {
    const user = `user-${sent.length}`;
    const headers = { ...bearer('key-of-acme'), 'x-request-id': user };
    sent.push({ user, answer: chat(cluster.nodes[i % 3], { content: randomBytes(200000).toString('hex'), stream: true, user, headers }) });
    return sent.at(-1);
  });
  const awaitAll = async (requests) => {
    for (const { answer } of requests) assert.match((await answer).text, /"content".*\[DONE\]/s);
  };
  const awaitIdle = () => Promise.all([east, west].map((cluster) => cluster.every('the peer has room', async (node) => {
    const state = await stateOf(node);
    return state.state === 'ready' && state.expected_wait_secs === 0 && state.in_flight === 0;
  })));
  const overload = async (cluster) => {
    cluster.engine.stall();
    const [{ user }] = begin(cluster, 1);
    await cluster.every('the engine is busy', async (node) =>
      cluster.engine.users.includes(user) && (await (await admin(node, 'workers')).json()).workers[0].in_flight > 0);
  };
  const timesServed = (cluster, { user }) => cluster.engine.users.filter((other) => other === user).length;

  await awaitIdle();
  await overload(east);
  await play({ east, west, sent, begin, awaitAll, awaitIdle, overload, timesServed });
  east.engine.resume();
  await awaitAll(sent);
  await awaitIdle();

  for (const cluster of [east, west]) {
    await until('the access lines', () => cluster.engine.users.every((user) => !user || cluster.lines().some((line) => line.request_id === user)));
    const lines = cluster.lines().filter((line) => line.request_id.startsWith('user-'));
    assert.equal(new Set(lines.map((line) => line.request_id)).size, lines.length, 'no request enters a cluster twice');
    assert.deepEqual([...new Set(lines.map((line) => line.tenant))], ['acme']);
    assert.ok(!cluster.lines().some((line) => line.path === '/v1/models' && line.status === 200), 'polls are not logged');
    assert.equal((await (await admin(cluster.nodes[0], 'status')).json()).members.length, 3);
  }
});

scenario('one is overloaded: the other answers', async (both) => {
  const { east, west, begin, awaitAll, timesServed } = both;
  const requests = begin(east, 6);
  await awaitAll(requests);
  assert.ok(requests.every((request) => timesServed(west, request) === 1));
});

scenario('both are overloaded: the wait is reported, and every request runs once', async (both) => {
  const { east, west, sent, begin, awaitAll, overload, timesServed } = both;
  await overload(west);
  [east, west].forEach((cluster) => begin(cluster, 6));
  await until('a wait beyond the limit is told', async () =>
    (await Promise.all([east, west].map(({ nodes }) => stateOf(nodes[0])))).some((state) => state.expected_wait_secs > 3));
  [east, west].forEach((cluster) => begin(cluster, 3));
  [east, west].forEach(({ engine }) => engine.resume());
  await awaitAll(sent);
  assert.ok(sent.every((request) => timesServed(east, request) + timesServed(west, request) === 1));
});

scenario('one is cut off: requests that wait there come home, and it is used again afterwards', async (both) => {
  const { east, west, sent, begin, awaitAll, awaitIdle } = both;
  west.engine.stall();
  begin(east, 6);
  await until('a request is at the engine of the peer', () => west.engine.users.length > 0);
  east.isCut = west.isCut = true;
  begin(east, 3);
  await east.every('the peer is silent', async (node) => (await stateOf(node)).state === 'silent');
  east.engine.resume();
  await awaitAll(sent);
  await east.every('the attempts at the peer are aborted', async (node) => (await stateOf(node)).in_flight === 0);
  west.engine.resume();
  east.isCut = west.isCut = false;
  await awaitIdle();
  assert.equal((await chat(east.nodes[0], { model: 'cloud', headers: bearer('key-of-acme') })).status, 200);
});

test('tenant and class are taken only from a trusted peer, whose requests never leave again', async (t) => {
  const [third, log] = [await startProvider(t), makeFile('')];
  const far = await startNodeFor(t, [await startEngine(t, '--speed', '0')], ...flagsFor(third.url), ...sharedKey(OPERATOR_KEY),
    '--tenant-api-keys', 'friend:key-friend', 'other:key-other', '--trusted-peers', 'friend', '--tenant-models', 'acme=*,cloud', 'other=*,cloud', '*=*',
    '--model-alias', 'theirs=cloud', '--model-fallback', 'cloud=mock-model', '--tenant-rate-limit', 'slow=0.001', '--log-json', '--access-log', log);
  for (const [owner, api, tenant] of [['friend', 'grapevine', 'acme'], ['other', 'grapevine', 'other'], ['other', 'openai', 'other']]) {
    const near = await startNodeFor(t, [], ...flagsFor(far.url, `key-${owner}`), '--provider-api', `p=${api}`, '--trust-tenant-header',
      '--tenant-models', 'acme=cloud', 'slow=cloud', '--tenant-max-class', 'acme=system');
    const ask = (name) => chat(near, { model: 'cloud', headers: { 'x-smg-tenant-id': name, 'x-smg-priority': 'system', 'x-llm-d-slo-ttft-ms': '900000' } });
    const served = () => jsonLinesOf(log).filter((line) => line.prompt_tokens > 0 && line.tenant !== 'slow');
    if (owner === 'friend') await until('the limit of one tenant is reached', async () => (await ask('slow')).status === 429);
    const { length } = served();
    assert.equal((await ask('acme')).status, 200);
    const line = await until('the access line', () => served()[length]);
    assert.deepEqual([line.tenant, line.class === 'system'], [tenant, owner === 'friend']);
    assert.equal(line.ttft_target_ms > 0 && line.ttft_target_ms <= 900000, api === 'grapevine');
  }
  assert.equal(third.got.length, 0);
  const waitFor = async (model, key) => (await fetch(`${far.url}/v1/models`, { headers: { ...bearer(key), 'x-grapevine-wait-for': model } }))
    .headers.get('x-grapevine-expected-wait-ms');
  assert.deepEqual([await waitFor('theirs', 'key-other'), await waitFor('none', 'key-other'), await waitFor('theirs')], ['0', '3600000', null]);
});
