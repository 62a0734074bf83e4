// The life of one release of the chart; each test continues the one before. Started by packaging/helm/try.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { BIN, startEngine } from '../e2e/cluster.js';
import { workersOf } from '../e2e/views.js';
import { api, eventually, helm, killApiServer, run, startApiServer, startControlPlane, stopControlPlane } from './control_plane.js';
import { Kubelet, statusOf } from './kubelet.js';
import { CHART, checksOf } from './release.js';

const ENGINE_PODS = '/api/v1/namespaces/engines/pods';
const RING = '/run/mesh.keys';
const kubelet = new Kubelet('routers');
const { expectCluster, underLoad } = checksOf(kubelet);
const vinectl = (...words) => run(`${BIN}/vinectl`, ...words);
const ringSecret = () => ({ metadata: { name: 'mesh' }, data: { 'mesh.keys': readFileSync(RING, 'base64') } });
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

  it('has the version of the programs, and refuses a missing key ring and unknown values', async () => {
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
    await vinectl('keys', 'generate', RING);
    await api('POST', `${kubelet.base}/secrets`, ringSecret());
    await api('POST', `${kubelet.base}/secrets`, { metadata: { name: 'worker' }, stringData: { keys: 'key-of-the-engines' } });
    await helm('install', 'grapevine', CHART, '-n', 'routers', '--set', 'secrets.meshKeyring=mesh,secrets.workerApiKey=worker',
      '--set', 'workers.namespace=engines,workers.selector.example\\.org/app=engine,config.kubernetes_watch_secs=3');
    await expectCluster([a, b]);
    assert.ok(await kubelet.ready[0].probe('startupProbe') && await kubelet.ready[0].probe('livenessProbe'));
    await eventually(async () => {
      const { status } = await api('GET', '/apis/policy/v1/namespaces/routers/poddisruptionbudgets/grapevine');
      assert.equal(status.disruptionsAllowed, 1);
    });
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
      await eventually(async () => assert.deepEqual((await workersOf(pod)).map(({ status }) => status), ['ready', 'not_ready']));
    }
    await api('PATCH', `${ENGINE_PODS}/ready-c/status`, statusOf(host, true));
    await expectCluster([a, c]);
  }));

  it('rotates a key ring of root, mode 0440, on a read-only mount', (t) => underLoad(t, async () => {
    const step = async (...words) => {
      const printed = await vinectl('keys', 'edit', RING, ...words);
      const ring = [printed.match(/[0-9a-f]{16}/g), /(\w+) active/.exec(printed)[1]];
      await api('PUT', `${kubelet.base}/secrets/mesh`, ringSecret());
      await eventually(async () => {
        const { nodes } = JSON.parse(await vinectl('--endpoint', kubelet.ready[0].url, '-o', 'json', 'keys', 'list'));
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
    await helm('upgrade', 'grapevine', CHART, '-n', 'routers', '--reuse-values',
      '--set', 'workers.allNamespaces=true,config.max_payload_size=100000000');
    await eventually(() => assert.deepEqual(old.map((pod) => pod.child.exitCode), [0, 0, 0]));
    await expectCluster([a, c]);
  }));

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
    assert.equal((await workersOf(kubelet.ready[0]))[1].labels['smg.ai/pod-name'], 'ready-d');
  }));
});
