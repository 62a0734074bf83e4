// What the newest vLLM does otherwise than earlier ones, with its default flags.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNode, startNodeFor } from './cluster.js';
import { APIS, control, essenceOf, isError, post, stream } from './turns.js';
import { until } from './until.js';
import { metricsOf, read } from './views.js';

const script = { turns: [{ reasoning: 'Is it so or not?', text: 'It is, and so on.', calls: [{ name: 'f' }] }], newlines: true };
const workersAt = async (node) => (await read(node, 'workers')).workers;

// Two engines behind a router.
const start = async (t, ...flags) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--speed', '0', '--count', '2', ...flags);
  const node = await startNodeFor(t, [engine], { hasDefaults: true });
  await control(engine, 'turns', script);
  return { engine, node, url: node.url };
};

describe('vLLM', { concurrency: true }, () => {
  for (const api of APIS) {
    test(`that ignores token ids makes the log name its flag: ${api}`, async (t) => {
      const { engine, node, url } = await start(t);
      await control(engine, 'break', { at: 'reasoning' });
      await stream(url, api);
      await node.logged(/WARN stream\.token_ids_ignored .*worker=\S+ advice=.*--enable-prompt-token-ids/);
    });
  }

  for (const [name, more] of Object.entries({ between_tools: { thinking: { type: 'between_tools' } }, min_tokens: { min_tokens: 5 } })) {
    test(`with that flag continues a message with ${name}`, async (t) => {
      const { engine, node, url } = await start(t, '--enable-prompt-token-ids');
      const undisturbed = (await stream(url, 'messages', more)).events;
      await control(engine, 'break', { at: 'text' });
      const { events } = await stream(url, 'messages', more);
      assert.deepEqual(events.filter(isError), []);
      assert.deepEqual(essenceOf(events), essenceOf(undisturbed));
      await node.logged(/stream\.continued .*way=tokens/);
      assert.doesNotMatch(node.log, /token_ids_ignored/);
    });
  }

  for (const api of APIS) {
    test(`that refuses requests during a pause has not failed, and is soon left out: ${api}`, async (t) => {
      const engine = await startEngine(t, '--kind', 'vllm', '--dev-mode', '--speed', '0', '--count', '2');
      const router = await startNode(t, '--worker-urls', ...engine.urls, '--policy', 'round_robin',
        '--health-check-interval-secs', '3600', '--load-monitor-interval', '3600', '--cb-failure-threshold', '1');
      const ready = async () => (await workersAt(router)).filter((worker) => worker.is_healthy).length;
      await until('two engines', async () => await ready() === 2);
      await post(`${engine.url}/pause`, {});
      await until('a refusal, unless the first poll of the load has found the pause', async () => {
        assert.deepEqual((await stream(router.url, api)).events.filter(isError), []);
        const page = await metricsOf(router);
        return /^gv_upstream_errors_total/m.test(page) || await ready() === 1;
      });
      await until('the pause', async () => await ready() === 1, 20);
      assert.deepEqual((await workersAt(router)).map((worker) => worker.breaker), ['closed', 'closed']);
    });
  }

  test('tells the size of its host tier as SGLang does', async (t) => {
    const tiersOf = async (kind) => {
      const engine = await startEngine(t, '--kind', kind, '--capacity-tokens', '4096', '--host-tokens', '16384');
      const router = await startNode(t, '--worker-urls', engine.url);
      return until('a host tier', async () =>
        (await workersAt(router))[0]?.cache_tiers?.find(({ tier }) => tier === 'host'));
    };
    assert.deepEqual(await tiersOf('vllm'), await tiersOf('sglang'));
  });
});
