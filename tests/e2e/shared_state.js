// Everything that nodes tell each other, written at one node and read at the others through their public APIs. A node
// has a `version` here.
//
// A record stays until it is overwritten, so all records that were ever written are checked again and again. A report
// describes its node's present, so it is checked while the test keeps its cause up. Each use of either is a round, which
// has workers, tenants and models of its own.
import assert from 'node:assert/strict';
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { startRecorder } from './access.js';
import { answerTo, startClients } from './answers.js';
import { BIN, releaseOf, startEngine } from './cluster.js';
import { flagsFor, startProvider } from './providers.js';
import { longChat } from './queues.js';
import { KEY, ask } from './releases.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { until } from './until.js';
import { bearer, metricsOf } from './views.js';

export const TODAY = 'today';
export const programsOf = (version) => (version === TODAY ? BIN : releaseOf(version));

// The kinds of records that nodes keep in their state directories.
const SAVED = ['worker', 'wideWorker', 'drain', 'removal', 'rule', 'dailyTokens'];
const titleOf = ({ name, version }) => `${name} of ${version}`;

const RATE = 10;
const TOKEN_LIMIT = 10_000_000;
const ANSWER_TOKENS = 1_000_000; // of the engine `costly`
const PROVIDER_TOKENS = 1010;
const PAUSE_SECS = 3000;
const LOOK_PAUSE_MS = 150; // a look at all records of all nodes is costly
const DAY_MS = 86_400_000;

const pick = (object, names) => object && Object.fromEntries(names.map((name) => [name, object[name]]));
const call = async (node, method, path, body) => {
  const { status, text } = await ask(node.url, method, path, body && JSON.stringify(body));
  assert.ok(status < 300, `${method} ${path} at ${titleOf(node)}: ${status} ${text}`);
  return JSON.parse(text);
};
const get = (node, path) => call(node, 'GET', `/grapevine/v1/${path}`);
const workerAt = async (node, url) => (await get(node, 'workers')).workers.find((worker) => worker.url === url);
const chat = (node, model, tenant) => answerTo(node.url, { model, tokens: 1, agent: false, headers: bearer(tenant ? `key-${tenant}` : KEY) });

// Waits until `look` returns `wanted` at each of the nodes. A failure shows what the others have.
const expectAt = async (nodes, kind, wanted, look) => {
  const lagging = new Map(nodes.map((node) => [node, undefined]));
  await until(`${kind}: ${JSON.stringify(wanted)}`, async () => {
    await Promise.all([...lagging.keys()].map(async (node) => {
      const seen = await look(node);
      if (isDeepStrictEqual(seen, wanted)) lagging.delete(node);
      else lagging.set(node, seen);
    }));
    if (lagging.size > 0) await sleep(LOOK_PAUSE_MS);
    return lagging.size === 0;
  }).catch((error) => assert.fail([error.message, ...[...lagging].map(([node, seen]) => `${titleOf(node)}: ${JSON.stringify(seen)}`)].join('\n')));
};

// The engines and the provider for `roundCount` rounds of records and as many of reports.
export const prepareState = async (t, roundCount) => {
  const untilMidnightMs = DAY_MS - Date.now() % DAY_MS;
  if (untilMidnightMs < 400_000) await sleep(untilMidnightMs); // the count of a provider's tokens begins anew then
  const state = { rounds: [...Array(roundCount).keys()], recordRounds: 0, reportRounds: 0, records: new Map(), dailyTokens: 0 };
  [state.spares, state.stuck, state.costly, state.provider] = await Promise.all([
    startEngine(t, '--count', 3 * roundCount + 2, '--model', 'spare', '--speed', '0'),
    startEngine(t, '--model', 'stuck', '--prefill-tps', '1', '--batch-tokens', '16', '--capacity-tokens', '2000000'),
    startRecorder(t, 'costly'), startProvider(t)]);
  state.costly.answer = (response) => sendJson(response, 200, { usage: { prompt_tokens: ANSWER_TOKENS, completion_tokens: 0 } });
  state.provider.answer = ({ text }, response) => (text.includes('paused')
    ? response.writeHead(429, { 'retry-after': PAUSE_SECS }).end('{}')
    : sendJson(response, 200, { usage: { prompt_tokens: PROVIDER_TOKENS, completion_tokens: 0 } }));
  state.frail = { isDown: false };
  state.frail.url = await listen(t, (sent, response) => (state.frail.isDown ? sent.socket.destroy() : answerProbe(sent, response, { id: 'frail' })));
  return state;
};

const sparesOf = ({ spares: { urls } }, round) => ({ kept: urls[3 * round], passing: urls[3 * round + 1], listed: urls[3 * round + 2] });

// The flags that a node needs for all rounds.
export const flagsOf = (state) => {
  const each = (make) => state.rounds.flatMap(make);
  // No request goes to a prefill worker. That policy only makes the nodes accept the thresholds as settings.
  return ['--prefill-policy', 'cache_aware', '--health-check-interval-secs', '86400', '--health-check-timeout-secs', '60', '--health-failure-threshold', '1',
    '--health-success-threshold', '1', '--load-monitor-interval', '0', '--disable-circuit-breaker',
    '--worker-urls', state.stuck.url, state.costly.url, state.frail.url, ...each((round) => sparesOf(state, round).listed),
    ...each((round) => [`rated-${round}`, `metered-${round}`]).flatMap((tenant) => ['--tenant-api-keys', `${tenant}:key-${tenant}`]),
    ...each((round) => ['--tenant-rate-limit', `rated-${round}=${RATE}`]),
    '--tenant-token-limit', ...each((round) => `metered-${round}=${TOKEN_LIMIT}`), '--swap-share', '0.01',
    ...flagsFor(state.provider.url), '--provider-daily-token-limit', 'p=1000000000',
    '--provider-model', ...each((round) => `paused-${round}=p:paused-${round}`)];
};

// Waits until a node that has just started serves all regular workers that are not drained, and gives it its `version`.
export const awaitServing = async (node, version) => {
  Object.assign(node, { version });
  await until(`${node.name} is ready`, async () => (await fetch(`${node.metrics}/readiness`)).ok);
  await expectAt([node], 'worker', [], async () => (await get(node, 'workers')).workers
    .filter(({ worker_type, status }) => worker_type === 'regular' && status !== 'draining')
    .filter(({ status, model_id }) => status !== 'ready' || model_id === 'unknown')
    .map((worker) => pick(worker, ['url', 'status', 'model_id', 'reason'])));
  return node;
};

// ---- records ----

const idOf = async (node, url) => (await until(`${node.name} has ${url}`, () => workerAt(node, url))).id;

// For each kind of record, what a node shows for a key. `view` reads a path of the admin API, once for all keys.
const LOOKS = {
  worker: async (view, url) => pick((await view('workers')).workers.find((worker) => worker.url === url),
    ['model_id', 'runtime_type', 'priority', 'cost', 'labels', 'health']),
  wideWorker: async (view, url) => {
    const worker = (await view('workers')).workers.find((one) => one.url === url);
    return worker && { ...pick(worker, ['worker_type', 'bootstrap_port']), models: worker.models.map(({ id }) => id) };
  },
  drain: async (view, url) => (await view('workers')).workers.find((worker) => worker.url === url)?.status,
  removal: async (view, url) => !(await view('workers')).workers.some((worker) => worker.url === url),
  setting: async (view, name) => (await view('settings')).settings.find((setting) => setting.name === name).value,
  rule: async (view, name) => pick((await view('models')).rules.find((rule) => rule.name === name), ['targets', 'fallbacks', 'fallback_wait_ms']),
  departure: async (view, model) => (await chat(view.node, model)).status,
  dailyTokens: async (view) => (await view('tenants')).providers[0].tokens_today,
  pause: async (view, name) => {
    const model = (await view('providers')).providers[0].models.find((one) => one.name === name);
    return [model.state, model.resumes_in_secs > PAUSE_SECS - 900 && model.resumes_in_secs <= PAUSE_SECS + 1];
  },
};

const note = (state, kind, key, wanted) => state.records.set(`${kind} ${key}`, { kind, key, wanted });
const noted = (state, kind, key) => state.records.get(`${kind} ${key}`)?.wanted;

// A passing worker is added and drained in one round, undrained in the next, and removed in the third, with its model.
const writeWorkers = async (state, node, round) => {
  const { kept, passing, listed } = sparesOf(state, round);
  const setDrain = async (url, method, status) => {
    await call(node, method, `/grapevine/v1/drained/${await idOf(node, url)}`);
    note(state, 'drain', url, status);
  };
  for (const [url, model] of [[kept, 'spare'], [passing, `passing-${round}`]]) {
    const spec = { runtime_type: 'sglang', priority: round + 1, cost: round + 0.5, labels: { rack: `r${round}`, by: node.name },
      health: { timeout_secs: 50, check_interval_secs: 7000, success_threshold: 1, failure_threshold: 9,
        disable_health_check: url === passing, drain_settle_secs: 1 } };
    await call(node, 'POST', '/workers', { url, models: [{ id: model }], ...spec });
    note(state, 'worker', url, { model_id: model, ...spec });
    await setDrain(url, 'PUT', 'draining');
  }
  const [last, beforeLast] = [1, 2].map((back) => sparesOf(state, round - back).passing);
  if (noted(state, 'drain', last)) await setDrain(last, 'DELETE', 'ready');
  if (noted(state, 'worker', beforeLast)) {
    await call(node, 'DELETE', `/workers/${await idOf(node, beforeLast)}`);
    note(state, 'worker', beforeLast, undefined);
    state.records.delete(`drain ${beforeLast}`);
    note(state, 'departure', `passing-${round - 2}`, 503);
  }
  await call(node, 'DELETE', `/workers/${await idOf(node, listed)}`);
  note(state, 'removal', listed, true);
};

const writeSettings = async (state, node, round) => {
  const set = async (name, value) => {
    await call(node, 'PUT', `/grapevine/v1/settings/${name}`, { value });
    note(state, 'setting', name, value);
  };
  await set('cache-threshold', `0.${round + 10}5`);
  if (round === 0) await set('balance-rel-threshold', '2.5');
  if (round % 2 === 0) return set('balance-abs-threshold', `${100 + round}`);
  await ask(node.url, 'DELETE', '/grapevine/v1/settings/balance-abs-threshold'); // a full stop may have unset it
  return note(state, 'setting', 'balance-abs-threshold', '64');
};

const target = (model, weight = 1) => ({ model, weight });
const setRule = async (state, node, name, rule) => {
  await call(node, 'POST', '/grapevine/v1/models', { name, ...rule, force: true });
  note(state, 'rule', name, { targets: [], fallbacks: [], fallback_wait_ms: 0, ...rule });
};

const writeRules = async (state, node, round) => {
  const rules = {
    [`alias-${round}`]: { targets: [target('mock-model')] },
    [`split-${round}`]: { targets: [target('mock-model', 90 + round), target('spare', 0), target('costly', 1_000_000)] },
    [`fallback-${round}`]: { fallbacks: ['spare', 'mock-model'], fallback_wait_ms: 2500 + round },
    [`passing-rule-${round}`]: { targets: [target('spare')] },
    rewritten: { targets: [target('spare', round + 1), target('mock-model', 7)], fallbacks: ['costly'], fallback_wait_ms: round },
  };
  for (const [name, rule] of Object.entries(rules)) await setRule(state, node, name, rule);
  const name = `passing-rule-${round - 1}`;
  if (!noted(state, 'rule', name)) return;
  await call(node, 'POST', '/grapevine/v1/models', { name, unset: true });
  note(state, 'rule', name, undefined);
};

const useProvider = async (state, node, round) => {
  assert.equal((await chat(node, 'cloud')).status, 200);
  note(state, 'dailyTokens', 'p', state.dailyTokens += PROVIDER_TOKENS);
  assert.equal((await chat(node, `paused-${round}`)).status, 429);
  note(state, 'pause', `paused-${round}`, ['throttled', true]);
};

// Writes a record of each kind, and overwrites or deletes some of the rounds before.
export const writeRecords = async (state, node) => {
  const round = state.recordRounds++;
  assert.ok(round < state.rounds.length);
  await writeWorkers(state, node, round);
  await writeSettings(state, node, round);
  await writeRules(state, node, round);
  await useProvider(state, node, round);
};

// Writes more rules than one message has room for, and a prefill worker with many models. `number` is 0 or 1.
export const writeLongLists = async (state, node, number) => {
  const url = state.spares.urls.at(-1 - number);
  const spec = { worker_type: 'prefill', bootstrap_port: 8998 + number, models: Array.from({ length: 40 }, (_, i) => `adapter-${number}-${i}`) };
  await call(node, 'POST', '/workers', { url, ...spec, models: spec.models.map((id) => ({ id })) });
  note(state, 'wideWorker', url, spec);
  for (let i = 0; i < 80; i++) await setRule(state, node, `many-${number}-${i}`, { targets: [target('spare', i + 1)] });
};

// Waits until each node shows all records.
export const expectRecords = (state, nodes) => expectAt(nodes, 'record', {}, async (node) => {
  const views = {};
  const view = Object.assign((path) => (views[path] ??= get(node, path)), { node });
  const wrong = {};
  for (const [name, { kind, key, wanted }] of state.records) {
    const seen = await LOOKS[kind](view, key);
    if (!isDeepStrictEqual(seen, wanted)) wrong[name] = { seen, wanted };
  }
  return wrong;
});

// Drops the records that do not outlast a full stop.
export const forgetUnsaved = (state) => {
  for (const [name, { kind }] of state.records) if (!SAVED.includes(kind)) state.records.delete(name);
};

// ---- reports ----

// The engine `stuck` ends no prefill, so the request is under way or waits until it is destroyed.
const sendStuck = (node, body) => request(`${node.url}/v1/chat/completions`, { method: 'POST', headers: bearer(KEY), agent: false })
  .on('error', () => {}).on('response', (response) => response.on('error', () => {}).resume()).end(body);

const expectWaiting = (nodes, count) => expectAt(nodes, 'queue', count, async (node) => (await get(node, 'queues')).waiting);

// A request gives up at `from`. Its retry at `to` has then waited for longer than it exists.
const expectKeptPlace = async (from, to) => {
  const body = longChat('stuck');
  const longestWait = async (node) => (await get(node, 'queues')).queues[0]?.longest_wait_ms;
  const first = sendStuck(from, body);
  // A place loses the time for which its news travel, which is less than two seconds.
  await until('the place is older than that', async () => await longestWait(from) > 2500);
  first.destroy();
  await expectWaiting([from, to], 0);
  const sentAt = performance.now();
  const retry = sendStuck(to, body);
  await expectAt([from], 'place', true, async (node) => await longestWait(node) > performance.now() - sentAt + 250).finally(() => retry.destroy());
};

// Each starts the cause of a report at `from`, and returns a function that checks `others` and ends the cause.
const REPORTS = {
  // Requests that wait need a load, so they are checked here too.
  load: async (state, from) => {
    const expectLoad = (nodes, count) => expectAt(nodes, 'load', count, async (node) => (await workerAt(node, state.stuck.url)).in_flight);
    const blocker = sendStuck(from, longChat('stuck'));
    await expectLoad([from], 1);
    return async (others) => {
      await expectLoad(others, 1);
      await expectAt(others, 'load', true, async (node) => (await workerAt(node, state.stuck.url)).queued_bytes > 0);
      await expectAt([from, ...others], 'queue', 'on', async (node) => (await get(node, 'queues')).state);
      const waiting = sendStuck(from, longChat('stuck'));
      await expectWaiting(others, 1).finally(() => waiting.destroy());
      await expectWaiting(others, 0);
      const unlike = others.find(({ version }) => version !== from.version);
      if (unlike) await expectKeptPlace(from, unlike);
      await expectWaiting([from, ...others], 0);
      blocker.destroy();
      await expectLoad([from, ...others], 0);
    };
  },

  rate: async (state, from, round) => {
    const tenant = `rated-${round}`;
    const demand = startClients(1, () => chat(from, 'mock-model', tenant).then(() => sleep(100)));
    return (others) => expectAt(others, 'rate', true, async (node) => {
      const lines = (await metricsOf(node)).matchAll(/^gv_tenant_share\{tenant="(.*)"\} (.*)$/gm);
      const shares = Object.fromEntries([...lines].map(([, name, value]) => [name, Number(value)]));
      return shares[tenant] < Math.max(...Object.values(shares)) / 2; // the tenants without demand have equal shares everywhere
    }).finally(demand.end);
  },

  tokens: async (state, from, round) => {
    const tenant = `metered-${round}`;
    const spend = async () => assert.equal((await chat(from, 'costly', tenant)).status, 200);
    const answersAt = async (node) =>
      Math.round(100 * (TOKEN_LIMIT - (await get(node, `tenants?tenant=${tenant}`)).models[0]?.tokens_left) / ANSWER_TOKENS) / 100;
    // Tokens count for a minute, which a slow test outlasts. The looks at all nodes share one renewal.
    let renewal;
    const renew = () => (renewal ??= answersAt(from).then((count) => count === 0 && spend()).finally(() => { renewal = null; }));
    await spend();
    return async (others) => {
      // A node shows a tenant from its first request on. These cost a few tokens each.
      await expectAt(others, 'tokens', 200, async (node) => (await chat(node, 'mock-model', tenant)).status);
      await expectAt(others, 'tokens', 1, (node) => renew().then(() => answersAt(node)));
    };
  },

  health: (state, from) => async (others) => {
    // The nodes check a ready worker only for a reason. Only `from` has one of its own, which is the failed request.
    const judges = [from, ...others];
    const expectHealthy = (isHealthy) => expectAt(judges, 'health', isHealthy, async (node) => (await workerAt(node, state.frail.url)).is_healthy);
    await expectHealthy(true);
    state.frail.isDown = true;
    await chat(from, 'frail');
    await expectHealthy(false);
    state.frail.isDown = false;
    await expectHealthy(true);
  },

  list: (state, from) => (others, members) => expectAt([from, ...others], 'list', members.length,
    async (node) => (await workerAt(node, state.stuck.url)).listed_by_count),
};

// Makes `from` begin all reports. The returned function gets the members of the cluster, which may have started
// in between, and checks the reports at `readers`.
export const beginReports = async (state, from) => {
  const round = state.reportRounds++;
  assert.ok(round < state.rounds.length);
  const checks = await Promise.all(Object.values(REPORTS).map((begin) => begin(state, from, round)));
  return (members, readers = members) => Promise.all(checks.map((check) => check(readers.filter((node) => node !== from), members)));
};

// ---- the mesh itself ----

const FAULTS = ['malformed', 'frames_broken', 'forged', 'records_refused', 'apply_refused', 'loads_dropped', 'numbers_beyond',
  'refused_protocol', 'refused_stamps', 'state_failed'];
const UNREST = ['repairs', 'sessions_opened', 'sessions_closed', 'snapshots_sent'];
// Digests are sent once a second, and the second one that differs starts a repair.
const QUIET_MS = 4000;

const countersOf = async (node, names) => {
  const metrics = await metricsOf(node);
  return Object.fromEntries(names.map((name) => [name, Number(new RegExp(`^gv_mesh_${name}_total (\\d+)$`, 'm').exec(metrics)[1])]));
};

export const assertNoFaults = (nodes) => Promise.all(nodes.map(async (node) => assert.deepEqual(
  { node: titleOf(node), ...await countersOf(node, FAULTS) },
  { node: titleOf(node), ...Object.fromEntries(FAULTS.map((name) => [name, 0])) })));

// Waits until an idle cluster has stopped repairing and connecting, and its nodes show one digest.
export const expectQuiet = async (nodes) => {
  const read = () => Promise.all(nodes.map(async (node) =>
    ({ node: node.name, digest: (await get(node, 'digest')).digest, ...await countersOf(node, UNREST) })));
  let [before, after] = [null, await read()];
  await until('the mesh is quiet', async () => {
    await sleep(QUIET_MS);
    [before, after] = [after, await read()];
    return isDeepStrictEqual(before, after) && after.every(({ digest }) => digest === after[0].digest);
  }).catch((error) => assert.fail(`${error.message}\n${JSON.stringify(before)}\n${JSON.stringify(after)}`));
  await assertNoFaults(nodes);
};

// Runs `stages`, which are pairs of a name and a function, as tests. Each builds on the one before, so a failure ends all.
export const runStages = async (t, stages) => {
  for (const [name, stage] of stages) {
    let hasPassed = false;
    await t.test(name, () => stage().then(() => { hasPassed = true; }));
    if (!hasPassed) return;
  }
};
