// What operators see of a shared KV store: loaded tokens in each view, its state, and the doctor's check.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine, startNode, startReadyCluster } from './cluster.js';
import { makeFile } from './files.js';
import { listen } from './servers.js';
import { BODIES, dialogOf } from './sessions.js';
import { until, untilAll } from './until.js';
import { awaitWorkers, read, statsOf, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const HIDING = { sglang: ['--hide-cached-tokens'], vllm: ['--kind', 'vllm', '--enable-prompt-token-ids'] };

const startSharing = (t, ...flags) => startEngine(t, '--speed', '0', '--count', '2', '--shared-store-tokens', '1000000', ...flags);
const named = (url, more) => ({ url, labels: { kv_store: 'zone-a' }, ...more });
const fileOf = (workers) => ['--discovery-file', makeFile(JSON.stringify({ workers }))];
const storesAt = async (node) => (await read(node, 'workers')).workers.map((worker) => worker.kv_store);
const awaitStores = (nodes, count, holds = Boolean) =>
  untilAll('the stores', nodes, async (node) => (await storesAt(node)).filter(holds).length === count);

const post = async (url, body, headers) => {
  const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
};

const turnOf = (name, turn, path = CHAT) => {
  const dialog = dialogOf(name, turn, 200);
  return { model: 'mock-model', ...BODIES[path]({ ...dialog, tools: [], system: `${name} `.repeat(2000) }) };
};

const startFleet = async (t, mockFlags, ...flags) => {
  const engine = await startSharing(t, ...mockFlags);
  const nodes = await startReadyCluster(t, 2, [...fileOf(engine.urls.map((url) => named(url))), ...flags]);
  for (const node of nodes) await awaitWorkers(node, 2);
  await awaitStores(nodes, 2);
  // Each engine gets its requests through a node of its own, while the other engine is drained.
  const sendTo = async (number, requests) => {
    const other = engine.urls[1 - number];
    expectRun(await vinectlAt(nodes[number], 'workers', 'drain', other), 0);
    for (const { path = CHAT, body, headers } of requests) await post(nodes[number].url + path, body, headers);
    expectRun(await vinectlAt(nodes[number], 'workers', 'undrain', other), 0);
    for (const node of nodes) await awaitWorkers(node, 2);
  };
  return { engine, nodes, sendTo };
};

const sumsAfter = (node, requests) => until(`${requests} requests are counted`, async () => {
  const [model] = (await read(node, 'overview?prefill_secs=3600')).prefill.models;
  return model?.requests === requests && model;
});
const elsewhereOf = ({ causes }) => causes.elsewhere_load + causes.elsewhere_drain + causes.elsewhere_failure;
const expectNear = (value, due) => assert.ok(due > 0 && Math.abs(value - due) < due / 10, `${value} is not near ${due}`);

for (const [name, flags] of Object.entries({ reported: [], predicted: HIDING.vllm })) {
  test(`explain, cache and the metrics tell loaded tokens from computed ones: ${name}`, async (t) => {
    const { engine, nodes, sendTo } = await startFleet(t, flags);
    const turns = (turn) => [CHAT, '/v1/messages', '/v1/responses'].map((path, i) => ({ path, body: turnOf(`s${i}x`, turn, path) }));
    await sendTo(0, turns(0));
    assert.doesNotMatch((await vinectlAt(nodes[0], 'cache')).out, /LOADED/);
    const file = makeFile(JSON.stringify(turns(1)[0].body));
    assert.match((await vinectlAt(nodes[1], 'explain', file)).out, /CACHED +LOADED +COMPUTED/);
    const { legs } = await (await fetch(`${nodes[1].metrics}/grapevine/v1/explain`, { method: 'POST', body: JSON.stringify(turns(1)[0].body) })).json();
    const [holder, other] = engine.urls.map((url) => legs[0].candidates.find(({ worker }) => worker === url));
    assert.equal(holder.loaded_tokens, 0);
    assert.equal(other.computed_tokens, holder.computed_tokens);

    await sendTo(1, turns(1));
    const stats = await statsOf({ url: engine.urls[1] });
    const sums = await sumsAfter(nodes[0], 6);
    expectNear(3 * other.loaded_tokens, stats.loaded_tokens);
    expectNear(sums.loaded_tokens, stats.loaded_tokens);
    assert.ok(sums.loaded_tokens <= sums.cached_tokens);
    assert.ok(sums.computed_tokens - sums.causes.new < 3 * 16, 'at most a partial block of each prompt is recomputed');
    assert.equal(await sumOf(nodes[1], 'gv_prefill_loaded_tokens_total{model="mock-model"}'), sums.loaded_tokens);
    expectRun(await vinectlAt(nodes[0], 'cache'), 0, new RegExp(`CACHED +LOADED +COMPUTED.*\\n.*% +${sums.loaded_tokens} `));
    expectRun(await vinectlAt(nodes[0], 'workers', '-o', 'wide'), 0, /KV-STORE/, /zone-a \(named\), costs \d+ % \(/);
  });
}

test('the misses of a failed store count as computed, and each node logs its failure and recovery once', async (t) => {
  const { engine, nodes, sendTo } = await startFleet(t, []);
  const move = async (prefix) => {
    for (const turn of [0, 1]) await sendTo(turn, [...'abcd'].map((name) => ({ body: turnOf(prefix + name, turn) })));
  };
  const awaitLog = (states) => untilAll(`the log has ${states}`, nodes, (node) =>
    `${[...node.log.matchAll(/store\.working.* on=(\w+)/g)].map(([, on]) => on)}` === states);
  await post(`${engine.url}/_mock/store`, { failed: true });
  await move('no');
  const sums = await sumsAfter(nodes[0], 8);
  assert.equal(sums.loaded_tokens, 0);
  expectNear(elsewhereOf(sums), (await statsOf(engine)).prompt_tokens);
  await awaitStores(nodes, 2, (store) => store.measured && !store.works);
  await awaitLog('false');
  await post(`${engine.url}/_mock/store`, {});
  await move('ok');
  await awaitLog('false,true');
});

test('a tenant loads only its own prompts, and nodes expect no more', async (t) => {
  const { engine, nodes, sendTo } = await startFleet(t, HIDING.vllm, '--trust-tenant-header', '--tenant-header-name', 'x-tenant');
  const from = (tenant) => [{ body: turnOf('one', 0), headers: { 'x-tenant': tenant } }];
  const loaded = async (requests) => [await sumsAfter(nodes[0], requests), await statsOf({ url: engine.urls[1] })].map((sums) => sums.loaded_tokens);
  await sendTo(0, from('a'));
  await sendTo(1, from('b'));
  assert.deepEqual(await loaded(2), [0, 0]);
  await sendTo(1, from('a'));
  expectNear(...await loaded(3));
});

test('vinectl names a store, and "off" excludes a worker from a presumed one', async (t) => {
  const { urls } = await startSharing(t, '--count', '3');
  const node = await startNode(t);
  for (const [i, words] of [['label=kv_store=off'], ['label=kv_store=x'], []].entries()) expectRun(await vinectlAt(node, 'workers', 'add', urls[i], ...words), 0);
  await awaitStores([node], 2);
  assert.deepEqual((await storesAt(node)).map((store) => store && `${store.kind} ${store.name} ${store.works} ${store.measured}`).sort(),
    ['named x true false', null, 'presumed null false false']);
});

const startExamined = async (t, workers, ...flags) => {
  const node = await startNode(t, '--kv-events', 'off', '--stream-continuation', 'off', ...fileOf(workers), ...flags);
  await awaitWorkers(node, workers.length);
  await awaitStores([node], workers.filter((worker) => worker.worker_type !== 'decode').length);
  return node;
};
const doctor = async (node, ...words) => (await vinectlAt(node, 'doctor', '-o', 'json', ...words)).json;
const ofStores = (findings) => findings.filter(({ check }) => check.startsWith('store'));

for (const [name, flags] of Object.entries({ 'responses': [], "SGLang's counters": HIDING.sglang, "vLLM's counters": HIDING.vllm })) {
  test(`doctor sees by ${name} whether a store is shared`, async (t) => {
    const engine = await startSharing(t, ...flags);
    const node = await startExamined(t, engine.urls.map((url) => named(url)), '--trust-tenant-header');
    const { engines: [{ checks, store }], findings } = await doctor(node, engine.url);
    assert.deepEqual([checks.store, checks.store_isolation, ofStores(findings)], [true, true, []]);
    assert.deepEqual([store.source, store.loaded_tokens], [engine.urls[1], (await statsOf(engine)).loaded_tokens]);
    await post(`${engine.url}/_mock/store`, { failed: true });
    expectRun(await vinectlAt(node, 'doctor', engine.url), 1, / STORE /, /recomputed (\d+) of \1 tokens/, /--hicache-storage-backend/, /loaded 0 tokens/);
  });
}

test('doctor does not take a store that SGLang writes late for one that is not shared', async (t) => {
  await Promise.all([['write_through_selective', true], ['write_back', undefined]].map(async ([policy, result]) => {
    const { urls } = await startSharing(t, '--hicache-write-policy', policy);
    const { engines, findings, notes } = await doctor(await startExamined(t, urls.map((url) => named(url))));
    assert.deepEqual([engines.map(({ checks }) => checks.store), findings], [[result, result], []]);
    assert.equal(JSON.stringify(notes).includes(policy), !result);
  }));
});

test('doctor finds two stores under one name, and accepts them without a name', async (t) => {
  const urls = [await startSharing(t), await startSharing(t)].flatMap((engine) => engine.urls);
  const reports = await Promise.all([named, (url) => ({ url })].map(async (workerOf) => doctor(await startExamined(t, urls.map((url) => workerOf(url))))));
  assert.deepEqual(reports.map(({ findings }) => ofStores(findings).length), [1, 0]);
  reports.forEach(({ engines }) => assert.ok(engines.some(({ checks }) => checks.store === false)));
});

test('doctor tests the store of prefill workers', async (t) => {
  const prefill = await startSharing(t, '--role', 'prefill', '--bootstrap-port', '0');
  const decode = await startEngine(t, '--speed', '0', '--role', 'decode');
  const node = await startExamined(t, [...prefill.urls.map((url) => named(url, { worker_type: 'prefill' })), { url: decode.url, worker_type: 'decode' }]);
  assert.deepEqual((await doctor(node)).engines.map(({ pool, checks }) => `${pool} ${checks.store}`).sort(), ['decode undefined', 'prefill true', 'prefill true']);
});

test('doctor does not blame an engine for the errors of its source', async (t) => {
  const { urls } = await startSharing(t);
  const node = await startExamined(t, urls.map((url) => named(url)));
  await post(`${urls[1]}/_mock/fault`, { kind: 'error', status: 500, count: 0 });
  const { findings, untried } = await doctor(node, urls[0]);
  assert.deepEqual(findings, []);
  assert.ok(JSON.stringify(untried).includes(urls[1]));
});

test('doctor reports a store that ignores the salt', async (t) => {
  const { urls } = await startSharing(t);
  const proxies = await Promise.all(urls.map((url) => listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString().replace('cache_salt', 'user') || undefined;
    const passed = await fetch(url + request.url, { method: request.method, body }).catch(() => new Response('', { status: 502 }));
    response.writeHead(passed.status, { 'content-type': 'application/json' }).end(await passed.text());
  })));
  const { findings } = await doctor(await startExamined(t, proxies.map((url) => ({ url })), '--trust-tenant-header'));
  assert.deepEqual(findings.map(({ check }) => check), ['store_isolation']);
});
