// Reading the state of nodes and mock engines. Gauges are sampled and most other state is gossiped, so a test waits for
// the value that it expects.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { readUntil, until, untilAll } from './until.js';

// A node that has keys of tenants must be given this one, too.
export const OPERATOR_KEY = 'operator';
// The flags for one key with which a test both sends requests and uses the admin API, as SMG's users do.
export const sharedKey = (key) => ['--api-key', key, '--admin-access', 'clients'];
// The same as settings of a node of any release: 0.7.0 does so anyway, and would refuse the flag.
export const SHARING = { env: { GRAPEVINE_ADMIN_ACCESS: 'clients' } };
export const PARKED = 'gv_queue_holds_total{class="default",reason="worker"}';

export const bearer = (key) => (key ? { authorization: `Bearer ${key}` } : {});
const getJson = async (url, key) => (await fetch(url, { headers: bearer(key) })).json();

export const read = (node, path, key) => getJson(`${node.metrics}/grapevine/v1/${path}`, key);
export const workersOf = async (node, key = node.key) => (await getJson(`${node.url}/workers`, key)).workers;
export const statsOf = (engine) => getJson(`${engine.url}/_mock/stats`);
export const overviewOf = (node, key) => read(node, 'overview', key);

// The first overview of which `condition` holds.
export const overviewWhen = (node, condition, key) => readUntil(() => overviewOf(node, key), condition, 90);

export const metricsOf = async (node) => (await fetch(`${node.metrics}/metrics`, { headers: bearer(node.key ?? OPERATOR_KEY) })).text();

// The sum of the series whose line begins with `start`.
export const sumOf = async (node, start) => (await metricsOf(node)).split('\n')
  .filter((line) => line.startsWith(start)).reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);

// Waits until the metrics of the node contain `text`.
export const awaitMetric = (node, text) => until(text, async () => (await metricsOf(node)).includes(text));

export const awaitKnownModel = (node, model) => awaitMetric(node, `gv_model_engines_needed{pool="regular",model="${model}"}`);

export const awaitMembers = (nodes, count = nodes.length) =>
  untilAll(`${count} members`, nodes, async (node) => await sumOf(node, 'gv_mesh_members{status="alive"}') === count);

// Real agents pause for longer than gossip takes. This compares the contents of the tries, because two nodes that each
// lack a prompt of the other can have the same number of blocks.
export const awaitGossip = (nodes) => until('all nodes have the same prompts', async () => {
  const all = await Promise.all(nodes.map((node) => read(node, 'digest?deep=1')));
  return all.every(({ digest, deep }) => deep && digest === all[0].digest && deep === all[0].deep);
});

// The status alone is not enough: on a slow machine a node turns ready before it has checked all its workers.
export const awaitReady = (node) => readUntil(() => getJson(`${node.metrics}/readiness`),
  (readiness) => readiness.status === 'ready' && readiness.healthy_workers === readiness.total_workers);

export const awaitWorkers = (node, count) => until(`${count} workers have told their models`, async () =>
  (await workersOf(node, node.key ?? OPERATOR_KEY)).filter((worker) => worker.is_healthy && worker.model_id !== 'unknown').length === count);

// Waits until the node has the workers of these engines, all ready, and no others.
export const expectWorkers = async (node, engines) => {
  const wanted = engines.map(({ url }) => `${url} ready`).sort();
  const found = async () => (await workersOf(node)).map(({ url, status }) => `${url} ${status}`).sort();
  await until('workers', async () => isDeepStrictEqual(await found(), wanted))
    .catch(async () => assert.fail(`wanted ${wanted}, found ${await found()}\n${node.log.slice(-3000)}`));
};
