// Large clusters stay readable: vinectl's filters and order, and /metrics in gzip.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { after, it } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { MESH, inMesh, startEngine, startNode } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { until } from './until.js';
import { expectRun, vinectlAt } from './vinectl.js';

const NAMES = ['node-1', 'node-2', 'node-03', 'node-10', 'node-11'];
const [small, large] = [await startEngine({ after }, '--count', '3', '--model', 'small'), await startEngine({ after }, '--count', '30', '--model', 'large')];
const GONE = [await freePort(), await freePort()].map((port) => `http://127.0.0.1:${port}`);
const router = await startNode({ after }, '--node-name', 'node-10', ...MESH, '--worker-urls', ...GONE, ...small.urls, ...large.urls);
const run = (...words) => vinectlAt(router, ...words);
const urlsOf = async (...flags) => (await run('workers', '-o', 'json', ...flags)).json.workers.map(({ url }) => url);
const byPort = (urls) => [...urls].sort((a, b) => new URL(a).port - new URL(b).port);
await until('ready workers', async () => (await urlsOf('--filter', 'state=ready')).length === 33);

it('filters, orders and limits workers, and keeps the verdict', async () => {
  assert.deepEqual(await urlsOf('--filter', 'STATE!=ready', '--sort', 'worker'), byPort(GONE));
  assert.deepEqual(await urlsOf('--filter', 'model=SM*', '--filter=state=ready', '--sort', 'worker:desc'), byPort(small.urls).reverse());
  assert.deepEqual(await urlsOf('--filter', 'arg', '--sort', 'worker', '--limit', '4'), byPort(large.urls).slice(0, 4));
  assert.deepEqual(await urlsOf('--filter', 'model=smal'), []);
  expectRun(await run('workers', '--filter', 'model=small'), 1, /\(3 of 35 rows/, /DEGRADED: 33 of 35/);
});

it('orders numbers from the largest', async () => {
  const answer = await fetch(`${router.url}/v1/completions`, { method: 'POST', headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ model: 'large', prompt: 'word '.repeat(2000), max_tokens: 1 }) });
  await answer.text();
  const blocksOf = async (order) => (await run('workers', '-o', 'json', '--sort', order)).json.workers.map(({ blocks }) => blocks);
  assert.ok((await blocksOf('blocks'))[0] > 0);
  assert.ok((await blocksOf('blocks:asc')).at(-1) > 0);
});

it('names what is wrong with a selection', async () => {
  const filters = (count) => Array(count).fill('--filter=ready');
  expectRun(await run('workers', '--sort', 'speed'), 2, /no column 'speed'; there are WORKER, POOL/);
  expectRun(await run('workers', '--filter', 'colour=red', '-o', 'json'), 2, /no column 'colour'/);
  expectRun(await run('workers', '--sort', 'model:up'), 2, /COLUMN:asc/);
  expectRun(await run('workers', '--limit', '-1'), 2, /not a number of rows/);
  expectRun(await run('workers', 'drain', small.url, '--filter', 'x'), 2, /workers drain takes no --filter/);
  expectRun(await run('diff', '--limit', '1'), 2, /diff takes no --limit/);
  expectRun(await run('workers', ...filters(16)), 1);
  expectRun(await run('workers', ...filters(17)), 2, /16 times/);
});

it('explains by the best candidates, the chosen one among them', async () => {
  const request = `${folder}/long-list.json`;
  replaceFile(request, JSON.stringify({ model: 'large', messages: [{ role: 'user', content: 'hello' }] }));
  const rowsOf = ({ out }) => out.split('\n\n')[1].split('\n').filter((line) => line.startsWith('node-10'));
  const best = await run('explain', '--one-node', request);
  expectRun(best, 0, /\(20 of 30 rows/);
  const chosen = /choose (\S+)/.exec(best.out)[1];
  assert.equal(rowsOf(best).filter((row) => row.includes(`${chosen} `)).length, 1, best.all);
  assert.equal(rowsOf(await run('explain', '--one-node', '--limit', '0', request)).length, 30);
});

it('packs /metrics for those who accept gzip, on both ports', async () => {
  for (const url of [router.url, router.metrics]) {
    const scrape = async (headers) => {
      const [response] = await once(get(`${url}/metrics`, { headers, agent: false }), 'response');
      return { coding: response.headers['content-encoding'], body: await buffer(response) };
    };
    const [plain, packed] = [await scrape({}), await scrape({ 'accept-encoding': 'gzip' })];
    assert.deepEqual([plain.coding, packed.coding], [undefined, 'gzip']);
    assert.ok(gunzipSync(packed.body).includes(large.url));
    assert.ok(packed.body.length < plain.body.length / 3);
  }
});

it('lists nodes by their numbers, and fits their matrix to the width', async (t) => {
  for (const name of NAMES.filter((other) => other !== 'node-10')) await startNode(t, ...inMesh(name, router));
  await until('five nodes', async () => /all 5 nodes/.test((await run('reachability')).out));
  const firstWords = ({ out }) => out.match(/^node-\d+/gm);
  assert.deepEqual(firstWords(await run('nodes')), NAMES);
  assert.deepEqual(firstWords(await run('reachability')), NAMES);
  const narrow = await run('reachability', '--width', '42');
  assert.deepEqual(firstWords(narrow), [...NAMES, ...NAMES]);
  assert.ok(narrow.out.split('\n').every((line) => line.length <= 42), narrow.out);
});
