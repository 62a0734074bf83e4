// A site is a Kubernetes namespace with a release of the chart, the objects of docs/deploy/gateways.md, and a gateway of each kind.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { BIN } from '../e2e/cluster.js';
import { freePort } from '../e2e/ports.js';
import { awaitWorkers, sumOf } from '../e2e/views.js';
import { api, eventually, helm, run } from '../helm/control_plane.js';
import { Kubelet } from '../helm/kubelet.js';
import { startEnvoy } from './envoy.js';
import { options } from './options.js';
import { startTraefik } from './traefik.js';

export const CHART = fileURLToPath(new URL('../../packaging/helm/grapevine', import.meta.url));
const apiVersion = 'gateway.networking.k8s.io/v1';
const RING = '/run/mesh.keys';
const vinectl = (...words) => run(`${BIN}/vinectl`, ...words);

const define = async (folder, pattern) => {
  for (const name of readdirSync(folder).filter((one) => pattern.test(one))) {
    await api('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', readFileSync(`${folder}/${name}`, 'utf8'));
  }
};

// What all sites share.
export const installDefinitions = async () => {
  if (options.envoy) await define(`${options['envoy-gateway']}/charts/gateway-helm/charts/crds/crds/generated`, /trafficpolicies/);
  await define(`${options['gateway-api']}/config/crd/standard`, /k8s\.io_[a-z]+\.yaml/);
  await eventually(() => api('POST', `/apis/${apiVersion}/gatewayclasses`,
    { apiVersion, kind: 'GatewayClass', metadata: { name: 'traefik' }, spec: { controllerName: 'traefik.io/gateway-controller' } }));
  await api('POST', '/api/v1/nodes', { metadata: { name: 'machine' } }); // pods on an unknown machine get no endpoints
  await vinectl('keys', 'generate', RING);
};

// Creates the objects of the manual as they are written. Returns their specs by kind, as the API server has stored them.
// Both gateways share the route, and envoy.js reads only its first rule.
const applyManual = async (namespace) => {
  const page = readFileSync(new URL('../../docs/deploy/gateways.md', import.meta.url), 'utf8');
  const [, traefikRule] = /^```yaml\n( +- matches:[^]*?)^```/m.exec(page);
  const specs = {};
  for (const yaml of [...page.matchAll(/^```yaml\n(apiVersion[^]*?)^```/gm)].flatMap(([, block]) => block.split('---\n'))) {
    const [, version, kind] = /^apiVersion: (.*)\nkind: (.*)/.exec(yaml);
    if (version.includes('envoyproxy') && !options.envoy) continue;
    const plural = `${kind.toLowerCase().replace(/y$/, 'ie')}s`;
    specs[kind] = (await api('POST', `/apis/${version}/namespaces/${namespace}/${plural}?fieldValidation=Strict`,
      kind === 'HTTPRoute' ? yaml + traefikRule : yaml)).spec;
  }
  return specs;
};

const installChart = async ({ namespace, protocol, engines, config = {} }) => {
  await api('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
  await api('POST', `/api/v1/namespaces/${namespace}/secrets`,
    { metadata: { name: 'mesh' }, data: { 'mesh.keys': readFileSync(RING, 'base64') } });
  writeFileSync(`/run/${namespace}.json`, JSON.stringify({
    secrets: { meshKeyring: 'mesh' },
    workers: { urls: engines.map(({ url }) => url) },
    service: protocol === 'h2c' ? { appProtocol: 'kubernetes.io/h2c' } : {},
    config: { log_json: true, ...config },
  }));
  await helm('install', 'grapevine', CHART, '-n', namespace, '-f', `/run/${namespace}.json`,
    ...options.set.flatMap((value) => ['--set', value]));
};

export const logOf = (pod) => pod.log.split('\n').slice(0, -1).map((line) => JSON.parse(line));

// Waits until requests to the gateway reach each of the pods.
export const awaitRoutes = (gateway, pods) => eventually(async () => {
  const path = `/v1/models/through-${new URL(gateway.url).port}`;
  await (await fetch(gateway.url + path)).text();
  assert.ok(pods.every((pod) => pod.log.includes(path)), `${gateway.name} does not reach all nodes:\n${gateway.log}`);
});

// The site ends with the test `t`.
export const startSite = async (t, wanted) => {
  const { namespace, protocol, engines } = wanted;
  await installChart(wanted);
  const kubelet = new Kubelet(namespace);
  kubelet.run();
  t.after(() => { kubelet.isStopped = true; });
  const port = Number(await freePort());
  await api('POST', `/apis/${apiVersion}/namespaces/${namespace}/gateways`, { apiVersion, kind: 'Gateway', metadata: { name: 'my-gateway' },
    spec: { gatewayClassName: 'traefik', listeners: [{ name: 'web', protocol: 'HTTP', port }] } });
  const specs = await applyManual(namespace);
  await eventually(async () => {
    assert.equal(kubelet.ready.length, 3, [kubelet.lastError, ...[...kubelet.pods.values()].map(({ log }) => log)].join('\n'));
  });
  kubelet.isPaused = true; // its polling is costly, and only a restart needs it
  const gateways = [await startTraefik(t, namespace, port), ...(options.envoy ? [await startEnvoy(t, namespace, specs)] : [])];
  await Promise.all(kubelet.ready.map((pod) => eventually(() => awaitWorkers(pod, engines.length))));
  await Promise.all(gateways.map((gateway) => awaitRoutes(gateway, kubelet.ready)));

  // Runs a test for each gateway, in turn or at once.
  const testOf = (name, check) => (gateway) => t.test(`${gateway.name}: ${name}`, (one) => check(gateway, one));
  const inTurn = async (name, check) => { for (const gateway of gateways) await testOf(name, check)(gateway); };
  const atOnce = (name, check) => Promise.all(gateways.map(testOf(name, check)));
  const awaitWaiting = (count) => eventually(async () => {
    const counts = await Promise.all(kubelet.ready.map((pod) => sumOf(pod, 'gv_requests_awaiting_worker')));
    assert.equal(counts.reduce((sum, one) => sum + one), count);
  });
  return { namespace, protocol, kubelet, specs, gateways, inTurn, atOnce, awaitWaiting };
};
