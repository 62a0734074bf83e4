// Requests that wait, for the tests of queues. The engine never ends a prefill, and a router gives it one long prompt at
// a time. So the next request goes exactly when the test cancels the one before.
import { randomBytes } from 'node:crypto';
import { request } from 'node:http';
import { startEngine, startReadyCluster } from './cluster.js';
import { untilAll } from './until.js';
import { read } from './views.js';

// The engine's share for requests without room lets such a prompt go only after minutes.
export const longChat = (model = 'mock-model') => JSON.stringify({ model, stream: true,
  messages: [{ role: 'user', content: randomBytes(300000).toString('hex') }] });

// The headers of an SDK, with a hundredth of the timeout that it states. So its own timer plays no part on a slow machine.
export const hastened = (given) => {
  const headers = new Headers(given);
  headers.set('x-stainless-timeout', headers.get('x-stainless-timeout') / 100);
  return headers;
};

export const startStuckCluster = async (t, count, ...more) => {
  const engine = await startEngine(t, '--prefill-tps', '1', '--batch-tokens', '16', '--capacity-tokens', '2000000');
  const flags = ['--worker-urls', engine.url, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
    '--swap-share', '0.01', ...more];
  const nodes = await startReadyCluster(t, count, flags);
  const everyNode = (what, path, holds) => untilAll(what, nodes, async (node) => holds(await read(node, path)));
  await everyNode('the size of the cache is known', 'workers', ({ workers }) => workers[0]?.horizon_ms >= 0);

  // Returns the request; destroy() cancels it.
  const send = (node, headers = {}) => {
    const one = request(`${node.url}/v1/chat/completions`, { method: 'POST', headers, agent: false });
    one.on('error', () => {}).on('response', (response) => response.on('error', () => {}).resume());
    return one.end(longChat());
  };
  const awaitWaiting = (number) => everyNode(`${number} wait`, 'queues', ({ waiting }) => waiting === number);
  const blocker = send(nodes.at(-1));
  await everyNode('the engine is busy', 'workers', ({ workers }) => workers[0].in_flight === 1);
  return { engine, nodes, send, blocker, awaitWaiting };
};
