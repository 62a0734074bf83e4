// The requests, tokens and hit rates in metrics and vinectl are the sums of the entries. README.md has the rules in words.
import assert from 'node:assert/strict';
import { samplesOf } from '../rest.js';
import { view } from '../views.js';
import { PROVIDER_MODEL, served, sum, valuesOf, where } from './entries.js';

// The longest windows are an hour, and begin to drop their oldest part before that.
const WHOLE_WINDOW_S = 2700;
// `vinectl cache` keeps its sums in single precision.
const ROUNDING = 1e-6;

const expect = (what, shown, least, most = least) => assert.ok(shown >= least * (1 - ROUNDING) && shown <= most * (1 + ROUNDING),
  `${what}: ${shown} is shown, and ${least === most ? least : `${least} to ${most}`} is due`);

export const entriesOf = ({ nodes }) => nodes.flatMap(({ run }) => run.entries);

// Each sample has its labels as members.
export const countersOf = async (node) => (await samplesOf(node)).filter(({ name }) => name.endsWith('_total')).map(({ name, labels, value }) =>
  ({ ...Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, ...pair]) => pair)), metric: name, labels, value, node: node.name }));

export const totalOf = (counters, metric, labels) => sum(where(counters, { metric: `gv_${metric}_total`, ...labels }), 'value');

// The reported hits of the entries, and the predicted ones that only the node knows.
export const hitsOf = (entries, counters) => ({
  hits: sum(entries, 'cached') + totalOf(counters, 'worker_cache_hits', { source: 'estimated' }),
  queries: sum(entries, 'reported') + totalOf(counters, 'worker_cache_queries', { source: 'estimated' }),
});

const usageOf = (entries) => ({
  prompt: sum(entries, 'prompt'),
  output: sum(entries, 'output'),
  cached: sum(entries, 'cached'),
  estimated: sum(entries, 'estimatedPrompt') + sum(entries, 'estimatedOutput'),
  unreported: sum(entries, 'prompt') - sum(entries, 'reported'),
});

// For each counter of a worker's tokens: its labels, and the members of an entry with the count and the worker.
const WORKER_TOKENS = [
  ['worker_input_tokens', {}, 'prompt', 'promptWorker'],
  ['worker_output_tokens', {}, 'output', 'worker'],
  ['worker_cache_queries', { source: 'reported' }, 'reported', 'promptWorker'],
  ['worker_cache_hits', { source: 'reported' }, 'cached', 'promptWorker'],
  ['cached_tokens_reported', {}, 'cached', 'promptWorker'],
];

export const checkMetrics = async (node) => {
  const counters = (await countersOf(node)).filter(({ endpoint }) => endpoint !== 'local');
  const check = (metric, labels, ...due) => expect(`${node.name}: ${metric} ${JSON.stringify(labels)}`, totalOf(counters, metric, labels), ...due);
  const { entries } = node.run;
  const [begun, direct] = [served(entries), where(entries, { isDirect: true })];
  check('http_requests', {}, entries.length);
  for (const status of valuesOf(entries, 'status')) check('http_requests', { status: `${status}` }, where(entries, { status }).length);
  for (const [metric, labels, count, role] of WORKER_TOKENS) {
    check(metric, labels, sum(begun, count));
    for (const { url } of node.cluster.engines) {
      check(metric, { ...labels, worker: url }, ...[direct, begun].map((some) => sum(where(some, { [role]: url }), count)));
    }
  }
  for (const [metric, count, part] of [['worker_input_tokens', 'prompt', 'estimatedPrompt'], ['worker_output_tokens', 'output', 'estimatedOutput']]) {
    check(metric, { source: 'reported' }, ...[direct, begun].map((some) => sum(some, count) - sum(some, part)));
  }
  check('worker_cache_queries', { source: 'estimated' }, 0, usageOf(begun).unreported);
  for (const { url } of node.cluster.engines) {
    const jobCount = entries.flatMap(({ jobUrls }) => jobUrls).filter((jobUrl) => jobUrl === url).length;
    check('worker_requests', { worker: url, outcome: 'ok' }, 0, jobCount);
    check('worker_requests', { worker: url }, where(direct, { worker: url }).length, Infinity);
  }
  for (const tenant of valuesOf(entries, 'tenant')) {
    for (const [kind, tokens] of Object.entries(usageOf(where(entries, { tenant })))) check('tenant_tokens', { tenant, kind }, tokens);
  }
};

export const checkTenants = async (cluster) => {
  const { tenants } = await view(cluster, 'tenants');
  const entries = where(entriesOf(cluster), { hasKey: true });
  assert.deepEqual(valuesOf(tenants, 'tenant').sort(), valuesOf(entries, 'tenant').sort(), 'the rows of vinectl tenants');
  for (const row of tenants) {
    const own = where(entries, { tenant: row.tenant });
    expect(`tenants: requests of ${row.tenant}`, row.requests, own.length);
    for (const [kind, tokens] of Object.entries(usageOf(own))) expect(`tenants: ${kind} tokens of ${row.tenant}`, row[`${kind}_tokens`], tokens);
  }
};

const reportsOf = ({ nodes }) => Promise.all(nodes.map((node) => node.admin('GET', '/grapevine/v1/report')));
const hasForgotten = (reports) => reports.some((report) => report.uptime_s > WHOLE_WINDOW_S);

// `parts` has the counts of each node, and the `seconds` of its window.
const checkTraffic = (what, traffic, parts) => {
  const rate = (name) => parts.reduce((total, part) => total + part[name] / part.seconds, 0);
  const share = (part, whole) => rate(part) / rate(whole) || 0;
  const hasHitRate = rate('reported') > 0;
  expect(`top: hit rate of ${what}`, traffic.hit_rate ?? 0, hasHitRate ? share('hits', 'queries') : 0);
  expect(`top: estimated part of the hit rate of ${what}`, traffic.estimated?.hit_rate ?? 0, hasHitRate ? share('unreported', 'input') : 0);
  expect(`top: requests of ${what}`, traffic.requests_per_s, rate('requests'));
  for (const side of ['input', 'output']) {
    expect(`top: ${side} of ${what}`, traffic[`${side}_tokens_per_s`], rate(side));
    expect(`top: estimated ${side} of ${what}`, traffic.estimated?.[`${side}_tokens_per_s`] ?? 0, share(`estimated ${side}`, side));
  }
};

// checkMetrics() has confirmed these counters.
export const countsIn = (counters) => {
  const total = (metric, source) => totalOf(counters, `worker_${metric}`, source && { source });
  return { requests: total('requests'), input: total('input_tokens'), output: total('output_tokens'), hits: total('cache_hits'),
    queries: total('cache_queries'), reported: total('cache_queries', 'reported'), unreported: total('input_tokens') - total('cache_queries', 'reported'),
    'estimated input': total('input_tokens', 'estimated'), 'estimated output': total('output_tokens', 'estimated') };
};

export const checkTop = async (cluster) => {
  const [before, top, after] = [await reportsOf(cluster), await view(cluster, 'top'), await reportsOf(cluster)];
  if (hasForgotten(after)) return;
  const parts = await Promise.all(cluster.nodes.map(async (node, i) => {
    const [counters, { entries }] = [await countersOf(node), node.run];
    const { traffic } = top.nodes.find(({ name }) => name === node.name);
    const seconds = entries.length / traffic.requests_per_s;
    expect(`top: the seconds in which ${node.name} had its requests`, seconds, before[i].window_ms / 1000, after[i].window_ms / 1000);
    const begun = served(entries);
    const part = { ...countsIn(counters), ...hitsOf(begun, counters), counters, seconds, requests: entries.length,
      input: sum(begun, 'prompt'), output: sum(begun, 'output'), reported: sum(begun, 'reported') };
    checkTraffic(node.name, traffic, [part]);
    return part;
  }));
  checkTraffic('the cluster', top.traffic, parts);
  for (const { url, traffic } of top.groups.flatMap(({ workers }) => workers)) {
    checkTraffic(url, traffic, parts.map(({ counters, seconds }) => ({ ...countsIn(where(counters, { worker: url })), seconds })));
  }
};

// A request whose last attempt gave no output has no causes, so only direct responses must be there.
const checkPrefill = (what, rows, entries) => {
  const check = (name, shown) => expect(`cache: ${name} of ${what}`, shown, sum(where(entries, { isDirect: true }), name), sum(entries, name));
  check('requests', sum(rows, 'requests'));
  check('prompt', sum(rows, 'prompt_tokens'));
  check('cached', sum(rows, 'cached_tokens') - sum(rows, 'predicted_tokens'));
  check('reported', sum(rows, 'prompt_tokens') - sum(rows, 'predicted_tokens') - sum(rows, 'estimated_tokens'));
};

export const checkCache = async (cluster) => {
  const { models, senders } = await view(cluster, 'cache', '1h');
  if (hasForgotten(await reportsOf(cluster))) return;
  const entries = entriesOf(cluster).filter(({ prompt, model }) => prompt > 0 && model !== PROVIDER_MODEL);
  for (const model of valuesOf([...entries, ...models], 'model')) checkPrefill(model, where(models, { model }), where(entries, { model }));
  for (const tenant of valuesOf(entries, 'tenant')) {
    checkPrefill(tenant, senders.filter((sender) => (sender.tenant || '(none)') === tenant), where(entries, { tenant }));
  }
};

// Nothing bounds the error of a prediction while engines restart unseen, so the soak only prints it.
export const describeHitRate = async (cluster) => {
  const entries = served(entriesOf(cluster));
  const { hits, queries } = countsIn((await Promise.all(cluster.nodes.map(countersOf))).flat());
  const percent = (part, whole = sum(entries, 'prompt')) => `${(100 * part / whole).toFixed(1)}%`;
  return `${percent(hits, queries)} in the metrics, ${percent(sum(entries, 'ledgerCached'))} in the ledgers; `
    + `estimated for ${percent(usageOf(entries).unreported)} of the tokens`;
};
