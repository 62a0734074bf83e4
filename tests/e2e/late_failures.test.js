// An engine fails within the last events of a stream, when the client has all of the answer or nearly so.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine, startReadyNode } from './cluster.js';
import { APIS, control, isError, stream } from './turns.js';
import { until } from './until.js';
import { metricsOf } from './views.js';

const LAST_EVENTS = 3;

// The requests that have ended, and those of them that count as failures.
const countsOf = async (router) => {
  const text = await metricsOf(router);
  const sum = (name) => [...text.matchAll(new RegExp(`^${name}\\{endpoint="(?!local).* (\\d+)$`, 'gm'))]
    .reduce((total, [, value]) => total + Number(value), 0);
  return { ended: sum('gv_http_requests_total'), failed: sum('gv_http_failures_total') };
};

for (const kind of ['vllm', 'sglang']) {
  test(`a stream of ${kind} counts as a failure only if its client has got an error`, async (t) => {
    const engine = await startEngine(t, '--speed', '0', '--kind', kind, '--no-store');
    const router = await startReadyNode(t, '--worker-urls', engine.url, '--disable-circuit-breaker');
    await control(engine, 'turns', { turns: [{ text: 'It is so.' }] });
    const wrong = [];
    for (const api of APIS) {
      const { length } = (await stream(engine.url, api)).events;
      for (const how of ['error', 'close']) {
        for (let events = length - LAST_EVENTS; events <= length; events++) {
          const before = await countsOf(router);
          await control(engine, 'break', { at: 'event', events, how });
          const hasError = (await stream(router.url, api)).events.some(isError);
          const after = await until('its end', async () => {
            const counts = await countsOf(router);
            return counts.ended > before.ended && countsOf(router);
          });
          if (hasError !== after.failed > before.failed) wrong.push(`${api}: ${how} after ${events} of ${length} events`);
        }
      }
    }
    assert.deepEqual(wrong, []);
  });
}
