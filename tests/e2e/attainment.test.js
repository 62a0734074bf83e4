// What operators see of TTFT targets: the metric, the access log, status, top, explain and the dashboard.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startBrowser } from './browser.js';
import { startEngine, startNodeFor, startReadyCluster } from './cluster.js';
import { jsonLinesOf, makeFile } from './files.js';
import { startStuckCluster } from './queues.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { awaitMembers, awaitWorkers, overviewWhen, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const HEADER = 'x-llm-d-slo-ttft-ms';

test('all views add up the nodes, and only the target of the operator raises a warning', async (t) => {
  const engine = await startEngine(t, '--decode-ms', '20');
  const nodes = await startReadyCluster(t, 2, ['--worker-urls', engine.url, '--trust-tenant-header',
    '--ttft-target-secs', '3600', '--tenant-ttft-target-secs', 'chat=0.001']);
  await awaitMembers(nodes);
  for (const node of nodes) await awaitWorkers(node, 1);
  const sendSix = async (headers) => {
    for (let i = 0; i < 6; i++) assert.equal((await chat(nodes[i % 2], { stream: true, headers })).status, 200);
  };
  assert.doesNotMatch((await vinectlAt(nodes[0], 'top')).out, /TTFT TARGET/);

  await sendSix({ 'x-smg-tenant-id': '<b>hasty', [HEADER]: '1' });
  const { alarms } = await overviewWhen(nodes[0], ({ attainment }) => attainment[1]?.missed === 6);
  assert.deepEqual(alarms.filter(({ kind }) => kind === 'ttft_target'), []);

  await sendSix({ 'x-smg-tenant-id': 'chat' });
  await overviewWhen(nodes[0], ({ attainment }) => attainment[0].requests === 12);
  assert.equal(await sumOf(nodes[1], 'gv_ttft_target_requests_total{model="mock-model",tenant="chat",source="operator",result="missed"}'), 3);
  expectRun(await vinectlAt(nodes[1], 'status'), 0,
    /warning: mock-model misses the TTFT target of 0.001 s in 100.0% of the requests of tenant chat/, /Queueing in the nodes is not the cause/);
  expectRun(await vinectlAt(nodes[1], 'top'), 0,
    /\(all\) +- +50.0% +12 +6 +0/, /chat +1ms +0.0% +6 +6 +0/, /<b>hasty +3600.0s +100.0% +6 +0 +0/, /<b>hasty +header +0.0% +6 +6 +0/);

  const body = makeFile(JSON.stringify({ model: 'mock-model', prompt: 'Hi' }));
  for (const [flags, ms] of [[[], 3600000], [['--tenant', 'chat'], 1], [['--slo-ttft-ms', '250'], 250]]) {
    expectRun(await vinectlAt(nodes[0], 'explain', '-o', 'json', ...flags, body), 0, new RegExp(`"ttft_target_ms": ?${ms}\\b`));
  }

  const browser = await startBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await page.goto(nodes[0].metrics);
  await page.locator('#attainment').getByText('by header').waitFor();
  assert.match(await page.locator('#attainment').innerText(), /\(all\)[^%]+50.0%.+chat\s+1.0 ms\s+0.0%.+<b>hasty[^%]+100.0%/s);
});

test('a long response meets the target as a stream, and is unknown without one', async (t) => {
  const log = makeFile('');
  const node = await startNodeFor(t, [await startEngine(t, '--decode-ms', '100')], '--ttft-target-secs', '1', '--log-json', '--access-log', log);
  await Promise.all([true, false].map((stream) => chat(node, { stream, max_tokens: 15, headers: { 'x-request-id': `stream-${stream}` } })));
  const [streamed, whole] = await Promise.all([true, false].map((stream) =>
    until('the access line', () => jsonLinesOf(log).find(({ request_id }) => request_id === `stream-${stream}`))));
  assert.ok(streamed.total_ms > 1000 && streamed.ttft_target_ms === 1000);
  // A starved machine can truly miss the target, which the times in the line then show.
  assert.equal(streamed.ttft_result, streamed.ttft_ms <= 1000 ? 'met' : 'missed');
  assert.match(whole.ttft_result, whole.total_ms < 2300 ? /^unknown$/ : /^(unknown|missed)$/);
});

test('while requests are queued, status and models say what is attainable', async (t) => {
  const { nodes, send, awaitWaiting } = await startStuckCluster(t, 2, '--ttft-target-secs', '0.001');
  const requests = Array.from({ length: 7 }, () => send(nodes[0]));
  await awaitWaiting(7);
  for (const request of requests.slice(2)) request.destroy();
  await overviewWhen(nodes[1], ({ attainment: [model] }) => model?.missed === 5 && model.estimate?.target_ms === 1);
  expectRun(await vinectlAt(nodes[1], 'status'), 0, /About [\d.]+ s is attainable with 1 engine\. No number of engines would meet 0.001 s/);
  expectRun(await vinectlAt(nodes[1], 'models'), 0, /ATTAINABLE +ENGINES +FOR-TARGET\nmock-model +regular +1ms +[\d.]+s +1 +-/);
});
