// What slime, miles, prime-rl and SMG's client send to a router, played against real nodes. slime and miles send it
// to the node of their --sglang-router-ip and --sglang-router-port.
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { inMesh, startCluster, startEngine, startNode, startReadyCluster } from './cluster.js';
import { stop } from './programs.js';
import { listen } from './servers.js';
import { until, untilAll } from './until.js';
import { OPERATOR_KEY, awaitMembers, awaitWorkers, bearer, overviewWhen, read, statsOf, sumOf, workersOf } from './views.js';

const ENGINE_KEY = 'key-of-the-engines';
const KEYS = ['--control-plane-api-keys', `1:ann:admin:${OPERATOR_KEY}`, '2:bob:user:reader', '--worker-admin-api-key', ENGINE_KEY];
// A long prompt takes such an engine half an hour, and a node gives an engine one long prompt at a time.
const SLOW = ['--prefill-tps', '20', '--batch-tokens', '16', '--capacity-tokens', '2000000'];
const [SHORT, LONG] = [4, 40000];
const VLLM = ['--kind', 'vllm', '--dev-mode'];
const ROLLOUTS = 12;

const call = async (target, method, path, body, headers = bearer(OPERATOR_KEY)) => {
  const response = await fetch(`${target.url}${path}`,
    { method, headers: { 'content-type': 'application/json', ...headers }, body: body && JSON.stringify(body) });
  const text = await response.text();
  return { status: response.status, headers: response.headers, json: /^[{[]/.test(text) ? JSON.parse(text) : text };
};
const succeeds = async (...request) => {
  const { status, json } = await call(...request);
  assert.equal(status, 200, JSON.stringify(json));
  return json;
};
const prompt = (length) => Array.from({ length }, () => randomInt(30000));
const rollOut = (node, length, more = {}) =>
  succeeds(node, 'POST', '/generate', { input_ids: prompt(length), return_logprob: true, sampling_params: { max_new_tokens: 3 }, ...more }, {});
const total = async (items, count) => (await Promise.all(items.map(count))).reduce((sum, one) => sum + one, 0);
const waitingAt = async (node) => (await read(node, 'queues', OPERATOR_KEY)).waiting_here;
const abortedAt = (node) => sumOf(node, 'gv_queue_exits_total{class="default",result="aborted"}');
const inEngines = (engines) => total(engines, async (engine) => (await statsOf(engine)).in_flight);
const awaitEngines = (nodes, count) => Promise.all(nodes.map((node) => awaitWorkers(node, count)));
const reasonsOf = async (rollouts) => (await Promise.all(rollouts)).map((answer) => answer.meta_info.finish_reason.type);

// Sends more rollouts than the engines run, and returns them when every node holds some back.
const overload = async (nodes, engines, send = (node) => rollOut(node, LONG)) => {
  const rollouts = [];
  const before = await inEngines(engines) + await total(nodes, waitingAt);
  while (rollouts.length < ROLLOUTS || (await Promise.all(nodes.map(waitingAt))).includes(0)) {
    assert.ok(rollouts.length < 10 * ROLLOUTS, 'no request waits');
    // A node holds requests back only when the engine is overdue, which is after 5 s at the speed that it assumes.
    if (rollouts.length >= ROLLOUTS) await sleep(500);
    rollouts.push(...nodes.map(send));
    await until('all have arrived', async () => await inEngines(engines) + await total(nodes, waitingAt) === before + rollouts.length);
  }
  return rollouts;
};

describe('RL frameworks', { concurrency: true, timeout: 600_000 }, () => {
  test('a whole step runs through three nodes: register, roll out, abort, update weights, flush', async (t) => {
    const engines = await Promise.all([1, 2].map(() => startEngine(t, ...SLOW, '--admin-api-key', ENGINE_KEY)));
    const nodes = await startCluster(t, 3, [...KEYS, '--enable-rl', '--admission', 'on']);
    const [a, b, c] = nodes;
    await succeeds(a, 'POST', `/add_worker?url=${engines[0].url}`);
    assert.equal((await call(b, 'POST', '/workers', { url: engines[1].url, worker_type: 'regular' })).status, 202);
    await awaitEngines(nodes, 2);
    assert.deepEqual((await succeeds(c, 'GET', '/list_workers')).urls.sort(), engines.map(({ url }) => url).sort());

    assert.equal((await rollOut(a, 64)).meta_info.weight_version, 'default');
    const rollouts = await overload(nodes, engines);
    const aborted = await succeeds(b, 'POST', '/abort_request', { abort_all: true });
    assert.deepEqual(aborted.nodes.sort(), ['a', 'b', 'c']);
    assert.deepEqual(new Set(await reasonsOf(rollouts)), new Set(['abort']));
    await untilAll('each node has ended some', nodes, async (node) => await abortedAt(node) > 0);
    for (const { text, meta_info: meta } of await Promise.all(rollouts)) {
      assert.equal(typeof text, 'string');
      assert.equal(meta.output_token_logprobs.length, meta.completion_tokens);
    }

    const toAll = (node, path, body) => succeeds(node, 'POST', `/v1/rl/engine/${path}?selector=engine%3Dsglang`, body);
    const cachedAt = async (node) => total((await read(node, 'trees', OPERATOR_KEY)).trees, ({ entries }) => entries);
    await untilAll('every node knows cached prefixes', nodes, async (node) => await cachedAt(node) > 0);
    assert.equal((await toAll(c, 'pause_generation', {})).succeeded, 2);
    const updated = await toAll(a, 'update_weights_from_disk', { model_path: '/steps/1', weight_version: '1' });
    assert.deepEqual(Object.values(updated.results).map(({ body }) => body.success), [true, true]);
    await untilAll('no node expects a prefix of the old weights', nodes, async (node) => await cachedAt(node) === 0);
    await succeeds(b, 'POST', '/continue_generation', {});
    assert.equal((await succeeds(c, 'POST', '/flush_cache')).workers_flushed, 2);
    const { workers } = await succeeds(b, 'GET', '/v1/rl/workers');
    assert.deepEqual(workers.map((one) => [one.weight_version, one.tp_size, one.engine]), [['1', 1, 'sglang'], ['1', 1, 'sglang']]);

    for (const { meta_info: meta } of await Promise.all(nodes.map((node) => rollOut(node, SHORT)))) {
      assert.deepEqual([meta.weight_version, meta.finish_reason.type], ['1', 'length']);
    }
    await succeeds(c, 'POST', `/remove_worker?url=${engines[0].url}`);
    assert.equal((await call(a, 'DELETE', `/workers/${encodeURIComponent(engines[1].url)}`)).status, 202);
    await untilAll('no engine is listed', nodes, async (node) => (await succeeds(node, 'GET', '/list_workers')).urls.length === 0);
  });

  test('workers are named by their URL as at sglang-router 0.2, also engines with ranks', async (t) => {
    const [plain, ranked] = await Promise.all([startEngine(t), startEngine(t, '--dp-size', '2')]);
    const node = await startNode(t, '--dp-aware');
    const listed = async () => (await succeeds(node, 'GET', '/list_workers')).urls.sort();
    for (const remove of [(url) => ['POST', `/remove_worker?url=${url}`], (url) => ['POST', '/remove_worker', { url }],
      (url) => ['DELETE', `/workers/${encodeURIComponent(`${url}/`)}`]]) {
      await succeeds(node, 'POST', `/add_worker?url=${encodeURIComponent(plain.url)}`);
      await succeeds(node, 'POST', '/add_worker', { url: ranked.url });
      await awaitEngines([node], 3);
      assert.deepEqual(await listed(), [plain.url, ranked.url].sort());
      assert.equal((await succeeds(node, 'GET', `/workers/${encodeURIComponent(ranked.url)}`)).dp_size, 2);
      assert.equal((await call(node, 'POST', `/add_worker?url=${ranked.url}`)).status, 409);
      for (const { url } of [plain, ranked]) assert.ok((await call(node, ...remove(url))).status < 300);
      assert.deepEqual(await listed(), []);
      await until('they are gone', async () => (await workersOf(node)).length === 0);
      assert.equal((await call(node, ...remove(plain.url))).json.code, 'WORKER_NOT_FOUND');
    }
    for (const path of ['/add_worker', '/add_worker?url=ftp://a', '/remove_worker']) {
      assert.equal((await call(node, 'POST', path)).json.code, 'BAD_REQUEST');
    }
    await until('the audit log has the URL', () => new RegExp(`admin.audit .*path=/add_worker .*url=${plain.url} `).test(node.log));
  });

  test('the flags that the page on SMG names open the profiler', async (t) => {
    const page = readFileSync(new URL('../../docs/start/migrate-from-smg.md', import.meta.url), 'utf8');
    const ways = /profiler .* until you add `(.*?)` or `(.*?)`/.exec(page).slice(1).map((flags) => flags.split(' '));
    const engine = await startEngine(t);
    for (const [flags, status] of [[[], 403], ...ways.map((way) => [way, 200])]) {
      const [node] = await startReadyCluster(t, 1, [...flags, '--worker-urls', engine.url]);
      assert.equal((await call(node, 'POST', '/start_profile', {})).status, status, flags.join(' '));
    }
  });

  test("the router of SGLang's recipes starts", async (t) => {
    const node = await startNode(t, '--health-check-interval-secs', '999999');
    await until('the note', () => node.log.includes('999999 is taken as 86400'));
  });

  test('an abort through a node without any option covers the queues of all nodes, for both engines', async (t) => {
    for (const [kind, path, body] of [[[], '/abort_request', { abort_all: true }], [VLLM, '/abort_requests', {}]]) {
      const engine = await startEngine(t, ...SLOW, ...kind);
      const nodes = await startReadyCluster(t, 3, ['--worker-urls', engine.url]);
      const rollouts = await overload(nodes, [engine], (node) =>
        succeeds(node, 'POST', '/v1/completions', { model: 'mock-model', prompt: prompt(LONG).join(' '), max_tokens: 3 }));
      await succeeds(nodes[0], 'POST', path, body);
      await untilAll('nothing waits', nodes, async (node) => await waitingAt(node) === 0);
      assert.deepEqual(new Set((await Promise.all(rollouts)).map(({ choices }) => choices[0].finish_reason)), new Set(['abort']));
    }
  });

  test('slime aborts at the engines, which have every rollout with --enable-rl', async (t) => {
    const engines = await Promise.all([1, 2].map(() => startEngine(t, ...SLOW)));
    const nodes = await startCluster(t, 3, ['--enable-rl', '--disable-health-check', '--disable-circuit-breaker']);
    await Promise.all(engines.map(({ url }) => call(nodes[0], 'POST', '/workers', { url, worker_type: 'regular' })));
    await awaitEngines(nodes, 2);
    const rollouts = Array.from({ length: ROLLOUTS }, (_, i) => rollOut(nodes[i % 3], LONG));
    await until('the engines have all', async () => await inEngines(engines) === ROLLOUTS);
    await Promise.all((await workersOf(nodes[0])).map((worker) => succeeds(worker, 'POST', '/abort_request', { abort_all: true })));
    assert.deepEqual(new Set(await reasonsOf(rollouts)), new Set(['abort']));
    const overview = await overviewWhen(nodes[0], ({ traffic }) => traffic.requests_per_s > 0);
    assert.doesNotMatch(JSON.stringify(overview.alarms), /abort/);
  });

  test('an engine that slime has added is checked only until it is ready', async (t) => {
    const engine = await startEngine(t);
    const flags = ['--disable-health-check', '--health-check-interval-secs', '0.1', '--health-failure-threshold'];
    const [forRl, usual] = await Promise.all([startNode(t, ...flags, '1', '--enable-rl'), startNode(t, ...flags, '10')]);
    await Promise.all([forRl, usual].map((node) => succeeds(node, 'POST', `/add_worker?url=${engine.url}`)));
    await awaitEngines([forRl, usual], 1);
    await stop(engine, 'SIGKILL');
    await until('ten checks have failed', async () => !(await workersOf(usual))[0].is_healthy);
    assert.deepEqual((await workersOf(forRl)).map((one) => [one.status, one.runtime_type]), [['ready', 'sglang']]);
  });

  test('a node warns when an abort at an engine has missed its queue', async (t) => {
    const engine = await startEngine(t, ...SLOW);
    const [node] = await startReadyCluster(t, 1, ['--worker-urls', engine.url]);
    const rollouts = await overload([node], [engine]);
    await succeeds(engine, 'POST', '/abort_request', { abort_all: true });
    await until('the warning', () => /queue\.abort_missed .*--enable-rl/.test(node.log));
    await until('nothing is left', async () => {
      await succeeds(node, 'POST', '/abort_request', { abort_all: true });
      return await inEngines([engine]) + await waitingAt(node) === 0;
    });
    await Promise.all(rollouts);
    await overviewWhen(node, ({ alarms }) => /abort/.test(JSON.stringify(alarms))); // no trainer was announced
  });

  test('requests wait for a paused engine with --enable-rl', async (t) => {
    const engine = await startEngine(t, '--speed', '0', ...VLLM);
    const [node] = await startReadyCluster(t, 1, ['--worker-urls', engine.url, '--enable-rl']);
    await succeeds(node, 'POST', '/sleep');
    await until('the node knows', async () => !(await workersOf(node))[0].is_healthy);
    const answer = succeeds(node, 'POST', '/v1/completions', { model: 'mock-model', prompt: 'a vine', max_tokens: 2 });
    await until('it waits', async () => await sumOf(node, 'gv_requests_awaiting_worker') === 1);
    await succeeds(node, 'POST', '/wake_up');
    assert.equal((await answer).choices[0].finish_reason, 'length');
  });

  test('an abort for some engines ends only the requests that no other engine could serve', async (t) => {
    const [policy, twin, judge] = await Promise.all(['policy', 'policy', 'judge'].map((model) => startEngine(t, ...SLOW, '--model', model)));
    const nodes = await startReadyCluster(t, 2, ['--worker-urls', policy.url, twin.url, judge.url, '--enable-rl', '--admission', 'on']);
    const judged = await overload(nodes, [judge], (node) => rollOut(node, LONG, { model: 'judge' }));
    const selected = (selector) => succeeds(nodes[0], 'POST', `/v1/rl/engine/abort_request?${new URLSearchParams({ selector })}`, { abort_all: true });
    assert.equal((await selected(`url=${twin.url}`)).nodes, undefined);
    assert.deepEqual((await selected('model notin (judge)')).nodes, ['a', 'b']);
    assert.deepEqual((await succeeds(nodes[1], 'POST', '/abort_request?model=policy', { abort_all: true })).nodes, ['b', 'a']);
    const [{ id }] = (await succeeds(nodes[0], 'GET', '/workers?model=judge')).workers;
    await rollOut(nodes[0], SHORT, { model: 'policy' }); // several ticks, in which waiting requests would have ended
    assert.equal(await total(nodes, abortedAt), 0);
    await succeeds(nodes[1], 'POST', `/v1/rl/workers/${id}/engine/abort_request`, { abort_all: true });
    assert.deepEqual(new Set(await reasonsOf(judged)), new Set(['abort']));
  });

  test('an abort ends the requests that wait for an engine to start', async (t) => {
    const node = await startNode(t, '--worker-wait-secs', '3600', '--known-model', 'policy');
    const rollout = rollOut(node, SHORT, { model: 'policy' });
    await until('it waits', async () => await sumOf(node, 'gv_requests_awaiting_worker') === 1);
    await succeeds(node, 'POST', '/abort_request?model=policy', { abort_all: true });
    assert.deepEqual(await reasonsOf([rollout]), ['abort']);
  });

  test('an abort names the node that it could not reach, and still reaches the engines', async (t) => {
    const engine = await startEngine(t, ...SLOW);
    const [a] = await startReadyCluster(t, 1, ['--worker-urls', engine.url]);
    const b = await startNode(t, ...inMesh('b', a), '--advertise-url', await listen(t, (_, response) => response.writeHead(404).end()));
    await awaitMembers([a, b]);
    const rollout = rollOut(a, LONG);
    await until('it runs', async () => await inEngines([engine]) === 1);
    const { status, json } = await call(a, 'POST', '/abort_request', { abort_all: true });
    assert.deepEqual([status, json.nodes, json.failed_nodes[0].node], [206, ['a'], 'b']);
    assert.match(json.failed_nodes[0].error, /404/);
    assert.deepEqual(await reasonsOf([rollout]), ['abort']);
  });

  test('prime-rl releases a session at one node, and its engine gets the next session at every node', async (t) => {
    const engine = await startEngine(t, '--count', '3', '--speed', '0', '--kind', 'vllm');
    const nodes = await startReadyCluster(t, 3, ['--policy', 'sticky_least_loaded', '--request-id-headers', 'x-session-id',
      '--worker-startup-timeout-secs', '4200', '--pd-bidirectional-kv', '--decision-headers', '--worker-urls', ...engine.urls]);
    const workerOf = async (node, session) => (await call(node, 'POST', '/v1/completions',
      { model: 'mock-model', prompt: 'a vine', max_tokens: 1 }, { 'x-session-id': session })).headers.get('x-grapevine-worker');
    const [a, b, c] = nodes;
    for (const node of [b, c]) {
      const sessions = ['one', 'two', 'trace 3:agent&/%'].map((name) => `${node.name} ${name}`);
      const workers = [];
      for (const session of sessions) workers.push(await workerOf(node, session));
      assert.equal(new Set(workers).size, 3);
      for (let round = 0; round < 8; round++) { // without the release, each round is a guess among three
        const { status, session_id: id } = await succeeds(a, 'POST', `/finish_session?${new URLSearchParams({ session_id: sessions[2] })}`);
        assert.deepEqual([status, id], ['ok', sessions[2]]);
        sessions[2] += round;
        assert.equal(await workerOf(node, sessions[2]), workers[2]);
      }
    }
    await succeeds(a, 'POST', `/finish_session?session_id=${'x'.repeat(1023)}`);
    for (const query of ['', '?session_id=', `?session_id=${'x'.repeat(1024)}`, '?session_id=%ff']) {
      assert.equal((await call(a, 'POST', `/finish_session${query}`)).json.code, 'invalid_session_id');
    }
  });

  test('every route needs the key that /workers needs', async (t) => {
    const engine = await startEngine(t, '--speed', '0');
    const [node] = await startReadyCluster(t, 1,
      [...KEYS, '--enable-rl', '--api-key', 'client', '--tenant-api-keys', 'acme:key-of-a-tenant', '--worker-urls', engine.url]);
    const [{ id }] = await workersOf(node, OPERATOR_KEY);
    const reads = ['GET /list_workers', 'GET /v1/rl/workers', `GET /v1/rl/workers/${id}`];
    const changes = [`POST /add_worker?url=${engine.url}/x`, `POST /remove_worker?url=${engine.url}`,
      `DELETE /workers/${encodeURIComponent(engine.url)}`, 'POST /finish_session?session_id=a', 'POST /abort_request',
      'POST /grapevine/v1/finish_session', 'POST /grapevine/v1/queues/abort', 'POST /start_profile',
      'POST /update_weights_from_disk', ...['GET', 'POST'].flatMap((method) =>
        [`${method} /v1/rl/engine/flush_cache?selector=engine=sglang`, `${method} /v1/rl/workers/${id}/engine/flush_cache`])];
    for (const route of [...reads, ...changes]) {
      const [method, path] = route.split(' ');
      const statuses = await Promise.all([undefined, 'client', 'key-of-a-tenant', 'reader'].map(async (key) =>
        (await call(node, method, path, method === 'POST' ? {} : undefined, bearer(key))).status));
      assert.deepEqual(statuses, [401, 401, 401, reads.includes(route) ? 200 : 403], route);
    }
  });

  test('/v1/rl has the errors of SMG, and is off without --enable-rl', async (t) => {
    const [engine, doomed] = await Promise.all([1, 2].map(() => startEngine(t, '--speed', '0')));
    const [node] = await startReadyCluster(t, 1,
      ['--enable-rl', '--disable-health-check', '--rl-fanout-concurrency', '1', '--worker-urls', engine.url, doomed.url]);
    const { id } = (await workersOf(node)).find(({ url }) => url === doomed.url);
    const longest = `engine!=${'x'.repeat(4095 - 'engine!='.length)}`;
    for (const [path, status, error] of [
      ['engine/flush_cache', 400, 'selector_required'],
      ['engine/flush_cache?selector=engine', 400, 'invalid_selector'],
      [`engine/flush_cache?selector=${longest}`, 200, undefined],
      [`engine/flush_cache?selector=${longest}x`, 400, 'invalid_selector'],
      ['engine/flush_cache?selector=engine=vllm', 400, 'no_workers_match'],
      ['engine/a//flush_cache?selector=engine=sglang', 400, 'invalid_engine_path'],
      [`workers/${id}/engine/${'x'.repeat(10)}?${'q'.repeat(1011)}`, 404, undefined],
      [`workers/${id}/engine/${'x'.repeat(10)}?${'q'.repeat(1012)}`, 400, 'invalid_engine_path'],
      ['workers/none/engine/flush_cache', 404, 'worker_not_found'],
    ]) {
      const { status: got, json } = await call(node, 'POST', `/v1/rl/${path}`, {});
      assert.deepEqual([got, json.error], [status, error], path.slice(0, 60));
    }
    await stop(doomed, 'SIGKILL');
    const { status, json } = await call(node, 'POST', '/v1/rl/engine/flush_cache?timeout=3&selector=engine=sglang', {});
    assert.deepEqual([status, json.total, json.succeeded, json.failed.map(({ error }) => error)], [207, 2, 1, ['upstream_unreachable']]);
    assert.equal((await call(node, 'GET', `/v1/rl/workers/${id}/engine/model_info`)).status, 502);

    const plain = await startNode(t);
    assert.match((await call(plain, 'GET', '/v1/rl/workers')).json.error.message, /--enable-rl/);
    assert.equal((await call(plain, 'POST', '/update_weights_from_disk', {})).status, 403);
  });
});
