// A prefix that many running requests share takes memory once, so it is no reason to hold any of them back.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNodeFor } from './cluster.js';
import { follow, send } from './requests.js';
import { prose } from './sessions.js';
import { readUntil } from './until.js';
import { read, sumOf } from './views.js';

const [GROUPS, REQUESTS] = [8, 64];
const [PREFIX_TOKENS, QUESTION_TOKENS, CACHE_TOKENS, TOKEN_BYTES] = [6000, 200, 300000, 4];
const TRUE_SHARE = (GROUPS * PREFIX_TOKENS + REQUESTS * QUESTION_TOKENS) / CACHE_TOKENS;
const ORDERS = { 'group by group': (i) => Math.floor(i * GROUPS / REQUESTS), 'interleaved': (i) => i % GROUPS };

describe('long requests that fit only because they share prefixes all run', { concurrency: true }, () => {
  for (const [order, groupOf] of Object.entries(ORDERS)) {
    test(order, async (t) => {
      // No response ends during the test, and each request is sent once the one before has its first token.
      const engine = await startEngine(t, '--prefill-tps', '0', '--batch-tokens', '8192', '--decode-ms', '100', '--per-running-ms', '0',
        '--capacity-tokens', `${CACHE_TOKENS}`);
      const node = await startNodeFor(t, [engine]);
      const workerWhen = async (holds) => (await readUntil(() => read(node, 'workers'), ({ workers }) => holds(workers[0]))).workers[0];
      await workerWhen((worker) => worker.horizon_ms >= 0);
      for (let i = 0; i < REQUESTS; i++) {
        const messages = [{ role: 'system', content: prose(`group ${groupOf(i)}`, PREFIX_TOKENS * TOKEN_BYTES) },
          { role: 'user', content: prose(i, QUESTION_TOKENS * TOKEN_BYTES) }];
        const response = await send(node, '/v1/chat/completions', { messages, stream: true, max_tokens: 4000, ignore_eos: true });
        assert.equal(response.status, 200);
        follow(response);
      }
      const { working_set_share: share } = await workerWhen((worker) => worker.in_flight === REQUESTS && worker.working_set_share > TRUE_SHARE / 2);
      assert.ok(share < 2 * TRUE_SHARE, `the working set is ${share} of the cache`);
      assert.equal(await sumOf(node, 'gv_queue_holds_total{class="default",reason="memory"}'), 0);
    });
  }
});
