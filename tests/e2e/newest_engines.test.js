// What the newest vLLM does otherwise than earlier ones, with its default flags.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { freePort, startEngine, startLogged, startRouter, until } from './programs.js';
import { APIS, control, essenceOf, isError, post, stream } from './turns.js';

const script = { turns: [{ reasoning: 'Is it so or not?', text: 'It is, and so on.', calls: [{ name: 'f' }] }], newlines: true };
const workersAt = (url) => fetch(`${url}/grapevine/v1/workers`).then((response) => response.json()).then(({ workers }) => workers, () => []);

// Two engines behind a router whose log is kept.
const start = async (t, ...flags) => {
  const engine = await startEngine('--kind', 'vllm', '--speed', '0', '--count', '2', ...flags);
  const port = await freePort();
  const node = startLogged(t, `${process.env.GV_BIN}/grapevine`, ['--host', '127.0.0.1', '--port', `${port}`,
    '--prometheus-host', '127.0.0.1', '--prometheus-port', '0', '--worker-urls', ...engine.urls], process.env, 'SIGKILL');
  const url = `http://127.0.0.1:${port}`;
  await until('two engines', async () => (await workersAt(url)).filter((worker) => worker.is_healthy).length === 2);
  await control(engine, 'turns', script);
  return { engine, node, url };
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
    test(`that refuses requests during a pause has not failed, and is soon left out: ${api}`, async () => {
      const engine = await startEngine('--kind', 'vllm', '--dev-mode', '--speed', '0', '--count', '2');
      const router = await startRouter('--worker-urls', ...engine.urls, '--policy', 'round_robin',
        '--health-check-interval-secs', '3600', '--load-monitor-interval', '3600', '--cb-failure-threshold', '1');
      const ready = async () => (await workersAt(router.url)).filter((worker) => worker.is_healthy).length;
      await until('two engines', async () => await ready() === 2);
      await post(`${engine.url}/pause`, {});
      await until('a refusal, unless the first poll of the load has found the pause', async () => {
        assert.deepEqual((await stream(router.url, api)).events.filter(isError), []);
        const page = await (await fetch(`${router.metrics}/metrics`)).text();
        return /^gv_upstream_errors_total/m.test(page) || await ready() === 1;
      });
      await until('the pause', async () => await ready() === 1, 20);
      assert.deepEqual((await workersAt(router.url)).map((worker) => worker.breaker), ['closed', 'closed']);
    });
  }

  test('tells the size of its host tier as SGLang does', async () => {
    const tiersOf = async (kind) => {
      const engine = await startEngine('--kind', kind, '--capacity-tokens', '4096', '--host-tokens', '16384');
      const router = await startRouter('--worker-urls', engine.url);
      return until('a host tier', async () =>
        (await workersAt(router.url))[0].cache_tiers?.find(({ tier }) => tier === 'host'), 20);
    };
    assert.deepEqual(await tiersOf('vllm'), await tiersOf('sglang'));
  });
});
