// Checks of a release of the chart with three nodes.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { sendChat } from '../e2e/requests.js';
import { expectWorkers } from '../e2e/views.js';
import { eventually } from './control_plane.js';

export const CHART = fileURLToPath(new URL('../../packaging/helm/grapevine', import.meta.url));

export const checksOf = (kubelet) => {
  const expectCluster = async (engines) => {
    await eventually(async () => {
      const logs = [...kubelet.pods.values()].map((pod) => pod.log.slice(-1500)).join('\n');
      assert.equal(kubelet.ready.length, 3, `${kubelet.lastError}\n${logs}`);
      await kubelet.ready[0].vinectl('wait', '--for', 'ready', '--nodes', '3');
    });
    for (const pod of kubelet.ready) await expectWorkers(pod, engines);
  };

  // All requests to ready pods must succeed while `action` runs.
  const underLoad = async (t, action) => {
    let isDone = false;
    const statuses = [];
    const load = async () => {
      for (; !isDone; await sleep(50)) {
        const answer = await sendChat(kubelet.ready[statuses.length % kubelet.ready.length], `prompt ${statuses.length}`);
        statuses.push(answer.status);
        await answer.text();
      }
    };
    await Promise.all([load(), action().finally(() => { isDone = true; })]);
    assert.deepEqual([...new Set(statuses)], [200]);
    t.diagnostic(`${statuses.length} requests`);
  };

  return { expectCluster, underLoad };
};
