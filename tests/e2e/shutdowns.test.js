// vLLM shuts down in the middle of a turn, and ends its answer in good order. In the Responses API it even calls the
// answer completed. The requests have no temperature, so the router must continue it.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNode } from './cluster.js';
import { APIS, control, essenceOf, logOf, stream } from './turns.js';
import { until } from './until.js';
import { workersOf } from './views.js';

const calls = [{ name: 'f', arguments: { path: 'a b c d' } }, { name: 'f', arguments: { path: 'e f g h' } }];
const script = { turns: [{ reasoning: 'Is it so or not?', text: 'It is, and so on.', calls }], newlines: true };
const places = [{ at: 'reasoning' }, { at: 'text' }, { at: 'call', call: 0 }, { at: 'call', call: 1 }];

describe('a turn whose engine shuts down goes on at another', { concurrency: true }, () => {
  for (const api of APIS) {
    test(api, async (t) => {
      const count = places.length + 1;
      const engine = await startEngine(t, '--kind', 'vllm', '--enable-prompt-token-ids', '--speed', '0',
        '--count', `${count + 1}`);
      const urls = engine.urls.slice(1); // the first one stays up for the orders of this test
      const router = await startNode(t, '--worker-urls', ...urls, '--retry-initial-backoff-ms', '1');
      await until('known engines', async () => {
        const workers = await workersOf(router);
        return workers.filter((one) => one.is_healthy && one.runtime_type === 'vllm').length === count;
      });
      await control(engine, 'turns', script);
      const undisturbed = essenceOf((await stream(router.url, api)).events);
      for (const place of places) {
        await control(engine, 'break', { ...place, how: 'abort' });
        assert.deepEqual(essenceOf((await stream(router.url, api)).events), undisturbed);
      }
      const { broken, wrong } = await logOf(engine);
      assert.deepEqual({ broken, wrong }, { broken: places.length, wrong: 0 });
    });
  }
});
