// What operators see of sessions: `vinectl sessions`, the overview, the metric and the access log agree, whichever nodes
// have served the turns.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { GRACEFUL, inMesh, needsRelease, releaseOf, startEngine, startMember, startNode, startNodeFor, startReadyCluster } from './cluster.js';
import { jsonLinesOf, makeFolder } from './files.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { flagsFor, startProvider } from './providers.js';
import { fail, follow, send } from './requests.js';
import { listen } from './servers.js';
import { BODIES, dialogOf, prose, rendered } from './sessions.js';
import { startStandIn } from './stand_in.js';
import { routes } from './tenancy.js';
import { readUntil, until } from './until.js';
import { awaitGossip, awaitMembers, awaitWorkers, bearer, overviewOf, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const TENANTS = ['--trust-tenant-header', '--tenant-header-name', 'x-tenant'];
const NONE = { running: 0, queued: 0, provider: 0, idle: 0 };
const ENDLESS = { stream: true, max_tokens: 100000, ignore_eos: true };
const WRITERS = {
  ...BODIES,
  '/v1/completions': (dialog) => ({ prompt: rendered(dialog) }),
  '/generate': (dialog) => ({ input_ids: [...Buffer.from(rendered(dialog))], sampling_params: { max_new_tokens: 2 } }),
};

const startFast = (t, ...flags) => startEngine(t, '--speed', '0', '--capacity-tokens', '4000000', ...flags);

// Each session has a tenant of its own, by which the tests find it. Turns count from 0.
const begin = (node, { tenant, path = CHAT, unit = 1000, changes, members, headers, signal }, turn) =>
  send(node, path, { ...WRITERS[path]({ ...dialogOf(tenant, turn, unit), ...changes }), ...members },
    { headers: { 'x-tenant': tenant, 'user-agent': 'agent/1.2 (test)', ...headers }, signal });

const sendTurn = async (node, session, turn) => {
  const response = await begin(node, session, turn);
  assert.equal(response.status, 200, await response.text());
};

// The turn stays in flight until the returned function is called.
const hold = (node, session, turn) => {
  const controller = new AbortController();
  begin(node, { members: ENDLESS, ...session, signal: controller.signal }, turn).then(follow, () => {});
  return () => controller.abort();
};

const list = async (node, ...words) => (await vinectlAt(node, 'sessions', '-o', 'json', ...words)).json;

// The session of a tenant with its turns, once it has so many requests.
const detailsOf = async (node, tenant, requests) => {
  const { sessions: [{ id }] } = await readUntil(() => list(node, '--filter', `tenant=${tenant}`),
    ({ sessions }) => sessions[0]?.requests === requests);
  const { sessions: [session], turns } = await list(node, id);
  return { session, turns };
};

const gaugesOf = async (nodes) => {
  const sums = { ...NONE };
  for (const node of nodes) for (const state in sums) sums[state] += await sumOf(node, `gv_sessions{state="${state}"}`);
  return sums;
};

const expectStates = async (nodes, counts) => {
  const wanted = { ...NONE, ...counts };
  await readUntil(() => gaugesOf(nodes), (gauges) => isDeepStrictEqual(gauges, wanted));
  await readUntil(() => overviewOf(nodes[0]), ({ sessions }) => isDeepStrictEqual(sessions, { ...wanted, node_count: nodes.length }));
  await readUntil(() => list(nodes.at(-1)), ({ states }) => isDeepStrictEqual(states, wanted));
};

test('a session is one row with the sums of its access lines, whatever its API, size and nodes', async (t) => {
  const logs = makeFolder();
  const engine = await startFast(t, '--count', '2');
  const nodes = await startReadyCluster(t, 3, (name) =>
    ['--worker-urls', ...engine.urls, ...TENANTS, '--threads', '2', '--log-json', '--access-log', `${logs}/${name}`]);
  const drawn = (seed, count) => parseInt(prose(seed, 6), 16) % count;
  const played = Object.keys(WRITERS).flatMap((path, i) => [400, 5000].map((unit) =>
    ({ tenant: `t${i}-${unit}`, path, unit: unit + 4 * drawn(path, 100), length: 2 + drawn(path + unit, 5) })));
  const nodeOf = ({ tenant }, turn) => nodes[drawn(`${tenant} ${turn}`, nodes.length)];
  for (let turn = 0; turn < 6; turn++) {
    for (const one of played.filter(({ length }) => turn < length)) await sendTurn(nodeOf(one, turn), one, turn);
    await awaitGossip(nodes);
  }
  await expectStates(nodes, { idle: played.length });
  for (const one of played) {
    const { session, turns } = await detailsOf(nodes[0], one.tenant, one.length);
    const lines = await readUntil(() => nodes.flatMap(({ name }) => jsonLinesOf(`${logs}/${name}`, `"session":"${session.id}"`)),
      ({ length }) => length === one.length);
    const last = lines.find((line) => line.request_id === turns[0].request_id);
    const sum = (name) => lines.reduce((total, line) => total + Math.max(line[name], 0), 0);
    assert.deepEqual(session, { ...session, client: 'agent', model: 'mock-model', worker: last.worker, state: 'idle', turns: one.length,
      context_tokens: last.prompt_tokens + last.output_tokens, cached_share: sum('prompt_cached_tokens') / sum('prompt_tokens') });
    assert.deepEqual(turns.map(({ turn, node }) => [turn, node]).reverse(), lines.map((_, i) => [i + 1, nodeOf(one, i).name]));
  }

  const at = (...words) => vinectlAt(nodes[1], 'sessions', ...words);
  const { sessions } = await list(nodes[1], '--sort', 'cached:asc');
  assert.deepEqual(sessions, sessions.toSorted((a, b) => a.cached_share - b.cached_share));
  expectRun(await at('--filter', 'tenant=*-400', '--limit', '2'), 0, /^ID +TENANT +CLIENT +MODEL +WORKER +STATE +TURNS +CONTEXT +CACHED +QUEUED/m,
    /\(2 of 10 rows/, /^10 sessions: 0 running, 0 queued, 0 at a provider, 10 idle$/m);
  assert.equal((await at('--no-headers')).out.trim().split('\n').length, played.length);
  expectRun(await at(sessions[0].id.toUpperCase(), '--filter', 'turn=1'), 0, /^ +1 .* ok .*prefill of \d+ new tokens$/m, /\(1 of \d rows/);
  expectRun(await at('--sort', 'colour'), 2, /no column 'colour'/);
  expectRun(await at('00000001'), 1, /no node has a turn/);
  for (const words of [['1234567'], ['123456789'], ['00000000'], ['../nodes'], ['00000001', 'more']]) expectRun(await at(...words), 2, /8 hexadecimal/);
  assert.match((await vinectlAt(nodes[2], 'top')).out, /^10 sessions: /m);
});

test('a session counts once in each state, while its turns change nodes', async (t) => {
  const [engine, provider] = [await startEngine(t, '--prefill-tps', '0', '--capacity-tokens', '4000000'), await startProvider(t)];
  const nodes = await startReadyCluster(t, 3, ['--worker-urls', engine.url, ...TENANTS, ...flagsFor(provider.url),
    '--tenant-models', 'away=cloud', '*=*', '--worker-wait-secs', '600']);
  const [own, away] = [{ tenant: 'own' }, { tenant: 'away', members: { model: 'cloud' } }];
  for (const turn of [0, 1]) {
    await sendTurn(nodes[turn], own, turn);
    await sendTurn(nodes[turn], away, turn);
    await awaitGossip(nodes);
  }
  await expectStates(nodes, { idle: 1, provider: 1 });
  assert.equal((await detailsOf(nodes[0], 'away', 2)).turns[0].why, 'at a provider');

  expectRun(await vinectlAt(nodes[0], 'workers', 'drain', engine.url), 0);
  const giveUp = hold(nodes[2], own, 2);
  await expectStates(nodes, { queued: 1, provider: 1 });
  const { session, turns: [waiting] } = await detailsOf(nodes[0], 'own', 3);
  assert.match(`${waiting.outcome}: ${waiting.why}`, /^queued: queued [\d.]+m?s for a worker$/);
  await readUntil(() => list(nodes[0]), ({ sessions }) => sessions[0].queued_ms > session.queued_ms);
  giveUp();
  await expectStates(nodes, { idle: 1, provider: 1 });

  const leave = hold(nodes[0], own, 2);
  await expectStates(nodes, { queued: 1, provider: 1 });
  expectRun(await vinectlAt(nodes[0], 'workers', 'undrain', engine.url), 0);
  await expectStates(nodes, { running: 1, provider: 1 });
  await readUntil(() => list(nodes[0], session.id), ({ turns: [turn] }) => turn.ttft_ms >= turn.queue_ms && turn.worker === engine.url);
  leave();
  await expectStates(nodes, { idle: 1, provider: 1 });
});

test('a turn names a changed prompt, a retry, a move and a fallback', async (t) => {
  const [engine, provider] = [await startFast(t, '--count', '2'), await startProvider(t)];
  const node = await startNodeFor(t, [engine], GRACEFUL, ...TENANTS, ...flagsFor(provider.url), '--tenant-models', 'one=*,cloud',
    '--model-fallback', 'mock-model=cloud');
  const changes = { system: `It is noon. ${dialogOf('one', 0, 1000).system}` };
  const play = async (turn) => {
    await sendTurn(node, { tenant: 'one', changes: turn > 1 && changes }, turn);
    return (await detailsOf(node, 'one', turn + 1)).turns[0];
  };
  for (const turn of [0, 1]) assert.match((await play(turn)).why, /^prefill of \d+ new tokens$/);
  const changed = await play(2);
  assert.match(changed.why, /recomputed \d+ tokens \(system prompt changed\)/);
  await fail({ url: changed.worker }, 1);
  const retried = await play(3);
  assert.match(retried.why, /^retried 1 time \(status\), moved from 127.*, recomputed \d+ tokens \(worker failed\)/);
  assert.equal(retried.moved_from, changed.worker);
  for (const url of engine.urls) expectRun(await vinectlAt(node, 'workers', 'drain', url), 0);
  assert.match((await play(4)).why, /^moved from .*, fell back to cloud \(no_worker\), at a provider$/);
});

test('a turn that waits at the limit of a node is queued, and the node can stop meanwhile', async (t) => {
  const engine = await startEngine(t, '--prefill-tps', '0', '--capacity-tokens', '4000000');
  const node = await startNodeFor(t, [engine], ...TENANTS, '--max-concurrent-requests', '1', '--shutdown-grace-period-secs', '1');
  hold(node, { tenant: 'first' }, 0);
  await expectStates([node], { running: 1 });
  hold(node, { tenant: 'second' }, 0);
  await expectStates([node], { running: 1, queued: 1 });
  assert.match((await detailsOf(node, 'second', 1)).turns[0].why, /^queued [\d.]+m?s at the node's limit$/);
  assert.equal(await stop(node), 0, node.log);
});

for (const kind of ['sglang', 'vllm']) {
  test(`the turns of a pair of ${kind} have both workers, and no move`, async (t) => {
    const flags = ['--kind', kind, '--pd-protocol', kind];
    const port = `${await freePort()}`;
    const [prefill, decode] = [await startFast(t, ...flags, '--role', 'prefill', '--bootstrap-port', port), await startFast(t, ...flags, '--role', 'decode')];
    const node = await startNode(t, '--pd-disaggregation', '--pd-protocol', kind, '--prefill', prefill.url, port, '--decode', decode.url, ...TENANTS);
    await awaitWorkers(node, 2);
    for (const turn of [0, 1, 2]) await sendTurn(node, { tenant: 'pair' }, turn);
    await expectStates([node], { idle: 1 });
    const { turns } = await detailsOf(node, 'pair', 3);
    assert.equal(turns[2].prefill, prefill.url);
    assert.deepEqual(turns.map((turn) => [turn.turn, turn.worker, turn.moved_from]), [3, 2, 1].map((turn) => [turn, decode.url, undefined]));
  });
}

test('on every route, the list and the span have the session of the access line', async (t) => {
  const [log, spans] = [`${makeFolder()}/log`, []];
  const collector = await listen(t, async (request, response) => {
    spans.push(...JSON.parse(Buffer.concat(await request.toArray())).resourceSpans[0].scopeSpans[0].spans);
    response.end('{}');
  });
  const attribute = ({ attributes = [] }, name) => attributes.find(({ key }) => key === `grapevine.${name}`)?.value.stringValue ?? '';
  const node = await startNodeFor(t, [await startStandIn(t)], '--log-json', '--access-log', log, '--enable-trace', '--otlp-traces-endpoint', collector);
  for (const [i, { path }] of routes.entries()) {
    const text = prose(path, 2000);
    const members = { prompt: text, input: text, text, messages: [{ role: 'user', content: text }] };
    await (await send(node, path, members, { headers: { 'x-request-id': `route-${i}` } })).text();
  }
  const lines = await readUntil(() => jsonLinesOf(log, '"request_id":"route-'), ({ length }) => length === routes.length);
  const ids = new Map(lines.filter(({ session }) => session).map(({ path, session }) => [path, session]));
  assert.deepEqual(Object.keys(WRITERS).filter((path) => !ids.has(path)), []);
  assert.ok(!ids.has('/v1/embeddings'));
  assert.deepEqual((await list(node)).sessions.map(({ id }) => id).sort(), [...ids.values()].sort());
  for (const line of lines.filter(({ worker }) => worker)) {
    const span = await until('the span', () => spans.find((one) => attribute(one, 'request_id') === line.request_id));
    assert.equal(attribute(span, 'session'), line.session ?? '', line.path);
  }
});

test('a flood of single requests leaves the long sessions in the list', async (t) => {
  const node = await startNodeFor(t, [await startFast(t)], GRACEFUL, ...TENANTS, '--listed-sessions', '8');
  for (let turn = 0; turn < 9; turn++) await sendTurn(node, { tenant: 'long' }, turn);
  for (let i = 0; i < 40; i++) await sendTurn(node, { tenant: `single-${i}` }, 0);
  assert.deepEqual((await list(node)).sessions.map(({ tenant }) => tenant).sort(), ['long', 'single-38', 'single-39']);
  assert.deepEqual((await detailsOf(node, 'long', 9)).turns.map(({ turn }) => turn), [9, 8, 7, 6, 5, 4, 3, 2]);
});

test('the metric does not count a session at several nodes once routing has forgotten it', async (t) => {
  const [engine, provider] = [await startFast(t), await startProvider(t)];
  const nodes = await startReadyCluster(t, 2, ['--worker-urls', engine.url, ...TENANTS, ...flagsFor(provider.url),
    '--tenant-models', 'away=cloud', '*=*', '--session-memory-bytes', '64KiB']);
  for (const turn of [0, 1]) {
    await sendTurn(nodes[turn], { tenant: 'away', members: { model: 'cloud' } }, turn);
    await awaitGossip(nodes);
  }
  await expectStates(nodes, { provider: 1 });
  let count = 0;
  await readUntil(async () => {
    await Promise.all(Array.from({ length: 100 }, async () => {
      const other = { tenant: `other-${count++}`, unit: 400, headers: { 'x-session-id': 'more-entries' } };
      for (const turn of [0, 1]) await sendTurn(nodes[0], other, turn);
    }));
    return gaugesOf(nodes);
  }, (gauges) => gauges.provider === 0, 300);
  const [kept, evicted] = await Promise.all(['gv_session_records', 'gv_session_evictions_total'].map((name) =>
    sumOf(nodes[0], `${name}{kind="session"}`)));
  assert.ok(evicted > 0 && kept + evicted === count + 1, `${kept} and ${evicted} of ${count + 1}`);
});

test('names that clients choose stay text, and no prompt or session header is shown', async (t) => {
  const node = await startNodeFor(t, [await startStandIn(t)], ...TENANTS);
  const headers = { 'x-tenant': 'a\x9b2J\xff\tb', 'user-agent': `<b>%s%n"\\${'x'.repeat(500)}`, 'x-request-id': '%n"', 'x-session-id': 'private' };
  for (const model of ['mock-model', 'm\x1b[2J\n\u202e', 'é'.repeat(127)]) {
    await (await begin(node, { tenant: model, headers, members: { model }, changes: { task: 'private' } }, 0)).text();
  }
  const { sessions } = await list(node);
  assert.equal(sessions[0].client, headers['user-agent'].slice(0, 32));
  for (const words of [[], ...sessions.map(({ id }) => [id])]) {
    for (const form of ['wide', 'json']) {
      const run = await vinectlAt(node, 'sessions', ...words, '-o', form);
      expectRun(run, 0, /2J/);
      assert.doesNotMatch(run.out, /[^\n -~é]|private/);
    }
  }
});

test('only operators see sessions, at either port', async (t) => {
  const keys = ['--tenant-api-keys', 'acme:key-of-tenant', '--api-key', 'key-of-client'];
  for (const [flags, allowed] of [[['--admin-access', 'clients'], 'key-of-client'], [['--control-plane-api-keys', 'id:Name:user:key-of-operator'], 'key-of-operator']]) {
    const node = await startNode(t, ...keys, ...flags);
    for (const base of [node.url, node.metrics]) {
      for (const [path, status] of [['sessions', 200], ['sessions/0000abcd', 200], ['sessions/x', 400], ['report', 200]]) {
        for (const key of ['', 'key-of-tenant', 'key-of-client', 'key-of-operator']) {
          const response = await fetch(`${base}/grapevine/v1/${path}`, { headers: bearer(key) });
          assert.equal(response.status, key === allowed ? status : 401, `${path} with ${key}: ${await response.text()}`);
        }
      }
    }
    expectRun(await vinectlAt(node, 'sessions'), 5);
  }
});

const startWithOneSession = async (t) => {
  const [node] = await startReadyCluster(t, 1, ['--worker-urls', (await startFast(t)).url, ...TENANTS]);
  await sendTurn(node, { tenant: 'kept' }, 0);
  return node;
};

test('the list names a node that records nothing or does not answer', async (t) => {
  const a = await startWithOneSession(t);
  const b = await startMember(t, 'b', a, '--listed-sessions', '0');
  await awaitMembers([a, b]);
  await awaitWorkers(b, 1);
  await sendTurn(b, { tenant: 'unseen' }, 0);
  expectRun(await vinectlAt(a, 'sessions'), 4, / kept /, /^PARTIAL: 1 session: .*--listed-sessions 0: b$/m);
  await stop(b, 'SIGKILL');
  const { sessions, unreached } = await list(a);
  assert.deepEqual(unreached, ['b']);
  expectRun(await vinectlAt(a, 'sessions', sessions[0].id), 4, / kept /, /^PARTIAL: .*not reached: b$/m);
});

test('a node of 0.7.0 is counted, and may be the endpoint', needsRelease('0.7.0'), async (t) => {
  const a = await startWithOneSession(t);
  const old = await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', a));
  await awaitMembers([a, old]);
  expectRun(await vinectlAt(old, 'sessions'), 0, / kept /);
  assert.deepEqual((await list(a)).unrecorded, []);
  assert.deepEqual((await overviewOf(a)).sessions, { ...NONE, idle: 1, node_count: 2 });
});
