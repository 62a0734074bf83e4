// A bulk tenant floods a node up to its limits of memory and connections, and an interactive client still gets its answer.
// The engine has one slot, which requests without an end hold until the test cancels them.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { request } from 'node:http';
import { test } from 'node:test';
import { startEngine, startReadyNode } from './cluster.js';
import { until } from './until.js';
import { read } from './views.js';

const MiB = 1024 * 1024;
const BLOCKERS = 3;
const chat = (bytes, more) => JSON.stringify({ model: 'mock-model', max_tokens: 1, ...more,
  messages: [{ role: 'user', content: randomBytes(bytes / 2).toString('hex') }] });

const startBlockedNode = async (t, limit) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--max-running', '1', '--prefill-tps', '0', '--decode-ms', '2',
    '--output-tokens-max', '120000');
  const node = await startReadyNode(t, '--worker-urls', engine.url, '--threads', '3', '--load-monitor-interval', '0.1',
    '--swap-share', '0.01', '--trust-tenant-header',
    '--tenant-header-name', 'x-tenant', '--tenant-max-class', 'evals=bulk', 'chat=interactive', ...limit);
  const calls = [];
  // A node that refuses a body before its end may reset the connection, so that the client misses the 503.
  const send = (tenant, body) => {
    const headers = { 'x-tenant': tenant, 'x-smg-priority': 'interactive' };
    const one = request(`${node.url}/v1/chat/completions`, { method: 'POST', headers, agent: false });
    const call = { cancel: () => one.destroy() };
    one.on('error', () => { call.status ??= 503; }).on('response', (response) => {
      call.status = response.statusCode;
      response.on('error', () => {}).resume();
    });
    one.end(body);
    calls.push(call);
    return call;
  };
  const inFlight = async () => (await read(node, 'workers')).workers[0].in_flight;
  // Nothing is answered meanwhile, so every request that was not refused is at the engine or in the queue.
  const settle = () => until('each request waits, runs or was refused', async () =>
    await inFlight() + (await read(node, 'queues')).waiting_here === calls.filter(({ status }) => status !== 503).length);
  const blockers = Array.from({ length: BLOCKERS }, () => send('chat', chat(10, { max_tokens: 120000 })));
  await until('the node knows that the engine is full', async () => {
    const response = await fetch(`${node.metrics}/grapevine/v1/explain?tenant=evals`, { method: 'POST', body: chat(10) });
    return (await response.json()).queue?.reason === 'slots';
  });
  return { node, send, settle, inFlight, unblock: () => blockers.forEach((call) => call.cancel()) };
};

// A body may hold twice its size, so only the `kept` oldest prompts are sure to fit. They are sent one by one, and the
// rest all at once.
const loads = [
  { limit: ['--max-buffer-memory', 16 * MiB], count: 140, bytes: 100000, kept: 60 },
  { limit: ['--max-buffer-memory', 16 * MiB], count: 300, bytes: 100000, kept: 60 },
  { limit: ['--max-buffer-memory', 16 * MiB], count: 30, bytes: 1000000, kept: 5 },
  { limit: ['--max-buffer-memory', 4 * MiB], count: 300, bytes: 20000, kept: 40 },
  { limit: ['--max-connections', 64], count: 200, bytes: 2000, kept: 50 },
];

for (const { limit, count, bytes, kept } of loads) {
  test(`${count} bulk prompts of ${bytes} bytes keep their order with ${limit.join(' ')}`, async (t) => {
    const { send, settle, inFlight, unblock } = await startBlockedNode(t, limit.map(String));
    const bulk = [];
    while (bulk.length < count) {
      bulk.push(send('evals', chat(bytes)));
      if (bulk.length <= kept || bulk.length === count) await settle();
    }
    const urgent = send('chat', chat(bytes));
    await settle();
    const atEngine = await inFlight() - BLOCKERS;
    unblock();
    await until('every request has ended', () => [urgent, ...bulk].every(({ status }) => status));
    const served = bulk.filter(({ status }) => status === 200).length;
    assert.equal(urgent.status, 200);
    assert.ok(atEngine < served / 2, `${atEngine} of ${served} requests were at the engine`);
    assert.deepEqual(bulk.filter(({ status }, i) => status !== 200 && (i < kept || status !== 503)), []);
    assert.ok(served < count || count * bytes < limit[1] && limit[0] === '--max-buffer-memory', 'the limit holds');
  });
}

test('a bulk request with a short prompt waits for a slot by the length of its answer', async (t) => {
  const { node, send, inFlight } = await startBlockedNode(t, []);
  send('evals', chat(10, { max_tokens: 1000 }));
  await until('it has waited for far longer than its prefill is worth', async () =>
    (await read(node, 'queues')).queues[0]?.longest_wait_ms > 1000);
  assert.equal(await inFlight(), BLOCKERS);
});
