// A node of today and one of 0.7.0 together keep an overloaded engine from thrashing. The engine is vLLM with its
// default flags, so only the node that polls it sees its misses directly.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { inMesh, needsRelease, releaseOf, startEngine, startReadyNode } from './cluster.js';
import { chat } from './requests.js';
import { prose } from './sessions.js';
import { readUntil, until } from './until.js';
import { awaitMembers, awaitMetric, statsOf, sumOf } from './views.js';

// The sessions need twice the cache and take turns, so that without admission control each is evicted before it returns.
const SESSIONS = 12;
const SESSION_TOKENS = 14000;
const WINDOW_TURNS = 5 * SESSIONS;

const runSession = async (nodes, session, statuses) => {
  for (let turn = 0; ; turn++) {
    const content = prose(session, 4 * SESSION_TOKENS + 20 * turn);
    statuses.push((await chat(nodes[(session + turn) % nodes.length], { content, stream: true, max_tokens: 10 })).status);
  }
};

const nextHitRate = async (engine) => {
  const before = await statsOf(engine);
  const after = await readUntil(() => statsOf(engine), ({ requests }) => requests >= before.requests + WINDOW_TURNS, 180);
  return (after.cached_tokens - before.cached_tokens) / (after.prompt_tokens - before.prompt_tokens);
};

describe('a cluster with a node of 0.7.0 avoids thrashing', { concurrency: true }, () => {
  for (const poller of ['old', 'new']) {
    test(`the ${poller} node polls the engine`, needsRelease('0.7.0'), async (t) => {
      const engine = await startEngine(t, '--kind', 'vllm', '--prefill-tps', '20000', '--decode-ms', '20',
        '--capacity-tokens', `${SESSIONS * SESSION_TOKENS / 2}`);
      const flagsOf = (name, seed) =>
        [...inMesh(name, seed), '--worker-urls', engine.url, '--load-monitor-interval', name === poller ? '1' : '10'];
      const old = await startReadyNode(t, { programs: releaseOf('0.7.0') }, ...flagsOf('old'));
      const nodes = [old, await startReadyNode(t, ...flagsOf('new', old))];
      await awaitMembers(nodes);
      const statuses = Array.from({ length: SESSIONS }, () => []);
      // A session ends when its node has gone.
      for (let session = 0; session < SESSIONS; session++) runSession(nodes, session, statuses[session]).catch(() => {});
      await until('every session has begun', () => statuses.every(({ length }) => length > 0), 180);
      const rates = [];
      await readUntil(async () => {
        rates.unshift(await nextHitRate(engine));
        return rates;
      }, ([last, previous]) => Math.min(last, previous) > 0.7, 120);
      t.diagnostic(`hit rates, the last first: ${rates.map((rate) => rate.toFixed(2))}`);
      assert.deepEqual(statuses.flat().filter((status) => status !== 200), []);
      for (const node of nodes) await awaitMetric(node, 'gv_queue_reason{key="regular::mock-model",reason="memory"} 1');
      const [oldPolls, newPolls] = await Promise.all(nodes.map((node) => sumOf(node, 'gv_engine_polls_total')));
      assert.equal(oldPolls > newPolls ? 'old' : 'new', poller);
    });
  }
});
