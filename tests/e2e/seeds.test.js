// A response with a seed that fails over is the undisturbed one, or ends in an error. It is never another text.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNodeFor } from './cluster.js';
import { send } from './requests.js';
import { APIS, ENDS, sample, startSamplingEngines, WORDS } from './sampling_engines.js';
import { sumOf } from './views.js';
import { until } from './until.js';

const start = async (t, api, ...flags) => {
  const fleet = Object.assign(await startSamplingEngines(t, 3), { api });
  return [await startNodeFor(t, [fleet], '--disable-circuit-breaker', ...flags), fleet];
};

describe('failover with a seed', { concurrency: 3 }, () => {
  for (const [name, api] of Object.entries(APIS)) {
    test(`gives the undisturbed text, wherever it breaks and however the next engine groups its words: ${name}`, async (t) => {
      const [node, fleet] = await start(t, api);
      for (let after = 1; after < WORDS; after++) {
        const seed = after - 1;
        const undisturbed = await sample(node, fleet, seed);
        const end = Object.values(ENDS)[after % 3];
        for (const step of after === 1 ? [1] : [1, 2, 5]) {
          assert.deepEqual(await sample(node, fleet, seed, { after, end }, { step }), undisturbed, `after ${after}, step ${step}`);
        }
        const again = { after: 1 + (after * 5) % (WORDS - 1), end: ENDS.close };
        assert.deepEqual(await sample(node, fleet, seed, { after, end }, again), undisturbed, `after ${after} and ${again.after}`);
      }
    });

    test(`is cut if the other engines sample differently, or stop early: ${name}`, async (t) => {
      const [node, fleet] = await start(t, api);
      const { text: whole } = await sample(node, fleet, 7);
      const stopEarly = { after: 0, end: (response) => response.end(`${api.write([900], 0, 1)}data: [DONE]\n\n`) };
      for (const [after, other] of [[1, { drift: 1 }], [5, { drift: 1, step: 3 }], [WORDS - 1, { drift: 1 }], [4, stopEarly]]) {
        const { text, error, hasStopped } = await sample(node, fleet, 7, { after, end: ENDS.close }, ...Array(9).fill(other));
        assert.equal(text, whole.slice(0, after * ' w900'.length));
        assert.match(error, /reason: refused/);
        assert.ok(!hasStopped);
      }
    });

    test(`appends the text as before without a seed, or with -1 or null: ${name}`, async (t) => {
      const [node, fleet] = await start(t, api);
      for (const seed of [undefined, null, -1]) assert.ok((await sample(node, fleet, seed, { after: 3, end: ENDS.close })).hasStopped);
      await until('three are resumed by text', async () => await sumOf(node, 'gv_stream_continuation_ways_total{way="text"}') === 3);
    });
  }

  test('is replayed within reasoning and after a tool call too, in each API with a chat template', async (t) => {
    const engine = await startEngine(t, '--kind', 'vllm', '--count', '2', '--enable-prompt-token-ids', '--speed', '0', '--exact-tokens');
    const node = await startNodeFor(t, [engine], '--disable-circuit-breaker');
    const control = (path, body) => fetch(`${engine.url}/_mock/${path}`, { method: 'POST', body: JSON.stringify(body) });
    const calls = [{ name: 'read', arguments: { path: 'a' } }, { name: 'read', arguments: { path: 'b' } }];
    for (const path of ['/v1/chat/completions', '/v1/responses', '/v1/messages']) {
      for (const at of ['reasoning', 'text', 'call']) {
        await control('turns', { turns: [{ reasoning: 'I have to think about this first.', text: 'Now I will read both files.', calls }] });
        await control('break', { at, call: 1 });
        const limit = { [path === '/v1/responses' ? 'max_output_tokens' : 'max_tokens']: 500 };
        const text = await (await send(node, path, { stream: true, seed: 7, ...limit })).text();
        assert.doesNotMatch(text, /incomplete: |WRONG/);
        const { answers } = await (await fetch(`${engine.url}/_mock/turns`)).json();
        assert.deepEqual(answers.map(({ way, broken }) => [way, broken]), [['fresh', true], ['fresh', false]], `${path} in ${at}`);
      }
    }
  });
});
