// A model whose requests wait is a warning with its cause in every view, and fails no probe.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startMember } from './cluster.js';
import { jsonLinesOf, makeFolder } from './files.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { awaitMetric, overviewWhen } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

// Fails unless the exit code is 0.
const vinectl = async (node, ...words) => {
  const result = await vinectlAt(node, ...words);
  expectRun(result, 0);
  return result.out;
};

// A node with a mock for each of `mocks`, which are their flags.
const startFleet = async (t, mocks, ...flags) => {
  const engines = await Promise.all(mocks.map((mock) => startEngine(t, ...mock.split(' '))));
  const urls = engines.flatMap((engine) => engine.urls);
  const node = await startMember(t, 'a', null, '--worker-urls', ...urls, '--load-monitor-interval', '1', '--scaling-window-secs', '1', ...flags);
  await overviewWhen(node, ({ summary }) => summary.includes(`${urls.length} of ${urls.length} workers`));
  return { ...node, urls };
};

const STREAM = { stream: true, stream_options: { include_usage: true } };

// Each client sends `requestOf(client, turn)` again and again, until the node has gone.
const load = (node, count, requestOf) => {
  const run = async (client) => {
    for (let turn = 0; ; turn++) await chat(node, { ...STREAM, ...requestOf(client, turn) });
  };
  for (let client = 0; client < count; client++) run(client).catch(() => {});
};

const saturationFor = async (node, cause) =>
  (await overviewWhen(node, ({ groups }) => groups[0].saturation?.cause === cause)).groups[0].saturation;

describe('why it is slow', { concurrency: true }, () => {
  test('two engines with 4 places each and 120 requests', async (t) => {
    const node = await startFleet(t, ['--count 2 --max-running 4 --decode-ms 100'], '--admission', 'off');
    load(node, 120, (client) => ({ content: `${client}`, max_tokens: 4000 }));
    await saturationFor(node, 'queue');
    const seen = await overviewWhen(node, ({ groups }) => groups[0].saturation?.more_engines === 41);
    assert.deepEqual([seen.state, seen.saturated, seen.groups[0].engines_needed], ['healthy', true, 43]);
    await awaitMetric(node, 'gv_model_saturated{key="regular::mock-model",cause="queue"} 1\n');
    await awaitMetric(node, 'gv_model_engines_needed{pool="regular",model="mock-model"} 43\n');
    for (const text of await Promise.all(['status', 'top'].map((command) => vinectl(node, command)))) {
      assert.match(text, /^warning: .*\n.*112 wait at engines and 0 at nodes, 8 run\..*\n(.*address 127\.0\.0\.1\.\n)? +next: Add 41 engines to the 2\.$/m);
      assert.match(text, /\nSATURATED: mock-model is saturated: requests queue up; .*\n$/);
      assert.match(text, /^mock-model +regular +2\/2 +43 \(assumed\) +120 +112 /m);
    }
    for (const command of ['top', 'events']) {
      assert.match(await vinectl(node, command), /^ *\w+ +warning +1 +Model mock-model is saturated: Requests queue/m);
    }
    assert.deepEqual(JSON.parse(await vinectl(node, 'events', '--filter', 'LEVEL=over', '-o', 'json')), { node: 'a', events: [] });
  });

  test('prompts that fill the KV memory', async (t) => {
    const node = await startFleet(t, ['--count 2 --kv-tokens 12000 --decode-ms 100']);
    load(node, 40, (client, turn) => ({ content: `${client} ${turn} vine `.repeat(700), max_tokens: 30 }));
    assert.match((await saturationFor(node, 'kv_memory')).remedy, /more KV memory/);
  });

  test('one slow worker', async (t) => {
    const node = await startFleet(t, ['--max-running 4 --decode-ms 50', '--max-running 4 --decode-ms 500'], '--policy', 'round_robin');
    load(node, 24, (client, turn) => ({ content: `${client} ${turn}`, max_tokens: 3 }));
    const { worker, remedy } = await saturationFor(node, 'slow_worker');
    assert.equal(worker, node.urls[1]);
    assert.ok(remedy.includes(worker));
  });

  test('caches that are far smaller than they say', async (t) => {
    const node = await startFleet(t, ['--count 2 --max-running 2 --prefill-tps 5000 --kv-tokens 500000 --capacity-tokens 2000 --told-tokens 500000']);
    const requestOf = (client, turn) => ({ content: `${`${client} vine `.repeat(600)}${turn}` });
    // A miss counts only if the earlier prompt cannot still be queued. So all first turns end before the load begins, and
    // the evidence does not depend on how closely the clients start.
    await Promise.all(Array.from({ length: 60 }, (_, client) => chat(node, { ...STREAM, ...requestOf(client, 'x') })));
    load(node, 60, requestOf);
    assert.match((await saturationFor(node, 'cache_misses')).remedy, /prefix caching/);
  });

  test('the quantiles of the cluster and of each model are within 10 % of the access log', async (t) => {
    const folder = makeFolder();
    const node = await startFleet(t, ['--model quick --decode-ms 3', '--model slow --decode-ms 60'], '--access-log', `${folder}/log`, '--log-json');
    await Promise.all(['quick', 'slow'].flatMap((model) => Array.from({ length: 31 }, (_, i) =>
      chat(node, { ...STREAM, model, content: `${i} vine `.repeat(5 * i), max_tokens: 5 }))));
    const lines = await until('all lines', () => {
      const found = jsonLinesOf(`${folder}/log`).filter(({ model }) => model);
      return found.length === 62 && found;
    });
    // Requests that waited in the last second still raise the percentiles.
    const seen = await overviewWhen(node, ({ traffic }) => !traffic.unanswered);
    for (const { model, traffic } of [seen, ...seen.groups]) {
      for (const [name, field] of [['first_token', 'ttft_ms'], ['between_tokens', 'between_tokens_ms']]) {
        const times = lines.filter((line) => !model || line.model === model).map((line) => line[field]).sort((a, b) => a - b);
        for (const percent of [50, 95]) {
          // Where the rank is whole, all between two neighbours is such a quantile. The first bucket ends at 0.1 ms.
          const rank = times.length * percent / 100;
          const [least, most, shown] = [times[Math.ceil(rank) - 1], times[Math.floor(rank)], traffic[`${name}_p${percent}_ms`]];
          assert.ok(shown >= 0.9 * least - 0.1 && shown <= 1.1 * most + 0.1, `${model} ${name} p${percent}: ${shown}, log: ${least}`);
        }
      }
    }
    const top = await vinectl(node, 'top');
    assert.match(top, /^slow +regular +1\/1 .*\dm?s$/m);
    assert.ok(top.match(/ 200 .* (\d+)$/gm).some((row) => Number(row.split(' ').at(-1)) > 1));
  });
});
