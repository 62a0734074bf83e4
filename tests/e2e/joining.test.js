// A node that joins a cluster, as in a rolling restart, while an engine is too busy to answer health checks.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startEngine, startMember } from './cluster.js';
import { addWorker, chat } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { until } from './until.js';
import { awaitWorkers } from './views.js';

const PATIENT = ['--health-check-timeout-secs', '600', '--mesh-sync-timeout-secs', '600'];
const quick = await startEngine({ after });
const isReady = async (node) => (await fetch(`${node.url}/readiness`)).ok;

// The first node uses both engines. The second lists those that `listedOf` gives, and learns of the others from the mesh.
// Its health checks of the busy engine get no answer until `release()`.
const join = async (t, listedOf) => {
  let held;
  let release;
  const url = await listen(t, async (request, response) => {
    if (request.url === '/health') await held;
    if (request.method === 'POST') sendJson(response, 200, {});
    else answerProbe(request, response, { id: 'busy' });
  });
  const first = await startMember(t, 'first', null, ...PATIENT, '--worker-urls', quick.url);
  await addWorker(first, { url });
  await awaitWorkers(first, 2);
  held = new Promise((resolve) => { release = resolve; });
  const second = await startMember(t, 'second', first, ...PATIENT, ...listedOf(url).flatMap((one) => ['--worker-urls', one]));
  return { second, release };
};

describe('a node that joins', { concurrency: true }, () => {
  for (const [what, listedOf] of Object.entries({ 'all workers': (url) => [quick.url, url], 'another worker': () => [quick.url], 'no worker': () => [] })) {
    test(`and lists ${what} holds requests until it has checked those that the cluster uses`, async (t) => {
      const { second, release } = await join(t, listedOf);
      const answer = chat(second, { model: 'busy' });
      await sleep(4000); // twice as long as a node waits for other workers
      assert.equal(await isReady(second), false);
      release();
      assert.deepEqual(await answer, { status: 200, text: '{}' });
      assert.equal(await isReady(second), true);
    });
  }

  test('begins without a worker that it cannot check within 30 s', async (t) => {
    const startedAt = performance.now();
    const { second } = await join(t, () => [quick.url]);
    await until('the node is ready', () => isReady(second), 120);
    assert.ok(performance.now() - startedAt >= 30000);
    assert.equal((await chat(second)).status, 200);
  });
});
