// What nodes conclude about caches that they cannot see: a hybrid model with MTP, and a shared store without a label.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNodeFor } from './cluster.js';
import { addWorker, send } from './requests.js';
import { prose } from './sessions.js';
import { until } from './until.js';
import { awaitWorkers, read, statsOf } from './views.js';

const POLLING = ['--load-monitor-interval', '0.2'];
const chatOf = (seed, tokens) => [{ role: 'user', content: prose(seed, 4 * tokens) }];
const takeTurn = async (node, messages, max_tokens = 2) => {
  const response = await send(node, '/v1/chat/completions', { messages, max_tokens });
  assert.equal(response.status, 200);
  const { content } = (await response.json()).choices[0].message;
  messages.push({ role: 'assistant', content }, { role: 'user', content: prose(messages.length, 100) });
};

describe('an engine that drops the last block of each hit keeps its cache and its size', { concurrency: true }, () => {
  for (const [name, flags] of Object.entries({ 'cached tokens': ['--enable-prompt-tokens-details'], counters: [] })) {
    test(`judged by ${name}`, async (t) => {
      const engine = await startEngine(t, '--speed', '0', '--profile', 'hybrid', '--block-tokens', '1648', '--mtp',
        '--capacity-tokens', '4000000', ...flags);
      const node = await startNodeFor(t, [engine], ...POLLING);
      const long = chatOf('long', 20000);
      for (let i = 0; i < 3; i++) await takeTurn(node, long);
      const chats = Array.from({ length: 24 }, (_, i) => chatOf(i, 2500));
      // The size is estimated once a second, so the traffic must span some of those.
      const end = Date.now() + 4000;
      for (let round = 0; round < 6 || Date.now() < end; round++) {
        for (const chat of chats) await takeTurn(node, round < 6 ? chat : [...chat]);
      }
      const [{ estimates, capacity_tokens }] = (await read(node, 'workers')).workers;
      assert.ok(estimates.cache_size.tokens > 0.9 * capacity_tokens, JSON.stringify(estimates.cache_size));
      assert.doesNotMatch(node.log, /worker.emptied/);
    });
  }
});

// How many sessions follow depends on speeds, so the simulator tests that (tests/sim/test_lab_stores.c).
describe('a session moves to an engine that joins, to try a store without a label', { concurrency: true }, () => {
  for (const [kind, ...flags] of [['sglang'], ['vllm', '--enable-prompt-tokens-details']]) {
    test(kind, async (t) => {
      const { urls } = await startEngine(t, '--kind', kind, '--count', '4', '--speed', '4', '--shared-store-tokens', '4000000', ...flags);
      // vLLM shows its connector only after a request, so here only a load poll can find it.
      const node = await startNodeFor(t, [{ urls: urls.slice(0, 3) }], ...POLLING, '--health-check-interval-secs', '3600');
      const chats = Array.from({ length: 24 }, (_, i) => chatOf(i, 4000));
      const round = () => Promise.all(chats.map((chat) => takeTurn(node, chat, 100)));
      for (let i = 0; i < 4; i++) await round();
      await addWorker(node, { url: urls[3] });
      await awaitWorkers(node, 4);
      await until('the store is measured', async () => {
        await round();
        return (await read(node, 'workers')).workers[0].kv_store?.measured && (await statsOf({ url: urls[3] })).requests > 0;
      });
    });
  }
});
