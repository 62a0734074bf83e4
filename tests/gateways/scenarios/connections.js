// Idle connections from a gateway to the nodes. If a node closes one of HTTP/1.1 just as the gateway sends on it, that request is
// lost, because gateways do not repeat a POST.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { answerTo, assertWhole } from '../../e2e/answers.js';
import { startEngine } from '../../e2e/cluster.js';
import { api, run } from '../../helm/control_plane.js';

const burst = (url, count) => Promise.all(Array.from({ length: count }, () => answerTo(url, {})));

// The local addresses of the gateway's connections to nodes.
const connectionsOf = async ({ child }) => (await run('ss', '-Htnp', 'state', 'established', 'dport', '=', '30000')).split('\n')
  .filter((line) => line.includes(`pid=${child.pid},`)).map((line) => line.split(/\s+/)[2]).sort();

export const idle = async (t, startSite) => {
  const site = await startSite([await startEngine(t)]);
  await site.atOnce('the nodes leave it to the gateway to close idle connections', async (gateway) => {
    (await burst(gateway.url, 60)).forEach(assertWhole);
    const open = await connectionsOf(gateway);
    assert.ok(open.length >= 3);
    await sleep(80000); // shorter than Traefik's idle timeout
    assert.deepEqual(await connectionsOf(gateway), open);
    (await burst(gateway.url, 60)).forEach(assertWhole);
    const { data } = await api('GET', `${site.kubelet.base}/secrets/grapevine-config`);
    assert.ok(Number(/client_idle_timeout_secs: (\d+)/.exec(atob(data['grapevine.yaml']))[1]) > gateway.idleSeconds);
  });
};

// The nodes close first, several times a second.
export const race = async (t, startSite) => {
  const site = await startSite([await startEngine(t, '--speed', '0')], { client_idle_timeout_secs: 0.3 });
  const isH2c = site.protocol === 'h2c';
  await site.atOnce(`a node that closes first ${isH2c ? 'loses no request' : 'causes no error but 502 or 503'}`, async ({ name, url }, one) => {
    if (name === 'Traefik' && isH2c) one.todo('Traefik can fail with "invalid Read on closed Body" when a connection ends');
    const answers = [];
    for (let round = 0; round < 100; round++) {
      answers.push(...await burst(url, 8));
      await sleep(280 + (round * 7) % 120);
    }
    const lost = answers.filter(({ status }) => status !== 200);
    one.diagnostic(`${lost.length} of ${answers.length} requests were lost`);
    answers.filter(({ status }) => isH2c || ![502, 503].includes(status)).forEach(assertWhole);
  });
};
