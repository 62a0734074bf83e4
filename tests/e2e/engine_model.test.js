// What nodes estimate of an engine's cache, batch limit and speed is shown with its source, and ends with the
// engine's process.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { needsRelease, releaseOf, startEngine, startReadyCluster, startReadyNode } from './cluster.js';
import { makeFolder } from './files.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { chat } from './requests.js';
import { prose } from './sessions.js';
import { readUntil, until, untilAll } from './until.js';
import { read } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const VLLM = '--kind vllm --enable-prompt-tokens-details';
const UNDERSTATED = '--capacity-tokens 200000 --told-tokens 3200';
const UNCACHED = '--capacity-tokens 0 --kv-tokens 500000';

const workerOf = async (node) => (await read(node, 'workers')).workers[0];
const workerWhen = (node, condition) => readUntil(() => workerOf(node), condition, 30);
const isAsStated = ({ trust, prefix_caching: caches }) => trust === 1 && caches;

const startAt = (t, port, flags) => startEngine(t, '--port', `${port}`, '--speed', '0', ...flags.split(' '));
const restart = async (t, engine, flags) => {
  await stop(engine, 'SIGKILL');
  return startAt(t, new URL(engine.url).port, flags);
};

// Sends 20 prompts of 250 tokens in turn, until every node has drawn a conclusion from the responses.
const teach = (nodes, hasLearned = (worker) => !isAsStated(worker)) => until('the nodes have measured the engine', async () => {
  for (let i = 0; i < 20; i++) assert.equal((await chat(nodes[i % nodes.length], { content: prose(i, 1000) })).status, 200);
  return (await Promise.all(nodes.map(workerOf))).every(hasLearned);
});

// Estimates are updated once a second, and an update that changes nothing leaves no sign to wait for.
const awaitUpdate = async (node) => {
  await sleep(2500);
  return workerOf(node);
};

// An engine and a node that has measured it, saved that, and stopped. `start` starts today's node in its place.
const saveMeasurements = async (t, flags, settings = {}) => {
  const engine = await startAt(t, await freePort(), flags);
  const nodeFlags = ['--worker-urls', engine.url, '--state-dir', makeFolder(), '--admission', 'off'];
  const node = await startReadyNode(t, settings, ...nodeFlags);
  await teach([node]);
  assert.equal(await stop(node), 0);
  return { engine, start: () => startReadyNode(t, ...nodeFlags) };
};

describe('measurements end with the process of their engine', { concurrency: 4 }, () => {
  for (const [kind, version] of [[VLLM], ['--kind sglang'], [VLLM, '0.7.0']]) {
    test(`a file of ${version ?? 'today'} keeps them until a restart with an eighth of the cache: ${kind}`, version && needsRelease(version), async (t) => {
      const { engine, start } = await saveMeasurements(t, `${kind} ${UNDERSTATED}`, version && { programs: releaseOf(version) });
      const node = await start();
      const kept = await awaitUpdate(node);
      assert.ok(kept.trust > 1 && kept.blocks > 0, JSON.stringify(kept));
      await stop(node, 'SIGKILL');
      await restart(t, engine, `${kind} --capacity-tokens 400`);
      const worker = await awaitUpdate(await start());
      assert.deepEqual([worker.trust, worker.blocks], [1, 0]);
      assert.equal(worker.estimates.cache_size.tokens, 400);
    });
  }

  test('an engine that no longer reports cached tokens is not taken to cache nothing', async (t) => {
    const { engine, start } = await saveMeasurements(t, `${VLLM} ${UNDERSTATED}`);
    await restart(t, engine, '--kind vllm');
    const node = await start();
    for (let i = 0; i < 100; i++) await chat(node, { content: prose(i % 2, 4000) });
    assert.ok(isAsStated(await awaitUpdate(node)));
  });

  test('an engine that cannot show that it has kept running is measured again', async (t) => {
    const { start } = await saveMeasurements(t, `--kind openai ${UNCACHED}`);
    assert.ok(isAsStated(await awaitUpdate(await start())));
  });

  for (const [kind, before, ...flags] of [[VLLM, UNDERSTATED], ['--kind openai', UNCACHED],
    ['--kind sglang --dp-size 2', UNCACHED], ['--kind sglang --dp-size 2', UNCACHED, '--dp-aware']]) {
    test(`all nodes drop them when one notices the restart: ${[kind, ...flags].join(' ')}`, async (t) => {
      const engine = await startAt(t, await freePort(), `${kind} ${before}`);
      const nodes = await startReadyCluster(t, 2, (name) => ['--worker-urls', engine.url, '--admission', 'off', ...flags,
        '--load-monitor-interval', '0', '--health-check-interval-secs', name === 'a' ? '0.2' : '3600']);
      await teach(nodes);
      await stop(engine, 'SIGKILL');
      await workerWhen(nodes[0], ({ status }) => status !== 'ready');
      await startAt(t, new URL(engine.url).port, `${kind} --capacity-tokens 400`);
      await untilAll('the estimates are as stated', nodes, async (node) => (await read(node, 'workers')).workers.every(isAsStated));
    });
  }

  test('a restart during a drain ends those of the speed and the batch limit, too', async (t) => {
    const engine = await startAt(t, await freePort(), `${VLLM} --speed 1 --max-running 2 --decode-ms 30 --prefill-tps 40000`);
    const node = await startReadyNode(t, '--worker-urls', engine.url, '--admission', 'off', '--load-monitor-interval', '0.1');
    const { estimates: fresh } = await awaitUpdate(node);
    let count = 0;
    await until('both are measured', async () => {
      await Promise.all(Array.from({ length: 8 }, () => chat(node, { content: prose(count++, 4000), max_tokens: 20, stream: true })));
      const { batch_limit: limit, speed } = (await workerOf(node)).estimates;
      return limit.requests === 2 && speed.output_token_ms !== fresh.speed.output_token_ms;
    });
    expectRun(await vinectlAt(node, 'workers'), 0, /CACHE-TOKENS +BATCH-LIMIT +TPOT/, / 524288 \(engine\) +2 \(measured\) +[\d.]+ ms \(measured\)/);
    expectRun(await vinectlAt(node, 'workers', 'drain', engine.url), 0);
    await restart(t, engine, VLLM);
    expectRun(await vinectlAt(node, 'workers', 'undrain', engine.url), 0);
    await workerWhen(node, ({ estimates }) => JSON.stringify(estimates) === JSON.stringify(fresh));
  });
});

// The engine caches blocks of 512 tokens, and has the labels of a vLLM that spreads each over eight GPUs.
const startContextParallel = async (t) => {
  const engine = await startAt(t, 0, `${VLLM} --block-tokens 512`);
  const labels = '{block_size="64",cache_hit_alignment_tokens="None",effective_attention_block_size="512"';
  const server = createServer(async (request, response) => {
    const body = request.method === 'POST' ? await buffer(request) : undefined;
    const own = await fetch(engine.url + request.url, { method: request.method, body }).catch(() => new Response('', { status: 502 }));
    response.writeHead(own.status, { 'content-type': own.headers.get('content-type') ?? 'text/plain' });
    response.end((await own.text()).replace('{block_size="512"', labels));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
};

test('with decode context parallelism, chats that fill no block do not look like a flush', async (t) => {
  const node = await startReadyNode(t, '--worker-urls', await startContextParallel(t));
  await awaitUpdate(node);
  for (const [seed, bytes] of [12000, 900, 1200, 1500, 1700, 1900].entries()) {
    for (let turn = 0; turn < 2; turn++) await chat(node, { content: prose(seed, bytes) });
  }
  const worker = await awaitUpdate(node);
  assert.doesNotMatch(worker.capacity_reason, /emptied/);
  assert.ok(isAsStated(worker) && worker.blocks > 12000 / 256);
  assert.equal(worker.estimates.cache_size.block_tokens, 512);
});
