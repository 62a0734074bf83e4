// Signals for scaling and scaling from zero, on real nodes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster, startEngine } from './cluster.js';
import { freePort } from './ports.js';
import { chat } from './requests.js';
import { untilAll } from './until.js';
import { awaitReady, metricsOf, sumOf } from './views.js';

const MODEL = 'mock-model';
const valueIn = (text, series) =>
  Number(text.split('\n').find((line) => line.startsWith(`${series} `))?.split(' ').at(-1));
const needed = (pool = 'regular') => `gv_model_engines_needed{pool="${pool}",model="${MODEL}"}`;
const UNSERVED = `gv_model_requests_unserved_total{model="${MODEL}"}`;
const everywhere = (nodes, series, value) =>
  untilAll(`${series} is ${value}`, nodes, async (node) => valueIn(await metricsOf(node), series) === value);

const startNodes = (t, count, ...flags) => startCluster(t, count, ['--known-model', MODEL, '--scaling-window-secs', '1', ...flags]);
const addEngine = async (t, node, flags, spec = {}) => {
  const engine = await startEngine(t, ...flags);
  const response = await fetch(`${node.url}/workers`, { method: 'POST', body: JSON.stringify({ url: engine.url, ...spec }) });
  assert.ok(response.ok, await response.text());
};
const stream = (node, signal, content = 'hello') => fetch(`${node.url}/v1/chat/completions`, { method: 'POST', signal,
  body: JSON.stringify({ model: MODEL, stream: true, max_tokens: 2000, messages: [{ role: 'user', content }] }) });

test('scaling', { concurrency: true }, (all) => Promise.all([
  all.test('a request waits, all nodes ask for an engine, and the new engine serves it', async (t) => {
    const nodes = await startNodes(t, 3, '--worker-wait-secs', '120');
    await everywhere(nodes, needed(), 0);
    for (const node of nodes) await awaitReady(node);
    const answer = chat(nodes[1]);
    await everywhere(nodes, needed(), 1);
    await addEngine(t, nodes[0], ['--decode-ms', '1']);
    assert.equal((await answer).status, 200);
    const texts = await Promise.all(nodes.map(metricsOf));
    assert.deepEqual(texts.map((text) => valueIn(text, UNSERVED)), [0, 1, 0]);
    for (const text of texts) assert.doesNotMatch(text, /parked::/);
    await untilAll('the demand is counted', nodes, (node) => sumOf(node, `gv_model_demand_engine_seconds_total{pool="regular",model="${MODEL}"}`));
  }),

  all.test('three nodes agree on a steady demand, and on 0 after it', async (t) => {
    const nodes = await startNodes(t, 3, '--scaling-engine-requests', '4', '--scaling-target-utilization', '0.5');
    await addEngine(t, nodes[0], ['--decode-ms', '200', '--capacity-tokens', '100000']); // its horizon is 6 s
    await everywhere(nodes, `gv_model_engines_ready{pool="regular",model="${MODEL}"}`, 1);
    const clients = new AbortController();
    const streams = await Promise.all([0, 0, 0, 0, 0, 0, 1, 1, 2].map((at, i) => stream(nodes[at], clients.signal, `${i}`)));
    await everywhere(nodes, `gv_model_demand_engines{pool="regular",model="${MODEL}",part="requests"}`, 4.5);
    await everywhere(nodes, needed(), 5);
    assert.ok(streams.every(({ ok }) => ok));
    clients.abort();
    await everywhere(nodes, needed(), 0);
  }),

  all.test('a stream is kept alive, and its demand ends with its client', async (t) => {
    const nodes = await startNodes(t, 2, '--worker-wait-secs', '120', '--sse-keepalive-secs', '1', '--admission', 'off');
    const client = new AbortController();
    const reader = (await stream(nodes[0], client.signal)).body.getReader();
    assert.match(Buffer.from((await reader.read()).value).toString(), /^: keep-alive/);
    await everywhere(nodes, needed(), 1);
    client.abort();
    await everywhere(nodes, needed(), 0);
  }),

  all.test('the wait ends with 503, and an unknown model neither waits nor gets a series', async (t) => {
    const [node] = await startNodes(t, 1, '--worker-wait-secs', '1');
    const began = performance.now();
    assert.equal((await chat(node)).status, 503);
    assert.ok(performance.now() - began >= 950);
    assert.equal((await chat(node, { model: 'invented' })).status, 503);
    const text = await metricsOf(node);
    assert.equal(valueIn(text, 'gv_queue_holds_total{class="default",reason="worker"}'), 1);
    assert.doesNotMatch(text, /invented/);
  }),

  all.test('by default nothing waits, and the counter keeps the refused requests', async (t) => {
    const [node] = await startNodes(t, 1);
    for (let i = 0; i < 3; i++) assert.equal((await chat(node)).status, 503);
    assert.equal((await fetch(`${node.url}/readiness`)).status, 503);
    assert.equal(valueIn(await metricsOf(node), UNSERVED), 3);
  }),

  all.test('the target of an alias is known, and its fallback goes before a wait', async (t) => {
    const [node] = await startNodes(t, 1, '--worker-wait-secs', '120', '--model-alias', 'coder=large',
      '--model-fallback', `large=${MODEL}`);
    await everywhere([node], 'gv_model_engines_needed{pool="regular",model="large"}', 0);
    await addEngine(t, node, ['--decode-ms', '1']);
    await everywhere([node], `gv_model_engines_ready{pool="regular",model="${MODEL}"}`, 1);
    assert.equal((await chat(node, { model: 'coder' })).status, 200);
    assert.equal(valueIn(await metricsOf(node), 'gv_model_requests_unserved_total{model="large"}'), 1);
  }),

  all.test('a pair asks for an engine in both pools, and waits for both', async (t) => {
    const nodes = await startNodes(t, 2, '--worker-wait-secs', '120', '--pd-disaggregation');
    const answer = chat(nodes[1]);
    await everywhere(nodes, needed('prefill'), 1);
    await everywhere(nodes, needed('decode'), 1);
    const port = await freePort();
    await addEngine(t, nodes[0], ['--role', 'prefill', '--bootstrap-port', `${port}`], { worker_type: 'prefill', bootstrap_port: port });
    await addEngine(t, nodes[0], ['--role', 'decode'], { worker_type: 'decode' });
    const { status, text } = await answer;
    assert.equal(status, 200, text);
  }),
]));
