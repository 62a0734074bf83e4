// An engine with data-parallel ranks is one worker in every view, and its ranks appear as detail.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { PATIENT_OVERVIEW, startEngine, startMember, startNode, startReadyCluster, startReadyNode } from './cluster.js';
import { jsonLinesOf, makeFile, makeFolder } from './files.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { addWorker, send } from './requests.js';
import { listen, sendJson } from './servers.js';
import { prose } from './sessions.js';
import { readUntil, until, untilAll } from './until.js';
import { awaitGossip, awaitKnownModel, metricsOf, overviewOf, overviewWhen, read, statsOf, sumOf, workersOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const RANKS = [0, 1, 2, 3];
const VLLM = ['--kind', 'vllm', '--enable-prompt-tokens-details', '--enable-prompt-token-ids'];
const NO_EVENTS = ['--kv-events', 'off'];
const RANK_URL = /:\d+@\d/;

const mock = (t, ...flags) => startEngine(t, '--dp-size', '4', '--speed', '0', '--exact-tokens', '--capacity-tokens', '64000', ...flags);
const control = (engine, path, body) => fetch(`${engine.url}/_mock/${path}`, { method: 'POST', body: JSON.stringify(body) });

const workerOf = async (node) => (await read(node, 'workers')).workers[0];
const workerWhen = (node, condition) => readUntil(() => workerOf(node), condition);
const awaitRouting = (node, routing = 'on') => readUntil(() => read(node, 'workers'), ({ workers }) =>
  workers.every((worker) => worker.is_healthy && worker.data_parallel?.routing === routing && 'working_set_blocks' in worker
    && worker.data_parallel.ranks.every((rank) => 'working_set_blocks' in rank)));
const nodeFor = async (t, engine, ...flags) => {
  const node = await startReadyNode(t, '--decision-headers', '--worker-urls', engine.url, ...flags);
  await awaitRouting(node);
  return node;
};

const sumOver = (items, name) => items.reduce((sum, item) => sum + item[name], 0);
const atRank = (rank) => (rank === undefined ? {} : { 'x-data-parallel-rank': `${rank}` });
const dialog = (seed, turns) => Array.from({ length: 2 * turns - 1 }, (_, i) =>
  ({ role: i % 2 ? 'assistant' : 'user', content: prose(`${seed} ${i}`, i % 2 ? 10 : 4000) }));

// Sends a turn of the session `seed`, and returns the headers of its response.
const turn = async (node, seed, turns, rank) => {
  const response = await send(node, CHAT, { messages: dialog(seed, turns) }, { headers: atRank(rank) });
  assert.equal(response.status, 200, await response.text());
  return response.headers;
};

const doctor = async (node) => {
  const run = await vinectlAt(node, 'doctor', '-o', 'json');
  const of = (list) => run.json[list].filter(({ check }) => check !== 'options');
  return { ...run, findings: of('findings'), notes: of('notes') };
};
const alarmsOf = (overview, kind) => overview.alarms.filter((alarm) => alarm.kind === kind);
const awaitAlarm = async (node, kind) => alarmsOf(await overviewWhen(node, (overview) => alarmsOf(overview, kind).length > 0), kind)[0];

// The paths of all members of a JSON value, without the indexes of arrays.
const pathsOf = (json, path = '') => (json === null || typeof json !== 'object' ? [path]
  : Object.entries(json).flatMap(([name, value]) => pathsOf(value, `${path}.${Array.isArray(json) ? '' : name}`)));
const distinct = (items) => [...new Set(items)].sort();

// The sessions name their ranks, so the engine computes and caches the same whatever `routing` is.
const serveSessions = async (t, kind, routing) => {
  const engine = await mock(t, ...kind, '--kv-events', '0');
  const node = await startReadyNode(t, ...PATIENT_OVERVIEW, '--decision-headers', '--rank-routing', routing,
    '--load-monitor-interval', '0.2', '--worker-urls', engine.url);
  await awaitRouting(node, routing);
  const headers = [];
  for (const turns of [1, 2, 3]) for (const rank of RANKS) headers.push(...await turn(node, rank, turns, rank));
  await awaitKnownModel(node, 'mock-model');
  return { engine, node, headers };
};

// What programs can read of a node, without what is new for ranks. Nothing may name a rank as a worker.
const shapeOf = async ({ engine, node, headers }) => {
  const views = { smg: await workersOf(node), loads: await (await fetch(`${node.url}/get_loads`)).json() };
  for (const path of ['workers', 'trees', 'queues', 'sessions', 'models']) views[path] = await read(node, path);
  const [overview, metrics] = [await overviewOf(node), await metricsOf(node)];
  assert.doesNotMatch(JSON.stringify([views, overview, await read(node, 'status'), metrics, headers]), RANK_URL);
  const [tree] = views.trees.trees;
  for (const list of [views.smg, views.workers.workers, tree.workers]) assert.deepEqual(list.map(({ url, worker }) => url ?? worker), [engine.url]);
  const [worker] = views.workers.workers;
  delete worker.data_parallel;
  delete overview.groups[0].workers[0].ranks;
  const anonymous = (texts) => distinct(texts.map((text) => text.replace(engine.url, 'URL')));
  return {
    paths: anonymous(pathsOf({ ...views, overview: overview.groups })),
    series: anonymous(metrics.match(/^gv_.*[{,](worker|model|key)=".*}/gm)),
    headers: distinct(headers.map(([name]) => name).filter((name) => name !== 'x-grapevine-dp-rank')),
    figures: [worker.blocks, worker.capacity_tokens, tree.workers[0].blocks, worker.estimates.batch_limit,
      await sumOf(node, 'gv_worker_requests_total'), await sumOf(node, 'gv_model_engines_ready')],
  };
};

describe('an engine with ranks is one worker', { concurrency: 4 }, () => {
  for (const kind of [VLLM, ['--kind', 'sglang']]) {
    test(`with the fields, series and headers of --rank-routing off: ${kind[1]}`, async (t) => {
      const setups = await Promise.all(['on', 'off'].map((routing) => serveSessions(t, kind, routing)));
      // Some fields and series appear only with a node's next sample of its estimates.
      const [ranked] = await readUntil(() => Promise.all(setups.map(shapeOf)), ([a, b]) => isDeepStrictEqual(a, b)
        && ['.overview..kv_usage', '.workers.workers..kv_events.age_ms'].every((path) => a.paths.includes(path)));
      assert.ok(ranked.figures.every(Boolean) && ranked.series.length > 20, JSON.stringify(ranked));
      const [{ node }] = setups;
      for (const words of ['status', 'workers', 'workers -o wide', 'cache', 'top', 'tree', 'sessions', 'diff', 'events']) {
        const run = await vinectlAt(node, ...words.split(' '));
        expectRun(run, 0);
        assert.doesNotMatch(run.out, RANK_URL);
      }
      assert.doesNotMatch(node.log, RANK_URL);
    });
  }

  test('whose figures are the sums of its ranks, on every node', async (t) => {
    const engine = await mock(t, ...VLLM, '--kv-events', '0');
    const nodes = await startReadyCluster(t, 2, ['--worker-urls', engine.url, '--load-monitor-interval', '0.2', '--worker-freeze-timeout-secs', '0']);
    await Promise.all(nodes.map((node) => awaitRouting(node)));
    await turn(nodes[0], 'a', 1, 1);
    await turn(nodes[1], 'b', 2, 2);
    await control(engine, 'hold', { rank: 3, full: true });
    const held = [turn(nodes[0], 'c', 1, 3), turn(nodes[1], 'd', 1, 3)];
    for (const node of nodes) {
      const worker = await workerWhen(node, ({ in_flight: count, engine: report, kv_events_state: events, data_parallel: { ranks } }) =>
        count === 2 && report?.waiting >= 2 && events === 'decisive' && ranks[3].engine?.waiting >= 2
        && `${ranks.map((rank) => rank.in_flight)}` === '0,0,0,2' && ranks.slice(1).every(({ blocks }) => blocks > 0));
      const { ranks } = worker.data_parallel;
      assert.deepEqual(ranks.map((rank) => rank.dp_rank), RANKS);
      assert.equal(ranks[0].blocks, 0);
      for (const name of ['blocks', 'capacity_tokens', 'kv_bytes']) assert.equal(worker[name], sumOver(ranks, name), name);
      await workerWhen(node, (now) => now.working_set_blocks > 0 && ['working_set_blocks', 'capacity_blocks']
        .every((name) => now[name] === sumOver(now.data_parallel.ranks, name)));
      assert.deepEqual((await read(node, 'trees')).trees[0].workers, [{ worker: engine.url, blocks: worker.blocks }]);
      await until('the gauge counts each request once', async () => await sumOf(node, `gv_worker_requests_active{worker="${engine.url}",scope="cluster"}`) === 2);
    }
    await readUntil(() => Promise.all(nodes.map(workerOf)), (all) => all.some(({ kv_events: events, data_parallel: { ranks } }) =>
      ranks[1].kv_events?.device_tokens > 0 && ranks[2].kv_events?.device_tokens > 0
      && events.device_tokens === sumOver(ranks.flatMap((rank) => rank.kv_events ?? []), 'device_tokens')));
    const wide = await vinectlAt(nodes[0], 'workers', '-o', 'wide');
    expectRun(wide, 0, /WORKER +RANK +STATE +IN-FLIGHT/, new RegExp(`${engine.url} +3 +ready +2 `), /1 of 1 workers ready/);
    assert.doesNotMatch((await vinectlAt(nodes[0], 'workers')).out, /RANK/);
    await control(engine, 'hold', { rank: 3 });
    await Promise.all(held);
  });

  test('which also holds the prompts of an API in which it ignores the choice', async (t) => {
    const engine = await mock(t, ...VLLM);
    await control(engine, 'ranks', { ignored: 'responses' });
    const node = await nodeFor(t, engine, ...NO_EVENTS);
    await workerWhen(node, (worker) => `${worker.data_parallel.ignored_apis}` === 'responses');
    await turn(node, 'a', 1);
    const response = await send(node, '/v1/responses', { input: prose('b', 8000) });
    assert.equal(response.headers.get('x-grapevine-dp-rank'), null, await response.text());
    const { blocks, data_parallel: { ranks } } = await workerOf(node);
    const sent = Number(response.headers.get('x-grapevine-match').split('/')[1]);
    assert.ok(sent > 0 && blocks >= sumOver(ranks, 'blocks') + sent, `${blocks} blocks after ${sent}`);
    expectRun(await vinectlAt(node, 'workers', '-o', 'wide'), 0, /ignores the choice of a rank in responses/);
    const { code, notes } = await doctor(node);
    assert.deepEqual([code, notes.map(({ check, where }) => [check, where[0].detail])], [0, [['ranks', 'responses']]]);
  });

  test('whose cache is off as soon as that of the ranks in use is', async (t) => {
    const node = await nodeFor(t, await mock(t, ...VLLM, '--capacity-tokens', '0', '--kv-tokens', '500000'), '--admission', 'off');
    await until('the node has measured the engine', async () => {
      for (let i = 0; i < 20; i++) await turn(node, i, 1, 1);
      return !(await workerOf(node)).prefix_caching;
    });
    await node.logged(/worker\.caching/);
    assert.doesNotMatch(node.log, RANK_URL);
  });

  test('in the saved state, which brings back the prefixes and sizes of ranks unless the engine has restarted', async (t) => {
    const flags = [...VLLM, '--port', `${await freePort()}`, '--capacity-tokens', '200000', '--told-tokens', '3200'];
    const engine = await mock(t, ...flags);
    const state = makeFolder();
    const start = async (added) => {
      const node = await startNode(t, '--decision-headers', '--state-dir', state, '--admission', 'off');
      if (added) await addWorker(node, added);
      await until('the worker is listed', () => workerOf(node));
      await awaitRouting(node);
      return node;
    };
    const first = await start(engine);
    await until('rank 2 holds so much more than it says that the log must show it', async () => {
      for (let i = 0; i < 20; i++) await turn(first, i, 1, 2);
      return (await workerOf(first)).trust > 1.3;
    });
    await first.logged(new RegExp(`worker\\.trust.*${engine.url}`));
    await turn(first, 'kept', 1, 3);
    assert.equal(await stop(first), 0);
    assert.deepEqual(readFileSync(`${state}/workers.json`, 'utf8').match(/http:[^"]*/g), [engine.url]);

    const second = await start();
    await workerWhen(second, ({ data_parallel: { ranks } }) => ranks[2].trust > 1 && ranks[2].blocks > 0);
    const headers = await turn(second, 'kept', 2);
    assert.equal(headers.get('x-grapevine-dp-rank'), '3');
    assert.doesNotMatch(headers.get('x-grapevine-match'), /^0\//);
    await stop(second, 'SIGKILL');

    await stop(engine, 'SIGKILL');
    await mock(t, ...flags);
    const third = await start();
    await workerWhen(third, ({ blocks, data_parallel: { ranks } }) => blocks === 0 && ranks.every(({ trust }) => trust === 1));
    await third.logged(/routing\.outdated/);
    assert.equal(third.log.match(/routing\.outdated/g).length, 1);
    assert.doesNotMatch(third.log, RANK_URL);
  });
});

describe('the rank of a request', { concurrency: 4 }, () => {
  test('is in the headers, the access log and the spans of both legs', async (t) => {
    const traced = [];
    const collector = await listen(t, async (request, response) => {
      for (const { attributes = [] } of JSON.parse(Buffer.concat(await request.toArray())).resourceSpans[0].scopeSpans[0].spans) {
        const value = (name) => attributes.find(({ key }) => key === name)?.value;
        if (value('grapevine.worker')) traced.push(`${value('grapevine.worker').stringValue} ${value('grapevine.dp_rank')?.intValue}`);
      }
      sendJson(response, 200, {});
    });
    const [prefill, decode] = await Promise.all(['prefill', 'decode'].map((role) => mock(t, ...VLLM, '--role', role, '--bootstrap-port', '0')));
    const log = `${makeFolder()}/access.log`;
    const node = await startReadyNode(t, '--decision-headers', '--prefill', prefill.url, '--decode', decode.url, '--log-json', '--access-log', log,
      '--enable-trace', '--otel-sampling-ratio', '1', '--otlp-traces-endpoint', collector);
    await awaitRouting(node);
    const headers = await turn(node, 'a', 1);
    const served = await Promise.all([prefill, decode].map(async (engine) => (await statsOf(engine)).rank_requests.indexOf(1)));
    assert.deepEqual([headers.get('x-grapevine-prefill-dp-rank'), headers.get('x-grapevine-dp-rank')], served.map(String));
    const [line] = await readUntil(() => jsonLinesOf(log, CHAT), (lines) => lines.length > 0);
    assert.deepEqual([line.prefill, line.worker, line.prefill_dp_rank, line.dp_rank], [prefill.url, decode.url, ...served]);
    await until('both spans have come', () => traced.length === 2);
    assert.deepEqual(traced.sort(), [`${prefill.url} ${served[0]}`, `${decode.url} ${served[1]}`].sort());
  });

  test('is explained, also if the client names it', async (t) => {
    const engine = await mock(t, ...VLLM);
    // Without a salt, the tenant below finds the same cache as the first request.
    const nodes = await startReadyCluster(t, 2, ['--worker-urls', engine.url, '--tenant-cache-salt=false']);
    await Promise.all(nodes.map((node) => awaitRouting(node)));
    await turn(nodes[0], 'a', 1, 2);
    await awaitGossip(nodes);
    await untilAll('no request is in flight', nodes, async (node) => (await workerOf(node)).data_parallel.ranks[2].in_flight === 0);
    const fileOf = (more) => makeFile(JSON.stringify({ model: 'mock-model', messages: dialog('a', 2), ...more }));
    const explain = async (more, ...words) => {
      const { json } = await vinectlAt(nodes[0], 'explain', '-o', 'json', ...words, fileOf(more));
      assert.deepEqual([json.agree, json.worker], [true, engine.url]);
      const [leg] = json.nodes[0].legs;
      assert.deepEqual(distinct([leg, ...leg.candidates].map(({ worker }) => worker)), [engine.url]);
      return [leg.dp_rank, leg.candidates.map((candidate) => [candidate.dp_rank, candidate.depth > 0])];
    };
    assert.deepEqual(await explain(), [2, RANKS.map((rank) => [rank, rank === 2])]);
    assert.deepEqual(await explain({}, '--dp-rank', '1'), [1, [[1, false]]]);
    assert.deepEqual(await explain({ routed_dp_rank: 3 }), [3, [[3, false]]]);
    assert.deepEqual(await explain({}, '--dp-rank', '9'), [undefined, [[undefined, false]]]);
    for (const [more, ...words] of [[{}, '--dp-rank', '1'], [{ routed_dp_rank: 3 }]]) {
      assert.deepEqual(await explain(more, '--tenant', 'team', ...words), await explain());
    }
    const run = await vinectlAt(nodes[0], 'explain', fileOf());
    expectRun(run, 0, /^\nIt would go to rank 2 of /, /CANDIDATE +RANK +CACHED/, new RegExp(`choose ${engine.url}\n`));
    const rows = run.out.split('\n').filter((line) => /^\S+ +http:/.test(line)).map((line) => line.split(/ +/));
    assert.deepEqual(rows.map((cells) => [cells[0], cells[2], cells[6] !== '-', cells[7]]), RANKS.map((rank) => ['a', `${rank}`, rank === 2, '-']));
  });

  test('is named when a session moves within its worker', async (t) => {
    const node = await nodeFor(t, await mock(t, ...VLLM));
    for (const [turns, rank] of [[1, 1], [2, 1], [3, 3]]) await turn(node, 'a', turns, rank);
    const { sessions: [{ id }] } = await readUntil(() => read(node, 'sessions'), ({ sessions }) => sessions[0]?.requests === 3);
    const { turns } = await read(node, `sessions/${id}`);
    assert.deepEqual(turns.map((one) => [one.turn, one.moved_from, one.moved_from_dp_rank, one.moved_to_dp_rank]).sort(),
      [[1, undefined, undefined, undefined], [2, undefined, undefined, undefined], [3, undefined, 1, 3]]);
    expectRun(await vinectlAt(node, 'sessions', id), 0, /moved from rank 1 to rank 3, recomputed \d+ tokens \(cached elsewhere\)/);
  });

  test('is not said to be gone when the nodes leave the choice to the engine', async (t) => {
    const flags = ['--worker-urls', (await mock(t, ...VLLM)).url];
    const [node] = await startReadyCluster(t, 1, flags);
    await awaitRouting(node);
    await turn(node, 'a', 1);
    await startMember(t, 'b', node, ...flags, '--rank-routing', 'off');
    await awaitRouting(node, 'cluster');
    await turn(node, 'a', 2);
    const { sessions: [{ id }] } = await readUntil(() => read(node, 'sessions'), ({ sessions }) => sessions[0]?.requests === 2);
    assert.deepEqual((await read(node, `sessions/${id}`)).turns.map((one) => 'moved_from' in one), [false, false]);
  });
});

describe('findings about ranks', { concurrency: 4 }, () => {
  test('name a frozen one, to which the misses of its sessions are attributed', async (t) => {
    const engine = await mock(t, ...VLLM);
    const node = await nodeFor(t, engine, ...NO_EVENTS, '--worker-freeze-timeout-secs', '2', '--load-monitor-interval', '0.2');
    await turn(node, 'a', 1, 1);
    await control(engine, 'hold', { rank: 1, frozen: true });
    const stuck = new AbortController();
    send(node, CHAT, { stream: true }, { headers: atRank(1), signal: stuck.signal }).catch(() => {});
    const alarm = await awaitAlarm(node, 'frozen_rank');
    assert.deepEqual([alarm.level, alarm.culprit], ['warning', `Worker ${engine.url} (rank 1).`]);
    const worker = await workerOf(node);
    assert.deepEqual([worker.status, worker.frozen, worker.data_parallel.ranks.map(({ frozen }) => frozen)], ['ready', false, [false, true, false, false]]);
    expectRun(await vinectlAt(node, 'workers', '-o', 'wide'), 0, /1 of its ranks frozen/, / 1 +frozen /);
    assert.deepEqual((await read(node, 'doctor')).findings.map(({ check, detail }) => [check, detail]), [['progress', 'rank 1']]);
    assert.notEqual((await turn(node, 'a', 2)).get('x-grapevine-dp-rank'), '1');
    await node.logged(/recomputed="?elsewhere_failure/);
    stuck.abort();
    await control(engine, 'hold', { rank: 1 });
    await overviewWhen(node, (overview) => alarmsOf(overview, 'frozen_rank').length === 0);
  });

  for (const [routing, flags, reason] of [['off', ['--rank-routing', 'off'], /--rank-routing off/], ['policy', ['--policy', 'round_robin'], /policy/]]) {
    test(`are only a note if the operator has chosen ${flags.join(' ')}`, async (t) => {
      const node = await startReadyNode(t, '--worker-urls', (await mock(t, ...VLLM)).url, ...NO_EVENTS, ...flags);
      await awaitRouting(node, routing);
      const { code, notes } = await doctor(node);
      assert.deepEqual([code, notes.map(({ check }) => check)], [0, ['ranks']]);
      assert.match(notes[0].where[0].detail, reason);
      assert.deepEqual(alarmsOf(await overviewOf(node), 'ranks'), []);
      expectRun(await vinectlAt(node, 'workers', '-o', 'wide'), 0, /chooses among its 4 ranks itself/, reason);
    });
  }

  test('warn of an engine that ignores the choice', async (t) => {
    const engine = await mock(t, ...VLLM);
    await control(engine, 'ranks', { ignored: 'all' });
    const node = await startReadyNode(t, '--worker-urls', engine.url, ...NO_EVENTS);
    const alarm = await awaitAlarm(node, 'ranks');
    assert.deepEqual([alarm.level, alarm.culprit], ['warning', `Worker ${engine.url} (4 ranks).`]);
    assert.match(alarm.remedy, /X-Data-Parallel-Rank/);
    const { routing, ignored_apis: apis, ranks } = (await workerOf(node)).data_parallel;
    assert.deepEqual([routing, apis, ranks], ['ignored', ['chat', 'completions', 'responses', 'messages'], []]);
    const { code, findings } = await doctor(node);
    assert.deepEqual([code, findings.filter(({ check }) => check === 'ranks').length], [1, 1]);
  });

  test('warn of a cluster in which one node does not route to them, whichever node is asked', async (t) => {
    const engine = await mock(t, ...VLLM);
    const nodes = await startReadyCluster(t, 2, (name) => ['--worker-urls', engine.url, ...NO_EVENTS, '--rank-routing', name === 'a' ? 'on' : 'off']);
    await awaitRouting(nodes[0], 'cluster');
    for (const node of nodes) {
      assert.match((await awaitAlarm(node, 'ranks')).title, /Some node does not route/);
      const { findings } = await doctor(node);
      assert.deepEqual(findings.map(({ check, flag, where }) => [check, flag, where[0].nodes]), [['ranks', '--rank-routing', ['a']]]);
    }
    expectRun(await vinectlAt(nodes[0], 'diff'), 1, /rank.routing/);
  });

  test('leave out idle ranks, and name the one whose events do not arrive', async (t) => {
    const engine = await mock(t, ...VLLM, '--kv-events', '0');
    const good = await nodeFor(t, engine);
    await turn(good, 'a', 1, 2);
    await workerWhen(good, (worker) => worker.kv_events_state === 'decisive');
    const tried = await doctor(good);
    assert.deepEqual([tried.findings, tried.notes, tried.json.engines[0].checks.events], [[], [], true]);

    const sources = await (await fetch(`${engine.url}/kv_event_sources`)).json();
    const closed = await freePort();
    const proxy = await listen(t, async (request, response) => {
      if (request.url === '/kv_event_sources') return sendJson(response, 200, { ...sources, 2: { publisher: 'zmq', endpoint: `tcp://*:${closed}` } });
      const body = Buffer.concat(await request.toArray().catch(() => []));
      return fetch(`${engine.url}${request.url}`, { method: request.method, headers: atRank(request.headers['x-data-parallel-rank']), body: body.length > 0 ? body : undefined })
        .then(async (answer) => response.writeHead(answer.status).end(await answer.text())).catch(() => response.destroy());
    });
    const { findings } = await doctor(await nodeFor(t, { url: proxy }));
    assert.deepEqual(findings.map(({ check, where }) => [check, where[0].detail]), [['events', `new prompts at rank 2 caused no event on port ${closed}`]]);
  });
});
