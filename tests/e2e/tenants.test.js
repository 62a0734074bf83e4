// Who uses what: vinectl tenants and the metrics of several nodes, held against their access logs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { startEngine, startReadyCluster } from './cluster.js';
import { folder } from './files.js';
import { stop } from './programs.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { bearer, sharedKey } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const SERIES = 12;
const wholeFile = { after };
const engine = await startEngine(wholeFile, '--prefill-tps', '0', '--decode-ms', '0');
const flagsOf = (name) => ['--worker-urls', engine.url, ...sharedKey('sesame'), '--log-json', '--access-log', `${folder}/${name}.log`,
  '--tenant-api-keys', 'acme@old:sk-old', '--tenant-api-keys', 'acme@new:sk-new', '--tenant-api-keys', 'beta@ci:sk-beta',
  '--model-alias', 'made-up-*=mock-model', '--trust-tenant-header', '--tenant-token-limit', 'poor=100', 'beta=900000', '--tenant-metrics-max', SERIES];
const [a, b, c] = await startReadyCluster(wholeFile, 3, flagsOf);
const nodes = { a, b, c };
const at = (...words) => vinectlAt(a, ...words);

let sent = 0;
const headersOf = (key, tenant) => ({ ...bearer(key), 'x-request-id': `counted-${++sent}`, ...(tenant && { 'x-smg-tenant-id': tenant }) });
const send = async (node, key, { tenant, ...more } = {}) => (await chat(node, { headers: headersOf(key, tenant), ...more })).status;
const validText = (bytes) => new TextDecoder('utf-8', { fatal: true }).decode(bytes);
const linesOf = (name) => readFileSync(`${folder}/${name}.log`, 'latin1').split('\n').slice(0, -1)
  .map((line) => JSON.parse(validText(Buffer.from(line, 'latin1')))).filter((line) => line.request_id?.startsWith('counted-'));
const allLines = () => until('the access lines', () => {
  const lines = Object.keys(nodes).flatMap(linesOf);
  return lines.length === sent && lines;
});
const sum = (items, value) => items.reduce((total, item) => total + Number(value(item)), 0);
const countsOfLines = (lines) => [lines.length, sum(lines, (line) => line.status === 429), sum(lines, (line) => line.prompt_tokens ?? 0),
  sum(lines, (line) => Math.max(line.prompt_cached_tokens ?? 0, 0)), sum(lines, (line) => line.output_tokens ?? 0)];
const countsOfRow = (row) => [row.requests, row.limited, row.prompt_tokens, row.cached_tokens, row.output_tokens];
const pageOf = async (node) => validText(await (await fetch(`${node.metrics}/metrics`, { headers: bearer(node.key) })).arrayBuffer());
const valuesOf = (page, pattern) => page.split('\n').filter((line) => new RegExp(`^${pattern}`).test(line)).map((line) => line.split(' ').pop());
const countsOfPage = (page, tenant) => [`ended_total{tenant="${tenant}"`, `limited_total{tenant="${tenant}"`,
  ...['prompt', 'cached', 'output'].map((kind) => `tokens_total{tenant="${tenant}".*kind="${kind}"`)]
  .map((pattern) => sum(valuesOf(page, `gv_tenant_${pattern}`), Number));

test('vinectl and the metrics have the sums of the access logs', async () => {
  for (const [i, node] of Object.values(nodes).entries()) {
    for (const [j, key] of ['sk-old', 'sk-new', 'sk-beta', 'sesame'].entries()) {
      assert.equal(await send(node, key, { content: 'vine '.repeat(200 * (4 - j) + i), stream: (i + j) % 2 === 0 }), 200);
    }
    assert.equal(await send(node, 'sk-new', { model: `made-up-${i}` }), 200); // an alias leads it to the model
  }
  assert.equal(await send(a, 'sesame', { tenant: 'poor' }), 200);
  assert.equal(await send(a, 'sesame', { tenant: 'poor' }), 429);
  const lines = await allLines();
  const run = await at('tenants', '-o', 'json');
  expectRun(run, 0);
  assert.deepEqual(run.json.tenants.map((row) => row.tenant), ['acme', 'beta', '(none)', 'poor']);
  const pages = (await Promise.all(Object.values(nodes).map(pageOf))).join('');
  for (const row of run.json.tenants) {
    const logged = countsOfLines(lines.filter((line) => (line.tenant || '(none)') === row.tenant));
    assert.deepEqual(countsOfRow(row), logged, row.tenant);
    assert.deepEqual(countsOfPage(pages, row.tenant.replace(/[()]/g, '.')), logged, row.tenant);
    assert.ok(row.tokens_per_min > 0 && row.tokens_per_min <= row.prompt_tokens + row.output_tokens);
  }
  assert.ok(run.json.tenants[0].cached_tokens > 0);
  assert.deepEqual(run.json.tenants.map((row) => row.token_limit), [undefined, 900000, undefined, 100]);
  assert.match(pages, /^gv_tenant_limited_total\{tenant="poor",model="mock-model"\} 1$/m);
  assert.doesNotMatch(pages, /gv_tenant.*made-up/);
  assert.deepEqual([...new Set(lines.map((line) => line.model))], ['mock-model']);
  expectRun(await at('tenants'), 0, /^TENANT +REQUESTS +LIMITED .* TOKENS\/MIN .*LIMIT\/MIN/m, /^acme +9 +0 /m, /^poor +2 +1 .* 100 /m, /at 3 nodes/);
});

test('tenants and keys can be filtered, sorted and limited', async () => {
  const names = async (list, column, ...words) => (await at('tenants', ...words, '-o', 'json')).json[list].map((row) => row[column]);
  assert.deepEqual(await names('tenants', 'tenant', '--filter', 'limited!=0'), ['poor']);
  assert.deepEqual(await names('tenants', 'tenant', '--sort', 'limit/min', '--limit', '2'), ['beta', 'poor']);
  assert.deepEqual(await names('keys', 'key', 'acme', '--sort', 'key:desc'), ['old', 'new']);
  expectRun(await at('tenants', '--limit', '1'), 0, /^acme .*\n *\(1 of 4 rows/m);
  expectRun(await at('tenants', '--sort', 'colour'), 2, /no column 'colour'/);
});

test('one tenant is shown by model and by key, with the last use of each key', async () => {
  const keys = async () => Object.fromEntries((await at('tenants', 'acme', '-o', 'json')).json.keys.map((row) => [row.key, row]));
  const lines = await allLines();
  const before = await until('a second without requests', async () => {
    const rows = await keys();
    return rows.old.idle_s >= 1 && rows;
  });
  for (const key of ['old', 'new']) assert.deepEqual(countsOfRow(before[key]), countsOfLines(lines.filter((line) => line.api_key === key)));
  const began = Date.now();
  assert.equal((await fetch(`${nodes.c.url}/v1/models`, { headers: headersOf('sk-new') })).status, 200);
  await allLines(); // A request is counted a moment after its response.
  const later = await keys();
  assert.equal(later.new.requests, before.new.requests + 1);
  assert.ok(later.new.idle_s <= (Date.now() - began) / 1000 && later.old.idle_s >= 1);
  expectRun(await at('tenants', 'acme'), 0, /^acme +10 /m, /^mock-model +9 /m, /^KEY /m, /^old +3 /m);
});

test("a tenant's key does not show the usage, nor does none", async () => {
  for (const base of [a.url, a.metrics]) {
    for (const key of ['sk-old', '']) {
      const answer = await fetch(`${base}/grapevine/v1/tenants?tenant=acme`, { headers: bearer(key) });
      assert.ok([401, 403].includes(answer.status), `${answer.status}`);
      assert.doesNotMatch(await answer.text(), /mock-model|tokens/);
    }
  }
});

test('names from a header stay text in the log, the metrics, JSON and the terminal', async () => {
  const utf8 = (text) => Buffer.from(text).toString('latin1'); // fetch() sends one byte for each character
  const names = ['"} 1\\n{a="\\', '<b>%s&x=#', '\x9b2J\xff\tx', utf8('\u009b2J\u202egnp'), utf8('é'.repeat(40))];
  for (const tenant of names) assert.equal(await send(nodes.b, 'sesame', { tenant }), 200);
  const logged = (await allLines()).map((line) => line.tenant);
  const { json } = await at('tenants', '-o', 'json');
  const page = await pageOf(nodes.b);
  const { out } = await at('tenants');
  assert.equal(json.tenants.length, 4 + names.length);
  assert.equal(out.trim().split('\n').length, 1 + json.tenants.length + 1);
  for (const name of names.slice(0, 2)) assert.ok(logged.includes(name) && out.includes(name), name);
  for (const { tenant, requests } of json.tenants.filter((row) => row.requests === 1)) {
    assert.equal((await at('tenants', tenant, '-o', 'json')).json.models[0].requests, requests, tenant);
  }
  for (const text of [out, page, json.tenants.map((row) => row.tenant).join('')]) {
    assert.doesNotMatch(text, /[\x00-\x09\x0b-\x1f\x7f-\x9f\u202e\ufffd]/);
  }
  for (const line of page.split('\n').filter((one) => one.startsWith('gv_tenant'))) {
    assert.match(line, /^\w+\{(\w+="([^"\\]|\\["\\n])*",?)+\} [\d.e+]+$/);
  }
});

test('series end at their bound, and nothing is lost behind it', async () => {
  const count = async () => valuesOf(await pageOf(nodes.c), 'gv_tenant_ended_total').length;
  for (let i = await count(); i < SERIES; i++) await send(nodes.c, 'sesame', { tenant: `within-${i}` });
  await allLines();
  assert.doesNotMatch(await pageOf(nodes.c), /gv_tenant_ended_total.*other/);
  for (const tenant of ['beyond-1', 'beyond-2']) await send(nodes.c, 'sesame', { tenant });
  const lines = await allLines();
  assert.equal(await count(), SERIES + 1);
  assert.deepEqual(countsOfPage(await pageOf(nodes.c), '.other.'), countsOfLines(lines.filter((line) => /^beyond/.test(line.tenant))));
  expectRun(await at('tenants'), 0, /^beyond-1 +1 /m, /^beyond-2 +1 /m);
});

test('a dead node is named, and the sums are those of the others', async () => {
  await stop(nodes.c, 'SIGKILL');
  expectRun(await at('tenants'), 4, /PARTIAL: usage at 2 nodes.*\bc\b/);
  const { json } = await at('tenants', '-o', 'json');
  assert.deepEqual(json.unreached, ['c']);
  assert.deepEqual(countsOfRow(json.tenants.find((row) => row.tenant === 'beta')),
    countsOfLines(['a', 'b'].flatMap(linesOf).filter((line) => line.tenant === 'beta')));
});
