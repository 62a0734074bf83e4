// One order of waiting requests over three real nodes, and the views of it.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import OpenAI from 'openai';
import { inMesh, needsRelease, releaseOf, startNode } from './cluster.js';
import { hastened, longChat, startStuckCluster } from './queues.js';
import { until } from './until.js';
import { awaitMetric, metricsOf, overviewWhen, read } from './views.js';
import { vinectl, vinectlAt } from './vinectl.js';

const waitingAt = async (node) => (await read(node, 'queues')).waiting_here;
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

// The requests that wait at each node, once they are fewer than `count`. The numbers only fall, so two equal readings
// are of one moment.
const whenFewerWait = (nodes, count) => until(`fewer than ${count} wait`, async () => {
  const [one, other] = [await Promise.all(nodes.map(waitingAt)), await Promise.all(nodes.map(waitingAt))];
  return sum(one) < count && String(one) === String(other) && one;
});

// The tests mostly wait for timers of the product, so they run at once.
describe('requests that wait', { concurrency: true }, () => {
  // A rank is the position in which a request must go.
  // Deadlines count only within a minute, after which the request without a target would go first anyway.
  const target = (seconds) => ({ 'x-llm-d-slo-ttft-ms': seconds * 1000 });
  for (const [order, arrivals] of Object.entries({
    arrival: [1, 0, 2, 1].map((place, rank) => ({ place, rank })),
    deadlines: [{ place: 0, rank: 3 }, { place: 1, rank: 2, headers: target(59) },
      { place: 2, rank: 0, headers: target(45) }, { place: 0, rank: 1, headers: target(52) }],
  })) {
    test(`go in the order of ${order}, at whichever node`, async (t) => {
      const { nodes, send, blocker, awaitWaiting } = await startStuckCluster(t, 3);
      const places = [];
      const requests = [blocker];
      for (const [i, { place, rank, headers }] of arrivals.entries()) {
        places[rank] = place;
        requests[rank + 1] = send(nodes[place], headers);
        await awaitWaiting(i + 1);
        await setTimeout(300); // requests that arrive together have no order
      }
      // Two nodes may take the same room, but no request may pass one that ranks before it.
      for (let left = places.length; left > 0;) {
        requests.slice(0, requests.length - left).forEach((one) => one.destroy());
        const waiting = await whenFewerWait(nodes, left);
        left = sum(waiting);
        assert.deepEqual(waiting, nodes.map((_, i) => places.slice(places.length - left).filter((at) => at === i).length));
      }
    });
  }

  test('keep their place when an SDK times out and tries again at another node', async (t) => {
    const { nodes, send, blocker, awaitWaiting } = await startStuckCluster(t, 3);
    const [a, b, c] = nodes;
    // The SDK's timer runs out at once, but it ends a try only when the test lets it.
    const tries = [];
    const balanced = (url, init) => {
      const gate = new AbortController();
      const timedOut = init.signal.aborted || once(init.signal, 'abort');
      const node = [a, c, b][tries.length];
      tries.push({ timeOut: async () => { await timedOut; gate.abort(); } });
      return fetch(`${node.url}${new URL(url).pathname}`, { ...init, signal: gate.signal });
    };
    const client = new OpenAI({ baseURL: `${a.url}/v1`, apiKey: 'unused', timeout: 1, maxRetries: 2, fetch: balanced });
    const outcome = client.chat.completions.create({ ...JSON.parse(longChat()), stream: false }).catch((error) => error);
    const awaitAt = (numbers) => until(`${numbers} wait at the nodes`, async () =>
      String(await Promise.all(nodes.map(waitingAt))) === String(numbers));
    await awaitWaiting(1);
    // A place loses the time for which its news travel, which is less than two seconds.
    await until('the place is older than that', async () => (await read(a, 'queues')).queues[0].longest_wait_ms > 2500);
    [1, 2, 3].forEach(() => send(a));
    await awaitAt([4, 0, 0]);
    await tries[0].timeOut();
    await awaitAt([3, 0, 1]);
    await tries[1].timeOut();
    await awaitAt([3, 1, 0]);
    await until('a knows of a request that is older than its own', async () => {
      const [queue] = (await read(a, 'queues')).queues;
      return queue.longest_wait_ms > queue.tenants[0].longest_wait_ms + 100 && queue.waiting === 4;
    });
    blocker.destroy();
    assert.equal((await whenFewerWait(nodes, 4))[1], 0);
    await tries[2].timeOut();
    assert.ok(await outcome instanceof OpenAI.APIConnectionTimeoutError);
  });

  test('keep their place when an SDK is refused just before its timeout and tries again at another node', async (t) => {
    const { nodes, send, blocker, awaitWaiting } = await startStuckCluster(t, 2);
    const [a, b] = nodes;
    const refusals = [];
    const gate = new AbortController();
    // The SDK's pause is cut short. Its second try states the whole timeout, so it stays.
    const balanced = async (url, init) => {
      const headers = refusals.length > 0 ? init.headers : hastened(init.headers);
      const response = await fetch(`${nodes[refusals.length].url}${new URL(url).pathname}`, { ...init, headers, signal: gate.signal });
      refusals.push({ status: response.status, pause: Number(response.headers.get('retry-after')), text: await response.text() });
      await until('only the later requests wait', async () => await waitingAt(a) === 2);
      return new Response('{}', { status: response.status, headers: { 'retry-after-ms': '1' } });
    };
    const client = new OpenAI({ baseURL: `${a.url}/v1`, apiKey: 'unused', maxRetries: 1, fetch: balanced });
    const outcome = client.chat.completions.create({ ...JSON.parse(longChat()), stream: false }, { timeout: 500000 }).catch((error) => error);
    await until('the first try is refused', () => refusals.length > 0);
    assert.ok(refusals[0].status === 429 && refusals[0].pause >= 1);
    assert.match(refusals[0].text, /4 s by x-stainless-timeout.*expect to wait \d+ s more/);
    [1, 2].forEach(() => send(a));
    await awaitWaiting(3);
    await until('a knows of a request that is older than its own', async () => {
      const [queue] = (await read(a, 'queues')).queues;
      return queue.longest_wait_ms > queue.tenants[0].longest_wait_ms + 1000;
    });
    assert.equal(await waitingAt(b), 1);
    blocker.destroy();
    assert.equal((await whenFewerWait(nodes, 3))[1], 0);
    gate.abort();
    await outcome;
  });

  test('of a quiet tenant pass a flood at another node, and every view says who waits', async (t) => {
    const { nodes: [a, b, c], send, blocker, awaitWaiting } = await startStuckCluster(t, 3);
    const first = send(a, { 'x-tenant': 'flood' });
    await until('the first waits', () => waitingAt(a));
    [a, a, a].forEach((node) => send(node, { 'x-tenant': 'flood' }));
    await awaitWaiting(4);
    await setTimeout(300);
    send(c, { 'x-tenant': 'flood' });
    send(b, { 'x-tenant': 'bulky', 'x-smg-priority': 'bulk' });
    await awaitWaiting(6);

    const { admission, nodes, groups } = await overviewWhen(b, ({ admission: { queues: [queue] } }) =>
      queue.reason === 'prefill' && queue.longest_wait_ms >= 300);
    assert.deepEqual(admission.queues[0].classes, { system: 0, interactive: 0, default: 5, bulk: 1 });
    assert.deepEqual(admission.queues[0].tenants.map(({ tenant, waiting }) => [tenant, waiting]), [['flood', 5], ['bulky', 1]]);
    assert.deepEqual(nodes.map(({ queued }) => queued), [4, 1, 1]);
    assert.ok(Math.abs(groups[0].workers[0].working_set_share - 600000 / 4 / 2000000) < 0.02);
    for (const line of ['gv_queue_waiting{key="regular::mock-model",class="default",scope="cluster"} 5',
      'gv_queue_waiting{key="regular::mock-model",class="default",scope="node"} 0',
      'gv_queue_reason{key="regular::mock-model",reason="prefill"} 1', 'gv_queue_state{state="on"} 1']) {
      await awaitMetric(b, `${line}\n`);
    }
    assert.match((await vinectlAt(b, 'top')).out,
      /regular::mock-model: 6 queued for up to \S+; the first waits for prefill: every worker[^]*flood +default +5 [^]*bulky +bulk +1 /);
    assert.match((await vinectlAt(b, 'status')).out, /^waiting: 6 for regular::mock-model, .*\n(alarms: .*\n)?(healthy|SATURATED): /m);
    assert.match((await vinectl(['--endpoint', b.url, 'explain', '--priority', 'bulk', '--tenant', 'bulky', '-'], { input: longChat() })).out,
      /at c it would be queued for turn: .* Class bulk, 6 ahead, longest queue time .* s, expected queue time [\d.]+ s/);

    blocker.destroy();
    await until('the flood was served', async () => (await read(c, 'queues')).queues[0].tenants[0]?.served_tokens > 0);
    await awaitWaiting(5);
    send(b, { 'x-tenant': 'quiet' });
    await awaitWaiting(6);
    first.destroy();
    await whenFewerWait([a, b, c], 6);
    assert.deepEqual((await read(b, 'queues')).queues[0].tenants.map(({ tenant }) => tenant), ['bulky']);
  });

  for (const [what, signal] of [['killed', 'SIGKILL'], ['frozen', 'SIGSTOP']]) {
    test(`at a node that is ${what} hold up nobody`, async (t) => {
      const { nodes: [a, b], send, blocker, awaitWaiting } = await startStuckCluster(t, 3);
      send(a);
      await awaitWaiting(1);
      send(b, { 'x-smg-priority': 'bulk' });
      await awaitWaiting(2);
      a.child.kill(signal);
      blocker.destroy();
      await until('the request at b goes', async () => (await read(b, 'status')).in_flight === 1);
      await until('b counts no waiting request', async () => (await read(b, 'queues')).waiting === 0);
    });
  }

  test('are in one order with those at a node of 0.7.0', needsRelease('0.7.0'), async (t) => {
    const { engine, nodes: [a], send, blocker, awaitWaiting } = await startStuckCluster(t, 1);
    const old = await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', a), '--worker-urls', engine.url);
    await until('the old node knows the busy engine', async () =>
      (await read(old, 'workers')).workers.some(({ in_flight, horizon_ms }) => in_flight === 1 && horizon_ms >= 0));
    const requests = [blocker];
    for (const node of [a, old, a]) {
      requests.push(send(node));
      await awaitWaiting(requests.length - 1);
      await until('the old node counts it', async () => (await read(old, 'queues')).waiting === requests.length - 1);
      await setTimeout(300); // requests that arrive together have no order
    }
    // Two nodes may take the same room, but no request may pass an earlier one.
    for (let left = 3; left > 0;) {
      requests.slice(0, requests.length - left).forEach((one) => one.destroy());
      const waiting = await whenFewerWait([a, old], left);
      left = sum(waiting);
      assert.deepEqual(waiting, [[0, 0], [1, 0], [1, 1]][left]);
    }
    for (const node of [a, old]) assert.doesNotMatch(await metricsOf(node), /malformed\S* [1-9]/);
  });
});
