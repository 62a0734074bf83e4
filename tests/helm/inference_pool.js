// The life of an InferencePool under a release with the values of docs/start/migrate-from-llm-d.md. Each test continues
// the one before. Started by tests/helm/inference_pool.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { BIN, startEngine } from '../e2e/cluster.js';
import { api, eventually, helm, killApiServer, run, startApiServer, startControlPlane, stopControlPlane } from './control_plane.js';
import { Kubelet, statusOf } from './kubelet.js';
import { CHART, checksOf } from './release.js';

const [POOL_CRD, ROUTE_CRD] = process.argv.slice(2).map((path) => readFileSync(path, 'utf8'));
const GROUP = 'inference.networking.k8s.io';
const CRDS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
const POOLS = `/apis/${GROUP}/v1/namespaces/llm/inferencepools`;
const ROLE = '/apis/rbac.authorization.k8s.io/v1/namespaces/llm/roles/llm-grapevine-pools';
const ROUTES = '/apis/gateway.networking.k8s.io/v1/namespaces/llm/httproutes';
const kubelet = new Kubelet('llm');
const { expectCluster, underLoad } = checksOf(kubelet);
const [a, a2, b, b2, c] = await Promise.all([[1, 8000], [1, 8001], [2, 8000], [2, 8001], [3, 8000]]
  .map(([host, port]) => startEngine({ after }, '--host', `127.0.2.${host}`, '--port', `${port}`)));

const addPod = async (name, engine, labels) => {
  const spec = { nodeName: 'gpu-machine', containers: [{ name: 'engine', image: 'engine' }] };
  await api('POST', `${kubelet.base}/pods`, { metadata: { name, labels: { app: 'qwen', 'llm-d.ai/role': 'decode', ...labels } }, spec });
  await api('PATCH', `${kubelet.base}/pods/${name}/status`, statusOf(new URL(engine.url).hostname, true));
};

const specOf = (track, ...ports) => ({ selector: { matchLabels: { app: 'qwen', track } }, targetPorts: ports.map((number) => ({ number })) });
const createPool = (spec) => api('POST', POOLS, { apiVersion: `${GROUP}/v1`, kind: 'InferencePool', metadata: { name: 'qwen' }, spec });
const editPool = (spec) => api('PATCH', `${POOLS}/qwen`, { spec });
const deploy = (...flags) => helm('upgrade', '--install', 'grapevine', CHART, '-n', 'llm', '-f', '/run/values.yaml',
  '--set', 'secrets.meshKeyring=mesh,config.kubernetes_watch_secs=3,config.discovery_settle_secs=1', ...flags);

const statusText = async () => (await [...kubelet.pods.values()][0].vinectl('status').catch(({ stdout }) => stdout)).replace(/\s+/g, ' ');
const expectNoProblem = () => eventually(async () => assert.doesNotMatch(await statusText(), /InferencePool/));
const expectAdvice = (advice) => eventually(async () => {
  assert.equal(kubelet.pods.size, 3, kubelet.lastError);
  kubelet.pods.forEach((pod) => assert.match(pod.log, advice));
  assert.match(await statusText(), advice);
});

describe('an InferencePool', () => {
  before(async () => {
    await startControlPlane();
    await api('POST', CRDS, ROUTE_CRD);
    await api('POST', '/api/v1/namespaces', { metadata: { name: 'llm' } });
    await eventually(() => addPod('a', a, { track: 'stable' })); // once the namespace has its service account
    await addPod('b', b, { track: 'canary' });
    await run(`${BIN}/vinectl`, 'keys', 'generate', '/run/mesh.keys');
    await api('POST', `${kubelet.base}/secrets`, { metadata: { name: 'mesh' }, data: { 'mesh.keys': readFileSync('/run/mesh.keys', 'base64') } });
    const page = readFileSync(new URL('../../docs/start/migrate-from-llm-d.md', import.meta.url), 'utf8');
    writeFileSync('/run/values.yaml', /^```yaml\n([^]*?)^```/m.exec(page)[1]);
    // This is how kubelet tells a pod its namespace. /run is this test's own.
    mkdirSync('/run/secrets/kubernetes.io/serviceaccount', { recursive: true });
    writeFileSync('/run/secrets/kubernetes.io/serviceaccount/namespace', 'llm');
    await eventually(() => api('GET', ROUTES));
    await deploy();
    kubelet.run();
  });

  after(() => {
    kubelet.isStopped = true;
    stopControlPlane();
  });

  it('gets a Role in its namespace, however the values name that', async () => {
    const rolesOf = async (values) => [...(await helm('template', CHART, '-n', 'own', '--set', `replicas=1,${values}`))
      .matchAll(/^kind: \w*Role\n[^]*?^---/gm)].map(([role]) => `${/namespace: (\S+)/.exec(role)?.[1]} ${/resourceNames: (.*)/.exec(role)?.[1] ?? 'pods'}`).sort();
    assert.deepEqual(await rolesOf('workers.inferencePools={a,x/b,c}'), ['own ["a","c"]', 'x ["b"]']);
    assert.deepEqual(await rolesOf('workers.inferencePools={a},workers.namespace=x'), ['x ["a"]']);
    assert.deepEqual(await rolesOf('config.inference_pool=a,config.service_discovery_namespace=x'), ['x ["a"]']);
    assert.deepEqual(await rolesOf('workers.inferencePools={x/a},workers.selector.k=v'), ['own pods', 'x ["a"]']);
    assert.deepEqual(await rolesOf('workers.inferencePools={a},serviceAccountName=mine'), []);
  });

  it('is the only pool that the nodes may read, and they cannot change it', async () => {
    const may = async (verb, name, namespace = 'llm') => (await api('POST', '/apis/authorization.k8s.io/v1/subjectaccessreviews', {
      spec: { user: 'system:serviceaccount:llm:grapevine', resourceAttributes: { group: GROUP, resource: 'inferencepools', verb, name, namespace } },
    })).status.allowed;
    assert.deepEqual(await Promise.all([may('watch', 'qwen'), may('watch', 'other'), may('patch', 'qwen'), may('watch', 'qwen', 'default')]),
      [true, false, false, false]);
  });

  it('is awaited with the fix for a missing CRD, and then for a missing resource', async () => {
    await expectAdvice(/Install the CRD/);
    await api('POST', CRDS, POOL_CRD);
    await expectAdvice(/Create it, or correct --inference-pool/);
    await createPool(specOf('stable', 8000));
    await expectCluster([a]);
    await expectNoProblem();
  });

  it('is followed through edits of its ports and its selector', (t) => underLoad(t, async () => {
    await editPool(specOf('stable', 8000, 8001));
    await expectCluster([a, a2]);
    await editPool(specOf(null, 8000, 8001));
    await expectCluster([a, a2, b, b2]);
    await editPool(specOf('canary', 8000));
    await expectCluster([b]);
  }));

  it('can move to other pods in one edit', async () => {
    await editPool(specOf('stable', 8000));
    await expectCluster([a]);
  });

  it('leaves its workers when it is deleted, and its pods are still followed', (t) => underLoad(t, async () => {
    await api('DELETE', `${POOLS}/qwen`);
    await expectAdvice(/Create it, or correct --inference-pool/);
    await addPod('c', c, { track: 'stable' });
    await expectCluster([a, c]);
    await createPool(specOf(undefined, 8000));
    await expectCluster([a, b, c]);
    await expectNoProblem();
  }));

  it('leaves its workers while the permission is withdrawn', (t) => underLoad(t, async () => {
    const { rules } = await api('GET', ROLE);
    await api('PATCH', ROLE, { rules: rules.slice(0, 1) });
    await expectAdvice(/list and watch inferencepools/);
    await expectCluster([a, b, c]);
    await api('PATCH', ROLE, { rules });
    await expectNoProblem();
  }));

  it('leaves its workers while the API is down, and is followed again afterwards', (t) => underLoad(t, async () => {
    killApiServer();
    await expectAdvice(/check the API server/);
    await expectCluster([a, b, c]);
    await startApiServer();
    await eventually(() => editPool(specOf('stable', 8000)));
    await expectCluster([a, c]);
    await expectNoProblem();
  }));

  it('shares the HTTPRoute by weights, whose change restarts no node', async () => {
    const backends = async () => (await api('GET', `${ROUTES}/grapevine`)).spec.rules[0].backendRefs
      .map(({ kind, name, weight }) => `${kind} ${name} ${weight}`);
    const podTemplate = async () => (await api('GET', '/apis/apps/v1/namespaces/llm/statefulsets/grapevine')).spec.template;
    const former = await podTemplate();
    assert.deepEqual(await backends(), ['Service grapevine 0', 'InferencePool qwen 100']);
    await deploy('--set', 'httpRoute.weight=10,httpRoute.otherBackendRefs[0].weight=90');
    assert.deepEqual(await backends(), ['Service grapevine 10', 'InferencePool qwen 90']);
    assert.deepEqual(await podTemplate(), former);
    await assert.rejects(deploy('--set', 'httpRoute.otherBackendRefs[0].weight=0'), /All weights/);
    await assert.rejects(deploy('--set', 'httpRoute.parentRefs=null'), /needs a Gateway/);
  });

  it('leaves its workers when the CRD is removed', (t) => underLoad(t, async () => {
    await api('DELETE', `${CRDS}/inferencepools.${GROUP}`);
    await expectAdvice(/Install the CRD/);
    await expectCluster([a, c]);
  }));
});
