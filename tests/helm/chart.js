// The life of one release of the chart; each test continues the one before. Started by packaging/helm/try.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { BIN, startEngine } from '../e2e/cluster.js';
import { bearer, read, workersOf } from '../e2e/views.js';
import { api, eventually, helm, killApiServer, run, startApiServer, startControlPlane, stopControlPlane } from './control_plane.js';
import { Kubelet, statusOf } from './kubelet.js';
import { CHART, checksOf } from './release.js';

const ENGINE_PODS = '/api/v1/namespaces/engines/pods';
const MONITOR_CRD = {
  metadata: { name: 'servicemonitors.monitoring.coreos.com' },
  spec: { group: 'monitoring.coreos.com', scope: 'Namespaced', names: { plural: 'servicemonitors', kind: 'ServiceMonitor' },
    versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } } }] },
};
const RING = '/run/mesh.keys';
const kubelet = new Kubelet('routers');
const { expectCluster, underLoad } = checksOf(kubelet);
const vinectl = (...words) => run(`${BIN}/vinectl`, ...words);
const secretOf = async (name) => Object.fromEntries(Object.entries((await api('GET', `${kubelet.base}/secrets/${name}`)).data)
  .map(([entry, value]) => [entry, atob(value)]));
const editSecret = (name, stringData) => api('PATCH', `${kubelet.base}/secrets/${name}`, { stringData });
const upgrade = (...flags) => helm('upgrade', 'grapevine', CHART, '-n', 'routers', '--reuse-values', ...flags);
const statusFor = async (key, url, method) => (await fetch(url, { method, headers: bearer(key) })).status;
const [a, b, c] = await Promise.all([1, 2, 3].map((n) => startEngine({ after }, '--host', `127.0.2.${n}`, '--port', '8000')));

const addPod = async (name, engine) => {
  const spec = { nodeName: 'machine', containers: [{ name: 'engine', image: 'engine' }] };
  await api('POST', ENGINE_PODS, { metadata: { name, labels: { 'example.org/app': 'engine' } }, spec });
  if (engine) await api('PATCH', `${ENGINE_PODS}/${name}/status`, statusOf(new URL(engine.url).hostname, true));
};

describe('the chart', () => {
  before(async () => {
    await startControlPlane();
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await api('POST', '/api/v1/namespaces', { metadata: { name: 'routers', labels } });
    await api('POST', '/api/v1/namespaces', { metadata: { name: 'engines' } });
    await eventually(() => addPod('ready-a', a)); // once the namespace has its service account
    await addPod('ready-b', b);
    for (let i = 0; i < 100; i++) await addPod(`pending-${i}`); // the first page of a list
    kubelet.run();
  });

  after(() => {
    kubelet.isStopped = true;
    stopControlPlane();
  });

  it('has the version of the programs, and refuses unknown values, and to make a key ring without a cluster', async () => {
    const [, version] = /appVersion: (\S+)/.exec(await helm('show', 'chart', CHART));
    assert.ok((await vinectl('--version')).includes(version));
    await helm('lint', '--strict', CHART, '--set', 'secrets.meshKeyring=mesh');
    await assert.rejects(helm('template', CHART), /vinectl keys generate/);
    await assert.rejects(helm('template', CHART, '--set', 'replicas=1,workers.selektor.a=b'), /selektor/);
    assert.match(await helm('template', CHART, '--set', 'replicas=1,serviceMonitor.enabled=true'), /kind: ServiceMonitor/);
  });

  it('writes numbers in selectors as they were given', async () => {
    writeFileSync('/run/values.yaml', 'replicas: 1\nworkers: {selector: {rev: 20261225, index: 0, leader: true}}\n');
    assert.match(await helm('template', CHART, '-f', '/run/values.yaml'), /- index=0\s+- leader=true\s+- rev=20261225\n/);
  });

  it('grants the right to watch pods wherever the configuration looks for them', async () => {
    const roleOf = async (values) => {
      const text = await helm('template', CHART, '-n', 'routers', '--set', `replicas=1,${values}`);
      const [, kind, metadata] = /^kind: (\w*Role)\nmetadata:([^]*?)^rules:/m.exec(text) ?? [];
      assert.match(text, new RegExp(`automountServiceAccountToken: ${kind !== undefined}`));
      return [kind, /namespace: (\S+)/.exec(metadata)?.[1]];
    };
    const inEngines = 'config.service_discovery_namespace=engines';
    assert.deepEqual(await roleOf('workers.urls={http://engine}'), [undefined, undefined]);
    assert.deepEqual(await roleOf('workers.selector.a=b'), ['Role', 'routers']);
    assert.deepEqual(await roleOf(`workers.selector.a=b,${inEngines}`), ['Role', 'engines']);
    assert.deepEqual(await roleOf(`config.service_discovery=true,${inEngines}`), ['Role', 'engines']);
    assert.deepEqual(await roleOf('config.discovery_provider=kubernetes'), ['ClusterRole', undefined]);
  });

  it('starts three routers that find each other and the engines of another namespace', async () => {
    await api('POST', `${kubelet.base}/secrets`, { metadata: { name: 'worker' }, stringData: { keys: 'key-of-the-engines' } });
    await helm('install', 'grapevine', CHART, '-n', 'routers', '--set', 'secrets.workerApiKey=worker',
      '--set', 'workers.namespace=engines,workers.selector.example\\.org/app=engine,config.kubernetes_watch_secs=3');
    await expectCluster([a, b]);
    assert.ok(await kubelet.ready[0].probe('startupProbe') && await kubelet.ready[0].probe('livenessProbe'));
    await eventually(async () => {
      const { status } = await api('GET', '/apis/policy/v1/namespaces/routers/poddisruptionbudgets/grapevine');
      assert.equal(status.disruptionsAllowed, 1);
    });
  });

  it('lets only its admin key change anything, its read-only key read, and vinectl in a pod do both', async () => {
    const { 'admin.key': admin, 'read-only.key': reader } = await secretOf('grapevine-operators');
    for (const pod of kubelet.ready) {
      const statusesOf = (url, method) => Promise.all([undefined, reader, admin].map((key) => statusFor(key, url, method)));
      assert.deepEqual(await statusesOf(`${pod.url}/workers`), [401, 200, 200]);
      assert.deepEqual(await statusesOf(`${pod.metrics}/metrics`), [401, 200, 200]);
      assert.deepEqual(await statusesOf(`${pod.url}/grapevine/v1/reload`, 'POST'), [401, 403, 200]);
    }
    assert.match(await kubelet.ready[0].vinectl('status'), /healthy: 3 nodes/);
    await kubelet.ready[0].vinectl('models', 'alias', 'coder', 'mock-model');
  });

  it('gives the ServiceMonitor the read-only key, or asks for one', async () => {
    const render = (values) => helm('template', 'grapevine', CHART, '-n', 'routers', '--dry-run=server', '-s', 'templates/servicemonitor.yaml',
      '--set', `serviceMonitor.enabled=true,${values}`);
    await api('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', MONITOR_CRD);
    await eventually(async () => assert.match(await render('replicas=3'), /credentials: {name: grapevine-operators, key: read-only\.key}/));
    await assert.rejects(render('secrets.controlPlaneApiKeys=own'), /metrics need an operator's key/);
    const own = await render('secrets.controlPlaneApiKeys=own,serviceMonitor.endpoint.authorization.credentials.name=scraper');
    assert.deepEqual(own.match(/credentials:\s+.*/g).map((text) => text.split(/\s+/).at(-1)), ['scraper']);
  });

  it('puts no key into a ConfigMap', async () => {
    const text = await helm('template', CHART, '--set', 'replicas=1,config.tenant_api_keys={acme:key-of-acme}');
    assert.deepEqual(text.split(/^---$/m).filter((object) => object.includes('key-of-acme')).map((object) => /^kind: (.*)/m.exec(object)[1]), ['Secret']);
    assert.doesNotMatch(text, /configMap/i);
  });

  it('revokes a key that is deleted from its Secret, without a restart', async () => {
    const { keys, 'admin.key': admin } = await secretOf('grapevine-operators');
    await editSecret('grapevine-operators', { keys: keys.replace(admin, 'another-admin-key'), 'admin.key': 'another-admin-key' });
    for (const pod of kubelet.ready) {
      await eventually(async () => assert.equal(await statusFor(admin, `${pod.url}/workers`), 401));
      assert.equal(await statusFor('another-admin-key', `${pod.url}/workers`), 200);
    }
  });

  it('follows engines that start and terminate', (t) => underLoad(t, async () => {
    await addPod('ready-c', c);
    await api('DELETE', `${ENGINE_PODS}/ready-b`);
    await expectCluster([a, c]);
  }));

  it('keeps an engine that is not ready, and sends it nothing', (t) => underLoad(t, async () => {
    const host = new URL(c.url).hostname;
    await api('PATCH', `${ENGINE_PODS}/ready-c/status`, statusOf(host, false));
    for (const pod of kubelet.ready) {
      await eventually(async () => assert.deepEqual((await workersOf(pod, pod.key)).map(({ status }) => status), ['ready', 'not_ready']));
    }
    await api('PATCH', `${ENGINE_PODS}/ready-c/status`, statusOf(host, true));
    await expectCluster([a, c]);
  }));

  it('rotates a key ring of root, mode 0440, on a read-only mount', (t) => underLoad(t, async () => {
    writeFileSync(RING, (await secretOf('grapevine-keyring'))['mesh.keys'], { mode: 0o600 });
    const step = async (...words) => {
      const printed = await vinectl('keys', 'edit', RING, ...words);
      const ring = [printed.match(/[0-9a-f]{16}/g), /(\w+) active/.exec(printed)[1]];
      await editSecret('grapevine-keyring', { 'mesh.keys': readFileSync(RING, 'utf8') });
      await eventually(async () => {
        const { nodes } = JSON.parse(await kubelet.ready[0].vinectl('-o', 'json', 'keys', 'list'));
        assert.deepEqual(nodes.map(({ keys, active }) => [keys, active]), [ring, ring, ring]);
      });
      return ring[0];
    };
    const [old, fresh] = await step('add');
    await step('use', fresh);
    await step('retire', old);
    await expectCluster([a, c]);
    kubelet.ready.forEach((pod) => assert.doesNotMatch(pod.log, /mesh.refused|kubernetes.failed/));
  }));

  it('replaces all routers in an upgrade to all namespaces', (t) => underLoad(t, async () => {
    const old = kubelet.ready;
    await upgrade('--set', 'workers.allNamespaces=true,config.max_payload_size=100000000');
    await eventually(() => assert.deepEqual(old.map((pod) => pod.child.exitCode), [0, 0, 0]));
    await expectCluster([a, c]);
  }));

  it('keeps the edited keys over an upgrade and a rollback', async () => {
    await upgrade('--set', 'service.port=8080');
    await helm('rollback', 'grapevine', '-n', 'routers');
    assert.equal((await secretOf('grapevine-keyring'))['mesh.keys'], readFileSync(RING, 'utf8'));
    assert.equal((await secretOf('grapevine-operators'))['admin.key'], 'another-admin-key');
  });

  it('keeps its state when all pods are deleted at once', async () => {
    const old = kubelet.ready;
    await api('DELETE', `${kubelet.base}/pods`);
    await Promise.all(old.map((pod) => pod.ended));
    await expectCluster([a, c]);
    for (const pod of kubelet.ready) {
      assert.deepEqual((await read(pod, 'models', pod.key)).rules.map(({ name }) => name), ['coder']);
      assert.match(pod.log, /routing\.restored/);
      assert.doesNotMatch(pod.log, /(WARN|ERROR) (state|operator_key)\./);
    }
  });

  it('takes a killed router back under its name, at another address', async () => {
    const [pod] = kubelet.ready;
    pod.child.kill('SIGKILL');
    await api('DELETE', `${kubelet.base}/pods/${pod.name}`);
    await expectCluster([a, c]);
  });

  it('routes while the API is down, and follows it again afterwards', (t) => underLoad(t, async () => {
    killApiServer();
    await eventually(() => kubelet.ready.forEach((pod) => assert.match(pod.log, /kubernetes.failed.*was refused/)));
    await startApiServer();
    await addPod('ready-d', b);
    await expectCluster([a, b, c]);
    assert.equal((await workersOf(kubelet.ready[0], kubelet.ready[0].key))[1].labels['smg.ai/pod-name'], 'ready-d');
  }));
});
