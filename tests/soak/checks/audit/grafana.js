// Prometheus's promtool evaluates the queries of the Grafana dashboards. Each counter of the nodes grows by its present
// value every second there, so that a rate is the total of the soak.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { served, sum, valuesOf, where } from './entries.js';
import { countersOf, countsIn, entriesOf, hitsOf, totalOf } from './figures.js';

const VARIABLES = { job: 'soak', instance: '.*', worker: '.*', model: '.*', tenant: '.*', __rate_interval: '4s' };
// promtool compares exactly, so both sides are rounded down. The offset keeps simple fractions away from the steps.
const SCALE = 10000;
const OFFSET = 1 / Math.PI;

const queryOf = (dashboard, title, refId) => {
  const { panels } = JSON.parse(readFileSync(new URL(`../../../../packaging/monitoring/grapevine-${dashboard}.json`, import.meta.url)));
  const [{ expr }] = where(panels.find((panel) => panel.title === title && panel.targets).targets, { refId });
  return expr.replaceAll(/\$(\w+)/g, (_, name) => VARIABLES[name]);
};

const one = (value) => [{ labels: '{}', value }];
const by = (label, items, valueOf) => valuesOf(items, label).filter(Boolean)
  .map((name) => ({ labels: `{${label}="${name}"}`, value: valueOf(where(items, { [label]: name })) }));
const hitRate = ({ hits, queries }) => hits / queries;
const reportedHitRate = (entries) => sum(entries, 'cached') / sum(entries, 'reported');
const tokens = (entries) => sum(entries, 'prompt') + sum(entries, 'output');

// Rows of a dashboard, a panel, a query, and the series that it must show.
const panelsOf = (entries, counters) => {
  const [begun, keyed] = [served(entries), where(entries, { hasKey: true })];
  return [
    ['cluster', 'Requests', 'A', one(entries.length)],
    ['cluster', 'Requests by status', 'A', by('status', entries, (own) => own.length)],
    ['cluster', 'Tokens per second', 'A', one(sum(begun, 'prompt'))],
    ['cluster', 'Tokens per second', 'B', one(sum(begun, 'output'))],
    ['cluster', 'Cache hit rate', 'A', one(hitRate(hitsOf(begun, counters)))],
    ['cluster', 'Cache hit rate', 'B', one(1 - sum(begun, 'reported') / sum(begun, 'prompt'))],
    ['cluster', 'Cache hit rate, reported and predicted', 'A', one(reportedHitRate(begun))],
    ['cluster', 'Cache hit rate with more memory', 'A',
      by('model', counters, (own) => totalOf(own, 'prefill_tokens', { cause: 'cached' }) / totalOf(own, 'prefill_tokens'))],
    ['workers', 'Cache hit rate', 'A', by('worker', counters, (own) => hitRate(countsIn(own)))],
    ...['worker', 'model'].flatMap((label) => [
      ['workers', `Attempts by ${label}`, 'A', by(label, counters, (own) => countsIn(own).requests)],
      ['workers', `Input tokens per second by ${label}`, 'A', by(label, counters, (own) => countsIn(own).input)],
      ['workers', `Output tokens per second by ${label}`, 'A', by(label, counters, (own) => countsIn(own).output)],
    ]),
    ['tenants', 'Requests by tenant', 'A', by('tenant', keyed, (own) => own.length)],
    ['tenants', 'Tokens per minute', 'A', by('tenant', keyed, (own) => 60 * tokens(own))],
    ['tenants', 'Tokens per minute by model', 'A', by('model', keyed, (own) => 60 * tokens(own))],
    ['tenants', 'Output tokens per minute', 'A', by('tenant', keyed, (own) => 60 * sum(own, 'output'))],
    ['tenants', 'Cache hit rate', 'A', by('tenant', keyed, reportedHitRate)],
    ['tenants', 'Tokens that are estimates', 'A', by('tenant', keyed, (own) => (sum(own, 'estimatedPrompt') + sum(own, 'estimatedOutput')) / tokens(own))],
  ];
};

export const checkGrafana = async (cluster) => {
  const counters = (await Promise.all(cluster.nodes.map(countersOf))).flat();
  const test = {
    interval: '1s',
    input_series: counters.map(({ metric, labels, node, value }) =>
      ({ series: `${metric}{job="soak",instance="${node}",${labels.slice(1, -1)}}`, values: `0+${value}x8` })),
    promql_expr_test: panelsOf(entriesOf(cluster), counters).map(([dashboard, title, refId, due]) => ({
      expr: `# ${dashboard}: ${title}\nfloor(((${queryOf(dashboard, title, refId)}) > 0) * ${SCALE} + ${OFFSET})`,
      eval_time: '8s',
      exp_samples: due.filter(({ value }) => value > 0).map(({ labels, value }) => ({ labels, value: Math.floor(value * SCALE + OFFSET) })),
    })),
  };
  const path = `${cluster.folder}/grafana.json`;
  writeFileSync(path, JSON.stringify({ evaluation_interval: '1s', tests: [test] }, null, 1));
  const [error, ...said] = await new Promise((resolve) => execFile('promtool', ['test', 'rules', path], (...all) => resolve(all)));
  assert.ok(!error, `Grafana, with values times ${SCALE}: ${said.join('') || error}`);
};
