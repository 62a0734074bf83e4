// An engine that is full, scaling, paused, asleep or updating has not failed: requests wait in the nodes. The calls of
// operators mean to the nodes what they mean to the engines.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { describe, test } from 'node:test';
import { inMesh, needsRelease, releaseOf, startCluster, startEngine, startNode } from './cluster.js';
import { STREAM_PATHS, chat, send } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { until, untilAll } from './until.js';
import { OPERATOR_KEY, awaitMembers, awaitWorkers, bearer, read, statsOf, sumOf, workersOf } from './views.js';

const ENGINE_KEY = 'key-of-the-engines';
const KEYS = ['--control-plane-api-keys', `1:ann:admin:${OPERATOR_KEY}`, '--worker-admin-api-key', ENGINE_KEY];
const VLLM = ['--kind', 'vllm', '--dev-mode'];
const SGLANG = ['--kind', 'sglang', '--admin-api-key', ENGINE_KEY];
const OPENED = ['--open-engine-paths', '/pause', '/resume', '/weight_info', '/pause_generation', '/continue_generation',
  '/update_weights_from_disk', '/release_memory_occupation', '/resume_memory_occupation'];
const CHAT = '/v1/chat/completions';
const LIMIT = 8;

const start = async (t, count, engines, ...flags) => {
  const urls = engines.flatMap((engine) => engine.urls ?? engine.url);
  const nodes = await startCluster(t, count, [...KEYS, ...OPENED, ...flags, '--worker-urls', ...urls]);
  await Promise.all(nodes.map((node) => awaitWorkers(Object.assign(node, { key: OPERATOR_KEY }), urls.length)));
  return nodes;
};
const call = async (target, path, body, key = OPERATOR_KEY) => {
  const response = await fetch(target.url + path, { method: body ? 'POST' : 'GET', headers: bearer(key), body: body && JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
};
const total = async (items, count) => (await Promise.all(items.map(count))).reduce((sum, one) => sum + one, 0);
const waiting = (nodes) => total(nodes, async (node) =>
  (await read(node, 'queues', OPERATOR_KEY)).waiting_here + await sumOf(node, 'gv_requests_awaiting_worker'));
const inEngines = (engines) => total(engines, async (engine) => (await statsOf(engine)).in_flight);
const cachedAt = async (node) => total((await read(node, 'trees', OPERATOR_KEY)).trees, ({ entries }) => entries);
const awaitReason = (nodes, pattern) => untilAll(`all nodes say ${pattern}`, nodes,
  async (node) => (await workersOf(node)).every(({ reason }) => pattern.test(reason)));
const setSpeed = (engines, percent) => Promise.all(engines.map((engine) => call(engine, '/_mock/speed', { percent })));

// Requests in all APIs, with and without streams, spread over the nodes. `endedCount` counts those that have ended.
const burst = (nodes, count) => {
  const sent = { endedCount: 0 };
  sent.all = Promise.all(Array.from({ length: count }, async (_, i) => {
    const response = await send(nodes[i % nodes.length], STREAM_PATHS[i % 4], { stream: i % 8 < 4 });
    const text = await response.text();
    sent.endedCount += 1;
    return response.status === 200 && !/"error":\s*[{"]/.test(text) ? 'whole' : `${response.status} ${text}`;
  }));
  return sent;
};
const awaitWaiting = async (nodes, sent, count) => {
  await until(`${count} requests wait`, async () => sent.endedCount > 0 || await waiting(nodes) === count);
  assert.equal(sent.endedCount, 0);
};
const expectWhole = async (nodes, sent) => {
  assert.deepEqual(new Set(await sent.all), new Set(['whole']));
  for (const node of nodes) assert.doesNotMatch(node.log, /worker\.breaker|exchange\.leg_failed|panic\.begun/);
};

describe('an engine that is full', { timeout: 300_000 }, () => {
  for (const [kind, nodeCount] of [['vllm', 1], ['vllm', 3], ['sglang', 1]]) {
    test(`${kind} at ${nodeCount} nodes: a burst waits, and the next one keeps to the limit`, async (t) => {
      const engines = await Promise.all([1, 2].map(() => startEngine(t, '--kind', kind, '--max-running', '4', '--max-queued', '4')));
      const nodes = await start(t, nodeCount, engines, '--worker-freeze-timeout-secs', '0');
      const refusals = () => total(nodes, (node) => sumOf(node, 'gv_worker_deferrals_total'));
      await setSpeed(engines, 0);
      const first = burst(nodes, 48);
      await until('all wait somewhere', async () => first.endedCount > 0 || await waiting(nodes) + await inEngines(engines) === 48);
      assert.equal(first.endedCount, 0);
      await awaitReason(nodes, /accepts \d+ requests/);
      assert.equal((await read(nodes[0], 'queues', OPERATOR_KEY)).queues[0].reason, 'slots');
      await setSpeed(engines, 100);
      await expectWhole(nodes, first);
      if (kind !== 'vllm' || nodeCount > 1) return; // Nodes race for the last place, and SGLang limits only those that wait.

      // A node tries a higher limit now and then, which is refused once at each engine.
      const [before, began] = [await refusals(), performance.now()];
      await expectWhole(nodes, burst(nodes, 48));
      assert.ok(await refusals() - before <= engines.length * Math.ceil((performance.now() - began) / 2000));
    });
  }

  for (const full of ['prefill', 'decode']) {
    test(`as the ${full} worker of a pair makes a burst wait`, async (t) => {
      const engines = Object.fromEntries(await Promise.all(['prefill', 'decode'].map(async (role) => [role,
        await startEngine(t, '--kind', 'vllm', '--role', role, ...(role === full ? ['--max-running', '2', '--max-queued', '2'] : []))])));
      const node = await startNode(t, ...KEYS, '--worker-freeze-timeout-secs', '0', '--prefill', engines.prefill.url,
        '--decode', engines.decode.url);
      await awaitWorkers(Object.assign(node, { key: OPERATOR_KEY }), 2);
      await setSpeed([engines[full]], 0);
      const sent = burst([node], 16);
      await awaitWaiting([node], sent, 12);
      await setSpeed([engines[full]], 100);
      await expectWhole([node], sent);
    });
  }

  test('other nodes adopt the limit that one has found', async (t) => {
    const engine = await startEngine(t, ...VLLM, '--max-running', `${LIMIT - 1}`, '--max-queued', '1');
    const nodes = await start(t, 2, [engine], '--worker-freeze-timeout-secs', '0');
    await setSpeed([engine], 0);
    const sent = burst([nodes[0]], 2 * LIMIT);
    await awaitWaiting(nodes, sent, LIMIT);
    await awaitReason([nodes[1]], new RegExp(`accepts ${LIMIT} requests`));
    await setSpeed([engine], 100);
    await expectWhole(nodes, sent);
  });

  test('of the requests of other clients is awaited for --queue-timeout-secs', async (t) => {
    const engine = await startEngine(t, ...VLLM, '--max-running', '1', '--max-queued', '1');
    const [[patient], [hasty]] = await Promise.all(['600', '1'].map((secs) => start(t, 1, [engine], '--queue-timeout-secs', secs,
      '--worker-freeze-timeout-secs', '0')));
    await setSpeed([engine], 0);
    const foreign = Promise.all([chat(engine), chat(engine)]);
    await until('it is full', async () => await inEngines([engine]) === 2);
    const sent = burst([patient], 4);
    const refused = await chat(hasty);
    assert.deepEqual([refused.status, /currently busy/.test(refused.text)], [503, true]);
    await awaitWaiting([patient], sent, 4);
    await setSpeed([engine], 100);
    await Promise.all([foreign, expectWhole([patient], sent)]);
  });
});

describe('an engine that will be back', { timeout: 300_000 }, () => {
  const states = {
    'vLLM scales': [VLLM, /^scaling/, (engine) => call(engine, '/_mock/scaling', { scaling: true }),
      (engine) => call(engine, '/_mock/scaling', { scaling: false })],
    'vLLM is paused directly': [VLLM, /paused/, (engine) => call(engine, '/pause', {}), (engine) => call(engine, '/resume', {})],
  };
  for (const [name, [flags, reason, halt, resume]] of Object.entries(states)) {
    for (const more of [[], ['--enable-rl']]) {
      test(`${name}, and all requests wait ${more}`, async (t) => {
        const engine = await startEngine(t, ...flags);
        const nodes = await start(t, 2, [engine], ...more);
        await halt(engine);
        const sent = burst(nodes, 50);
        await awaitWaiting(nodes, sent, 50);
        await awaitReason(nodes, reason);
        await resume(engine);
        await expectWhole(nodes, sent);
      });
    }
  }

  for (const isDirect of [false, true]) {
    test(`SGLang is paused through one node, and resumed ${isDirect ? 'directly' : 'through another'}`, async (t) => {
      const engine = await startEngine(t, ...SGLANG);
      const nodes = await start(t, 3, [engine]);
      await call(nodes[0], '/pause_generation', {});
      await awaitReason(nodes, /^paused/);
      const sent = burst(nodes, 24);
      await awaitWaiting(nodes, sent, 24);
      assert.equal(await inEngines([engine]), 0);
      await (isDirect ? call(engine, '/continue_generation', {}, ENGINE_KEY) : call(nodes[1], '/continue_generation', {}));
      await expectWhole(nodes, sent);
    });
  }

  test('SGLang is asked to compute nothing until all its memory is back, and requests wait for an update', async (t) => {
    const engine = { asked: [], isUpdating: false };
    engine.url = await listen(t, async (request, response) => {
      await request.toArray();
      engine.asked.push(request.url);
      if (request.method === 'GET') return answerProbe(request, response, { id: 'mock-model', owned_by: 'sglang' });
      if (request.url.startsWith('/update')) engine.isUpdating = true;
      await until('the update ends', () => !engine.isUpdating);
      return sendJson(response, 200, {});
    });
    const nodes = await start(t, 2, [engine]);
    await call(nodes[0], '/release_memory_occupation', {});
    await awaitReason(nodes, /^asleep/);
    const sent = burst(nodes, 8);
    await awaitWaiting(nodes, sent, 8);
    engine.asked = [];
    await call(nodes[1], '/resume_memory_occupation', { tags: ['weights'] });
    await until('both nodes have looked twice', () => engine.asked.filter((path) => path === '/v1/models').length >= 4);
    assert.deepEqual(engine.asked.filter((path) => /health|completions|messages|responses/.test(path)), []);
    await call(nodes[0], '/resume_memory_occupation', { tags: ['kv_cache'] });
    await expectWhole(nodes, sent);

    const update = call(nodes[0], '/update_weights_from_disk', { model_path: '/steps/1' });
    await awaitReason(nodes, /^updating/);
    const later = burst(nodes, 8);
    await awaitWaiting(nodes, later, 8);
    engine.isUpdating = false;
    await Promise.all([update, expectWhole(nodes, later)]);
  });
});

describe('calls to engines', { timeout: 300_000 }, () => {
  const rollOut = async (node, path, members, headers) => (await send(node, path, { max_tokens: 50, ...members }, { headers })).text();
  const isAborted = (text) => text.includes('"finish_reason":"abort"');

  test('an abort by id ends the requests that it names at all nodes, and no others', async (t) => {
    const engines = await Promise.all([1, 2].map(() => startEngine(t, ...VLLM)));
    const nodes = await start(t, 2, engines, '--worker-freeze-timeout-secs', '0', '--api-key', 'trainer', '--tenant-api-keys', 'a:key-a');
    await setSpeed(engines, 0);
    const trainer = bearer('trainer');
    const named = [
      rollOut(nodes[0], CHAT, { request_id: 'step-1' }, trainer),
      rollOut(nodes[1], CHAT, { request_id: 'step-2', stream: true }, trainer),
      rollOut(nodes[1], CHAT, {}, { ...trainer, 'x-request-id': 'step-3' }),
      rollOut(nodes[0], '/v1/completions', { request_id: 'step-4' }, trainer),
    ];
    const others = [
      rollOut(nodes[0], CHAT, { request_id: 'step-10' }, trainer),
      rollOut(nodes[1], CHAT, { request_id: 'step-1' }, { ...bearer('key-a'), 'x-request-id': 'step-1' }),
    ];
    await until('the engines have all', async () => await inEngines(engines) === 6);
    const byTenant = await send(nodes[0], '/abort_requests', { request_ids: ['chatcmpl-step-10'] }, { headers: bearer('key-a') });
    assert.equal(byTenant.status, 401);
    await call(nodes[0], '/abort_requests', { request_ids: ['chatcmpl-step-1', 'step-2', 'chatcmpl-step-3', 'cmpl-step-4-0'] });
    await until('four have ended', async () => await total(engines, async (engine) => (await statsOf(engine)).aborts) >= 6, 20);
    await setSpeed(engines, 100);
    assert.deepEqual((await Promise.all([...named, ...others])).map(isAborted), [true, true, true, true, false, false]);
  });

  test('an abort by id ends a request that waits in another node', async (t) => {
    const engine = await startEngine(t, ...VLLM);
    const nodes = await start(t, 2, [engine]);
    await call(nodes[0], '/pause', {});
    const [named, other] = ['step-1', 'step-2'].map((id) => rollOut(nodes[1], CHAT, { request_id: id }));
    await until('both wait', async () => await waiting(nodes) === 2);
    await call(nodes[0], '/abort_requests', { request_ids: ['chatcmpl-step-1'] });
    await until('one waits', async () => await waiting(nodes) === 1, 20);
    await call(nodes[0], '/resume', {});
    assert.deepEqual((await Promise.all([named, other])).map(isAborted), [true, false]);
  });

  test('a node of 0.7.0 does not take an abort by id for one of all requests', needsRelease('0.7.0'), async (t) => {
    const engine = await startEngine(t, ...VLLM);
    const [node] = await start(t, 1, [engine]);
    const old = await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', node), ...KEYS);
    old.key = OPERATOR_KEY;
    await Promise.all([awaitMembers([node, old]), awaitWorkers(old, 1)]);
    await call(node, '/pause', {});
    await awaitReason([old], /paused/);
    const other = rollOut(old, CHAT, { request_id: 'step-2' });
    await until('it waits', async () => await waiting([old]) === 1);
    const response = await send(node, '/abort_requests', { request_ids: ['chatcmpl-step-1'] }, { headers: bearer(OPERATOR_KEY) });
    assert.equal(response.status, 206);
    assert.match(JSON.stringify((await response.json()).failed_nodes), /old.*400/);
    await call(node, '/resume', {});
    assert.match(await other, /"finish_reason":"(length|stop)"/);
  });

  const calls = [
    [SGLANG, [['/update_weights_from_disk', { model_path: '/1', flush_cache: false }]], ['/update_weights_from_disk', { model_path: '/2' }]],
    [VLLM, [['/weight_info'], ['/pause?clear_cache=false', {}, /paused/], ['/resume', {}]], ['/pause', {}]],
  ];
  for (const [flags, keeping, emptying] of calls) {
    test(`nodes forget the prefixes of ${flags[1]} only if a call empties its cache`, async (t) => {
      const nodes = await start(t, 2, [await startEngine(t, ...flags)]);
      await chat(nodes[0], { content: randomUUID().repeat(100) });
      await untilAll('all know the prompt', nodes, async (node) => await cachedAt(node) > 0);
      for (const [path, body, reason = /^$/] of keeping) {
        await call(nodes[0], path, body);
        await awaitReason(nodes, reason);
        for (const node of nodes) assert.ok(await cachedAt(node) > 0, path);
      }
      await call(nodes[0], ...emptying);
      await untilAll('all have forgotten it', nodes, async (node) => await cachedAt(node) === 0);
    });
  }
});
