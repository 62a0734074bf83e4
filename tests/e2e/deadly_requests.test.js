// One request kills at most three engines in its whole life, while planned moves of a long response are not limited.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startNodeFor } from './cluster.js';
import { APIS, ENDS, sample, startSamplingEngines } from './sampling_engines.js';
import { until } from './until.js';
import { workersOf } from './views.js';

const KILLED_MAX = 3;
const start = async (t, ...flags) => {
  const fleet = await startSamplingEngines(t, 8);
  return [await startNodeFor(t, [fleet], '--disable-circuit-breaker', '--retry-max-retries', '20', ...flags), fleet];
};
const drain = async (node, url) => {
  const response = await fetch(`${node.url}/grapevine/v1/drained/${encodeURIComponent(url)}`, { method: 'PUT' });
  assert.ok(response.ok, await response.text());
  await until('the drain', async () => (await workersOf(node)).some((worker) => worker.url === url && worker.status !== 'ready'));
};

describe('a request that kills engines', { concurrency: 3 }, () => {
  for (const [name, api] of Object.entries(APIS)) {
    test(`reaches three of eight, however much output comes between their deaths: ${name}`, async (t) => {
      const [node, fleet] = await start(t);
      fleet.api = api;
      const ends = Object.values(ENDS);
      for (let round = 0; round < 27; round++) {
        // The digits of the round in base 3 choose the ends. Later engines may die before any output.
        const plans = Array.from({ length: 9 }, (_, i) =>
          ({ after: i === 0 ? 2 : [2, 3, 0][(round * i + (round >> 2)) % 3], end: ends[Math.floor(round / 3 ** (i % 3)) % 3] }));
        const { error, hasStopped } = await sample(node, fleet, round % 5 === 4 ? 7 : undefined, ...plans);
        assert.equal(fleet.asked.length, KILLED_MAX, `round ${round}`);
        assert.match(error, /reason: repeated/);
        assert.ok(!hasStopped);
        assert.ok((await sample(node, fleet, undefined, ...plans.slice(0, KILLED_MAX - 1))).hasStopped, `round ${round}`);
      }
    });
  }

  test('has the deaths before its first output counted too', async (t) => {
    const [node, fleet] = await start(t);
    const plans = [0, 0, 2, 2, 2].map((after) => ({ after, end: ENDS.close }));
    assert.match((await sample(node, fleet, undefined, ...plans)).error, /reason: repeated/);
    assert.equal(fleet.asked.length, KILLED_MAX);
  });

  test('is told from a response that moves through five drains, also after two crashes', async (t) => {
    const [node, fleet] = await start(t, '--drain-timeout-secs', '0.01');
    const crash = { after: 1, end: ENDS.close };
    const moved = { after: 1, pause: (url) => drain(node, url), end: () => {} };
    assert.ok((await sample(node, fleet, undefined, crash, crash, ...Array(5).fill(moved))).hasStopped);
    assert.equal(fleet.asked.length, 8);
  });

  test('is told from a response whose engines are killed while they are drained', async (t) => {
    const [node, fleet] = await start(t);
    const killed = { after: 1, pause: (url) => drain(node, url), end: ENDS.close };
    assert.ok((await sample(node, fleet, undefined, ...Array(5).fill(killed))).hasStopped);
    assert.equal(fleet.asked.length, 6);
  });
});
