// A release of the chart of 0.7.0 is upgraded under load, by the steps that the chart and the manual name.
// Started by packaging/helm/try, with the folder of that release's programs.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import { BIN, startEngine } from '../e2e/cluster.js';
import { read } from '../e2e/views.js';
import { api, eventually, helm, run, startControlPlane, stopControlPlane } from './control_plane.js';
import { Kubelet, addImage } from './kubelet.js';
import { CHART, checksOf } from './release.js';

const [OLD_PROGRAMS] = process.argv.slice(2);
const OLD_COMMIT = '9a247377';
const ROOT = `${CHART}/../../..`;
const kubelet = new Kubelet('routers');
const { expectCluster, underLoad } = checksOf(kubelet);
const [listed, added] = await Promise.all([1, 2].map((n) => startEngine({ after }, '--host', `192.0.2.20${n}`, '--port', '8000')));
const upgrade = (...flags) => helm('upgrade', 'grapevine', CHART, '-n', 'routers', '--reuse-values', '--set', 'image.tag=new', ...flags);
const expectState = async () => {
  await expectCluster([listed, added]);
  for (const pod of kubelet.ready) assert.deepEqual((await read(pod, 'models', pod.key)).rules.map(({ name }) => name), ['coder']);
};

describe('the chart of 0.7.0', () => {
  before(async () => {
    await startControlPlane();
    addImage('old', OLD_PROGRAMS);
    mkdirSync('/run/old');
    await run('sh', '-c', `git -C "$0" archive ${OLD_COMMIT}:packaging/helm/grapevine | tar -x -C /run/old`, ROOT);
    await api('POST', '/api/v1/namespaces', { metadata: { name: 'routers' } });
    await run(`${BIN}/vinectl`, 'keys', 'generate', '/run/mesh.keys');
    await api('POST', `${kubelet.base}/secrets`, { metadata: { name: 'mesh' }, data: { 'mesh.keys': readFileSync('/run/mesh.keys', 'base64') } });
    await helm('install', 'grapevine', '/run/old', '-n', 'routers',
      '--set', `image.tag=old,secrets.meshKeyring=mesh,workers.urls={${listed.url}},config.drain_settle_secs=3`);
    kubelet.run();
    await expectCluster([listed]);
    await kubelet.ready[0].vinectl('workers', 'add', added.url);
    await kubelet.ready[1].vinectl('models', 'alias', 'coder', 'mock-model');
    await expectState();
  });

  after(() => {
    kubelet.isStopped = true;
    stopControlPlane();
  });

  it('refuses an upgrade that would replace its key ring', () =>
    assert.rejects(upgrade('--set', 'secrets.meshKeyring=,persistence.enabled=false'), /--set secrets\.meshKeyring=mesh/));

  it("gets its volumes by the manual's steps, and loses no request and no state", (t) => underLoad(t, async () => {
    const old = kubelet.ready;
    await assert.rejects(upgrade(), /kubectl -n routers delete statefulset grapevine --cascade=orphan/);
    const [, steps] = /^```sh\n(kubectl delete statefulset[^]*?)^```/m.exec(readFileSync(`${ROOT}/CHANGELOG.md`, 'utf8'));
    await run('sh', '-ec', `cd "$0"; export KUBECONFIG=/run/kubeconfig; kubectl config set-context try --namespace=routers\n${steps}`, ROOT);
    assert.deepEqual(old.map((pod) => pod.child.exitCode), [0, 0, 0]);
    await expectState();
  }));

  it('then keeps that state when all pods are deleted at once', async () => {
    const old = kubelet.ready;
    await api('DELETE', `${kubelet.base}/pods`);
    await Promise.all(old.map((pod) => pod.ended));
    await expectState();
  });

  it('is rolled back', (t) => underLoad(t, async () => {
    const old = kubelet.ready;
    await run('kubectl', '--kubeconfig=/run/kubeconfig', 'delete', 'statefulset', 'grapevine', '--cascade=orphan');
    await helm('rollback', 'grapevine', '-n', 'routers');
    await eventually(() => assert.deepEqual(old.map((pod) => pod.child.exitCode), [0, 0, 0]));
    await expectState();
  }));
});
