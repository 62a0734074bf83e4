// 10,000 tenants with 100,000 keys, each tenant with a token limit and a weight: loading, reloading and the views.
// With the dev build on two shared cores, a start or a reload took about 0.5 s of CPU time, during which the data port
// went on serving. The node had 38 MiB of resident memory after the start, and 62 MiB after reloads.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { startEngine, startMember } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { bearer, metricsOf, sharedKey } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const TENANTS = 10000;
const SERIES = 5;
const file = `${folder}/many.yaml`;
const log = `${folder}/many.log`;
const keyOf = (number) => `sk-${String(number).padStart(40, '0')}`;
const list = (name, count, item) => `${name}:\n${Array.from({ length: count }, (_, i) => `  - ${item(i)}\n`).join('')}`;
// Each round replaces the oldest key.
const configure = (round, limit = 1000000 + round) => replaceFile(file,
  list('tenant_api_keys', 10 * TENANTS, (i) => `team-${(i + round) % TENANTS}@key-${i + round}:${keyOf(i + round)}`) +
  list('tenant_token_limit', TENANTS, (i) => `team-${i}=${limit}`) + list('tenant_weight', TENANTS, (i) => `team-${i}=${1 + i % 9}`));

configure(0);
const engine = await startEngine({ after }, '--prefill-tps', '0', '--decode-ms', '5');
const began = Date.now();
const node = await startMember({ after }, 'many', null, '--config', file, '--worker-urls', engine.url, ...sharedKey('sesame'), '--threads', '2',
  '--log-json', '--access-log', log, '--tenant-metrics-max', SERIES);
const loadMs = Date.now() - began;
const at = (...words) => vinectlAt(node, ...words);
const use = async (number) => (await chat(node, { content: 'vine', headers: bearer(keyOf(number)) })).status;
const page = async () => metricsOf(node);
const mebibytes = async (series) => (await page()).split(`\n${series} `)[1].split('\n')[0] / 2 ** 20;
const used = () => mebibytes('gv_memory_bytes{kind="general"}');

test('reloads lose no request, and leave no earlier keys in memory', async (t) => {
  const first = await used();
  const stream = await fetch(`${node.url}/v1/completions`, { method: 'POST', headers: { ...bearer(keyOf(0)), 'x-request-id': 'long' },
    body: JSON.stringify({ model: 'mock-model', prompt: 'a', max_tokens: 100000, ignore_eos: true, stream: true }) });
  assert.equal(stream.status, 200);
  let isDone = false;
  const traffic = (async () => {
    const statuses = new Set();
    for (let i = 0; !isDone || i <= SERIES; i++) statuses.add(await use(100 + (i * 7919) % 90000));
    return [...statuses];
  })();
  try {
    // The second reload changes the limits alone, and so shares the keys of the first.
    for (const [round, limit] of [[1], [1, 2000000], [2]]) {
      configure(round, limit);
      const since = Date.now();
      expectRun(await at('reload'), 0);
      const reloadMs = Date.now() - since;
      await until('only the keys of the start and the present ones are left', async () => await used() < 2 * first + 1);
      assert.deepEqual([await use(round - 1), await use(10 * TENANTS + round - 1)], [401, 200]);
      t.diagnostic(`reload ${reloadMs} ms, resident ${Math.round(await mebibytes('process_resident_memory_bytes'))} MiB`);
    }
  } finally {
    isDone = true;
  }
  assert.deepEqual(await traffic, [200]);
  await stream.body.cancel();
  const line = JSON.parse(await until('the line', () => /^.*"request_id":"long".*\n/m.exec(readFileSync(log, 'utf8'))?.[0]));
  assert.deepEqual([line.tenant, line.api_key, line.status], ['team-0', 'key-0', 200]);
  t.diagnostic(`start ${loadMs} ms, ${Math.round(first)} MiB`);
});

test('every metric by tenant ends at the bound', async () => {
  const text = await page();
  for (const name of ['service_tokens', 'ended', 'limited']) {
    const tenants = [...text.matchAll(new RegExp(`^gv_tenant_${name}_total\\{tenant="(.*?)"`, 'gm'))].map((match) => match[1]);
    assert.deepEqual([tenants.length, tenants.includes('(other)')], [SERIES + 1, true], name);
  }
});

test('the views work at this size, and stay short', async () => {
  const [config, wide, status, tenant] =
    await Promise.all([at('config'), at('config', 'weight', '-o', 'wide'), at('status'), at('tenants', 'team-0')]);
  expectRun(config, 0, /^tenant-api-keys .*100000/m, /^tenant-weight .* team-0=1 team-1=2 .{900,1000} \.\.\. \(-o wide shows all\)$/m);
  expectRun(wide, 0, / team-9999=1$/m);
  expectRun(status, 0);
  expectRun(tenant, 0, /^key-0 +1 /m, /^key-100000 +2 /m);
});

test('status compares up to 1,000 keys one by one and more as a whole, and diff names the key', async (t) => {
  const path = (name) => `${folder}/${name}.keys`;
  const write = (name, numbers) => replaceFile(path(name), numbers.map((i) => `team@key-${i}:${keyOf(i)}\n`).join(''));
  const range = (from, count) => Array.from({ length: count }, (_, i) => from + i);
  const start = (name, seed) => startMember(t, name, seed, '--worker-urls', engine.url, ...sharedKey('sesame'), '--tenant-api-keys-file', path(name));
  write('a', range(0, 1001));
  write('b', range(0, 1001).reverse());
  const a = await start('a', null);
  await start('b', a);
  const run = (...words) => vinectlAt(a, ...words);
  const differing = async (command) => (await run(command, '-o', 'json')).json.differences
    .filter(({ kind }) => kind === 'keys').flatMap(({ groups }) => groups.flatMap(({ values }) => values.map((value) => value.split(':')[0]))).sort();
  await until('two nodes', async () => (await run('nodes', '-o', 'json')).json.nodes.length === 2);
  assert.deepEqual(await differing('status'), []);
  for (const [count, inStatus] of [[1001, ['(all)', '(all)']], [1000, ['team@key-0', 'team@key-1000']]]) {
    write('a', range(0, count));
    write('b', range(1, count));
    expectRun(await run('reload', '--all-nodes'), 0);
    assert.deepEqual([await differing('status'), await differing('diff')], [inStatus, ['team@key-0', `team@key-${count}`]]);
  }
});
