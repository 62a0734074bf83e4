// `helm upgrade` replaces the three nodes under load. Neither the clients nor the gateways retry.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, answerTo, assertWhole, startClients } from '../../e2e/answers.js';
import { startEngine } from '../../e2e/cluster.js';
import { prose } from '../../e2e/sessions.js';
import { sumOf } from '../../e2e/views.js';
import { eventually, helm } from '../../helm/control_plane.js';
import { LAG_MS } from '../options.js';
import { CHART, awaitRoutes, logOf } from '../site.js';

// Short requests meet every moment of a drain, long answers outlast the node's port, and long prompts wait in its queue.
const startLoads = ({ name, url }) => {
  const send = (number, asked) => answerTo(url, { ...KINDS[number % KINDS.length], ...asked }).then(assertWhole);
  return [
    startClients(3, (number) => sleep((number * 7) % 300).then(() => send(number, { prompt: prose(number % 30, 2000), tokens: 1 }))),
    startClients(8, (number) => send(number, { model: 'slow', tokens: 100 + (number * 7) % 25 })),
    startClients(6, (number) => send(number, { model: 'full', prompt: prose(name + number, 400000) })),
  ];
};

// The seconds from a node's signal to the arrival of its last request.
const lastArrivalAt = (pod) => {
  const lines = logOf(pod);
  const arrivals = lines.filter(({ method }) => method === 'POST').map((line) => Date.parse(line.time) - line.total_ms);
  return (Math.max(...arrivals) - Date.parse(lines.find(({ event }) => event === 'node.signaled').time)) / 1000;
};

export const restart = async (t, startSite) => {
  const engines = [await startEngine(t, '--speed', '0'),
    await startEngine(t, '--model', 'slow', '--decode-ms', '200', '--per-running-ms', '0'),
    await startEngine(t, '--model', 'full', '--prefill-tps', '100000', '--capacity-tokens', '400000')];
  const { namespace, kubelet, gateways, inTurn } = await startSite(engines);
  kubelet.isPaused = false;
  const old = kubelet.ready;
  const loads = new Map(gateways.map((gateway) => [gateway, startLoads(gateway)]));
  try {
    await eventually(async () => assert.ok(await sumOf(old.at(-1), 'gv_queue_holds_total') > 0));
    await helm('upgrade', 'grapevine', CHART, '-n', namespace, '--reuse-values', '--set', 'podAnnotations.restarted=once');
    for (const pod of old.toReversed()) await eventually(() => assert.ok(pod.hasEnded));
    await eventually(() => assert.equal(kubelet.ready.length, 3));
    await Promise.all(gateways.map((gateway) => awaitRoutes(gateway, kubelet.ready)));
  } finally {
    await Promise.all([...loads.values()].flat().map((load) => load.end()));
  }

  await inTurn('a rolling restart loses no request', (gateway, one) => {
    one.diagnostic(`short requests, long answers, long prompts: ${loads.get(gateway).map(({ sent }) => sent).join(', ')}`);
    const errors = loads.get(gateway).flatMap((load) => load.errors);
    const failed = [...kubelet.pods.values()].flatMap(logOf).filter(({ outcome = 'ok' }) => outcome !== 'ok');
    assert.ok(errors.length === 0, [...errors, gateway.log, ...failed.map((line) => JSON.stringify(line))].join('\n'));
  });
  await t.test('requests have waited, and gateways have sent to a node after its signal', (one) => {
    const waited = old.flatMap(logOf).filter(({ queue_ms }) => queue_ms > 0).length;
    const seconds = old.map(lastArrivalAt);
    one.diagnostic(`${waited} waited; the last arrived ${seconds.map((each) => each.toFixed(1)).join(', ')} s after the signals`);
    assert.ok(waited > 0 && (LAG_MS === 0 || seconds.some((each) => each > 0)));
    assert.deepEqual(old.map(({ child }) => child.exitCode), [0, 0, 0]);
  });
};
