// --service-discovery against a mock of the Kubernetes API. packaging/helm/try uses the real one.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { after, describe, it } from 'node:test';
import { GRACEFUL, MESH, launchNode, startEngine } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { startKubernetes } from './kubernetes_mock.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { sendChat } from './requests.js';
import { readUntil, until } from './until.js';
import { awaitMembers, awaitMetric, expectWorkers, metricsOf, workersOf } from './views.js';

const [a, b, c] = await Promise.all([startEngine({ after }), startEngine({ after }), startEngine({ after })]);
const portOf = (engine) => new URL(engine.url).port;
const SELECTOR = ['--service-discovery', '--selector', 'app=engine'];

const podOf = (engine, metadata = {}, ready = 'True') => ({
  metadata: {
    namespace: 'llm', labels: { app: 'engine' }, annotations: { 'smg.ai/worker-ports': portOf(engine) }, ...metadata,
  },
  status: { phase: 'Running', podIP: '127.0.0.1', conditions: [{ type: 'Ready', status: ready }] },
});

const startApi = (t, pods = { a: podOf(a) }) => startKubernetes(t, pods);

// What SMG's chart passes with router.mesh.enabled, apart from addresses and ports.
const smgArguments = (name) => `--policy cache_aware --enable-igw --enable-mesh --mesh-port 0 --mesh-server-name ${name}
  --service-discovery --selector app.kubernetes.io/instance=smg app.kubernetes.io/component=worker
  --router-selector app.kubernetes.io/component=router --service-discovery-namespace llm
  --service-discovery-port ${portOf(a)} --model-path org/model --cache-threshold 0.3 --balance-abs-threshold 64
  --balance-rel-threshold 1.5 --eviction-interval-secs 120 --max-tree-size 67108864 --block-size 16
  --max-payload-size 536870912 --request-timeout-secs 1800 --shutdown-grace-period-secs 180
  --max-concurrent-requests -1 --queue-size 100 --queue-timeout-secs 60 --retry-max-retries 5
  --retry-initial-backoff-ms 50 --retry-max-backoff-ms 30000 --retry-backoff-multiplier 1.5 --retry-jitter-factor 0.2
  --cb-failure-threshold 10 --cb-success-threshold 3 --cb-timeout-duration-secs 60 --cb-window-duration-secs 120
  --health-failure-threshold 3 --health-success-threshold 2 --health-check-timeout-secs 5
  --health-check-interval-secs 60 --health-check-endpoint /health --log-level info --history-backend none
  --rate-limit-tokens-per-second 0`.split(/\s+/);

describe('Kubernetes', { concurrency: 8 }, () => {
  it('a pod is a worker from when it is ready, while it matches and is not terminating', async (t) => {
    const api = await startApi(t, { a: podOf(a), b: podOf(b, {}, 'False'), c: podOf(c, { namespace: 'other' }) });
    const node = await api.startNode(...SELECTOR, 'track!=canary', '--service-discovery-namespace', 'llm');
    await expectWorkers(node, [a]);
    assert.equal((await sendChat(node, 'hello')).status, 200);
    assert.equal((await workersOf(node))[0].labels['smg.ai/pod-name'], 'a');
    for (const unfit of [podOf(b, { uid: 'of-a-new-pod' }, 'False'), podOf(b, { deletionTimestamp: '2026-01-01T00:00:00Z' }),
      podOf(b, { labels: { app: 'engine', track: 'canary' } }), undefined]) {
      api.set('b', podOf(b));
      await expectWorkers(node, [a, b]);
      api.set('b', unfit);
      await expectWorkers(node, [a]);
    }
    await awaitMetric(node, 'gv_discovery_workers{source="kubernetes"} 1\n');
    assert.match(node.log, /kubernetes.listed.* pods=2 ready=1\n/);
  });

  for (const [what, flags, ranks] of [['health checks', [], ['']], ['ranks', ['--dp-aware'], ['@0', '@1']],
    ['no health checks', ['--disable-health-check', '--model-id-from', 'label:model'], ['']]]) {
    it(`an unready pod gets no requests on any node, and keeps its model and cache; with ${what}`, async (t) => {
      const large = await startEngine(t, '--model', 'large', '--dp-size', `${ranks.length}`);
      const labels = (model) => ({ labels: { app: 'engine', model } });
      const api = await startApi(t, { a: podOf(a, labels('mock-model')), large: podOf(large, labels('large')) });
      const one = await api.startNode(...SELECTOR, ...MESH, ...flags, '--node-name', 'one');
      const workers = [a, ...ranks.map((rank) => ({ url: large.url + rank }))];
      await expectWorkers(one, workers);
      const two = await api.startNode(...SELECTOR, ...MESH, ...flags, '--node-name', 'two', '--seeds', one.mesh);
      await expectWorkers(two, workers);
      const ask = (node) => sendChat(node, 'A long prompt that is worth caching. '.repeat(200), { model: 'large' });
      const entries = async () => /gv_trie_entries\{key="regular::large"\} (\d+)/.exec(await metricsOf(one))?.[1];
      await (await ask(one)).text();
      const cached = await readUntil(entries, (count) => count > 0);

      api.set('large', podOf(large, labels('large'), 'False'));
      for (const node of [one, two]) {
        await until('no ready worker of large', async () => (await workersOf(node))
          .every(({ url, status }) => url === a.url || status !== 'ready'));
        assert.equal((await ask(node)).status, 503);
        assert.equal((await sendChat(node, 'hello')).status, 200);
        await awaitMetric(node, 'gv_model_workers_ready{pool="regular",model="large"} 0\n');
      }
      api.set('large', podOf(large, labels('large')));
      for (const node of [one, two]) await expectWorkers(node, workers);
      assert.equal(await entries(), cached);
      assert.equal((await ask(two)).status, 200);
      assert.doesNotMatch(one.log + two.log, new RegExp(`worker.gone.*${workers[1].url}\\b`));
    });
  }

  it('an unready pod with ranks whose engine has died returns with them, and with an empty cache', async (t) => {
    const flags = ['--model', 'large', '--dp-size', '2', '--port', `${await freePort()}`];
    const large = await startEngine(t, ...flags);
    const api = await startApi(t, { a: podOf(a), large: podOf(large) });
    const node = await api.startNode(...SELECTOR, '--dp-aware');
    const workers = [a, { url: `${large.url}@0` }, { url: `${large.url}@1` }];
    await expectWorkers(node, workers);
    await stop(large, 'SIGKILL');
    api.set('large', podOf(large, {}, 'False'));
    await until('no ready worker of large', async () => (await workersOf(node))
      .every(({ url, status }) => url === a.url || status !== 'ready'));
    assert.equal((await workersOf(node)).length, 3);
    assert.equal((await sendChat(node, 'hello', { model: 'large' })).status, 503);
    await startEngine(t, ...flags);
    api.set('large', podOf(large));
    await expectWorkers(node, workers);
    await node.logged(/worker.forgotten/);
  });

  it('a model whose last pod has gone gets 503 and a gauge of 0, until --model-memory-secs are over', async (t) => {
    const large = await startEngine(t, '--model', 'large');
    const api = await startApi(t, { a: podOf(a), large: podOf(large) });
    const node = await api.startNode(...SELECTOR);
    await expectWorkers(node, [a, large]);
    api.set('large', undefined);
    await expectWorkers(node, [a]);
    for (const model of ['large', 'large:adapter']) assert.equal((await sendChat(node, 'hello', { model })).status, 503);
    assert.equal((await sendChat(node, 'hello', { model: 'another-name' })).status, 404);
    await awaitMetric(node, 'gv_model_workers_ready{pool="regular",model="large"} 0\n');

    api.set('large', podOf(large));
    const forgetful = await api.startNode(...SELECTOR, '--model-memory-secs', '0.2');
    await expectWorkers(forgetful, [a, large]);
    api.set('large', undefined);
    await until('the gauge to go', async () => !/workers_ready\{.*"large"/.test(await metricsOf(forgetful)));
    assert.equal((await sendChat(forgetful, 'hello', { model: 'large' })).status, 404);
  });

  it('a node that starts after a model has gone learns that, and forgets it with the others', async (t) => {
    const large = await startEngine(t, '--model', 'large');
    const api = await startApi(t, { a: podOf(a), large: podOf(large) });
    const path = `${folder}/memory.yaml`;
    replaceFile(path, 'model_memory_secs: 3600\n');
    const first = await api.startNode(...SELECTOR, ...MESH, '--config', path);
    await expectWorkers(first, [a, large]);
    api.set('large', undefined);
    await expectWorkers(first, [a]);
    const later = await api.startNode(...SELECTOR, ...MESH, '--seeds', first.mesh);
    await expectWorkers(later, [a]);
    const hasGauge = async () => /gv_model_workers_ready\{pool="regular",model="large"\} 0\n/.test(await metricsOf(later));
    await until('the gauge', hasGauge);
    assert.equal((await sendChat(later, 'hello', { model: 'large' })).status, 503);
    replaceFile(path, 'model_memory_secs: 0.1\n');
    first.child.kill('SIGHUP');
    await until('the gauge to go', async () => !(await hasGauge()));
    assert.equal((await sendChat(later, 'hello', { model: 'large' })).status, 404);
  });

  it('an overloaded API gets no request before its Retry-After, and no new list', async (t) => {
    const api = await startApi(t);
    api.retryAfter = '2';
    const node = await api.startNode(...SELECTOR);
    await node.logged(/kubernetes.failed.*status=429.*Too many requests/);
    await api.watched();
    const failedAt = performance.now();
    api.failWatches(429, 'storage is (re)initializing', { retryAfterSeconds: 1 });
    await api.watched();
    const [, refused, second, third] = api.requests;
    assert.deepEqual(api.requests.map((query) => 'watch' in query), [false, true, true, true]);
    assert.ok(second.at - refused.at > 1990 && third.at - failedAt > 990);
  });

  it('the message of an error in a watch is logged, and the pods are listed again', async (t) => {
    const api = await startApi(t);
    const node = await api.startNode(...SELECTOR);
    await api.watched();
    api.failWatches(500, 'etcdserver: no leader');
    await node.logged(/kubernetes.failed.*status=500.*etcdserver: no leader/);
    await until('a new list', () => api.lists().length === 2);
    await expectWorkers(node, [a]);
  });

  it('an expired watch resumes at its bookmark, and 410 leads to a new list', async (t) => {
    const api = await startApi(t);
    const node = await api.startNode(...SELECTOR);
    await api.watched();
    api.set('unrelated', podOf(c, { labels: {} }));
    api.bookmark();
    api.compact();
    api.endWatches();
    api.set('b', podOf(b));
    await expectWorkers(node, [a, b]);
    assert.equal(api.lists().length, 1);
    await api.watched();
    api.endWatches();
    api.set('b', undefined);
    api.set('c', podOf(c));
    api.compact();
    await expectWorkers(node, [a, c]);
    assert.equal(api.lists().length, 2);
    assert.doesNotMatch(node.log, new RegExp(`kubernetes.failed|worker.gone.*${a.url}\\b`));
  });

  it('a list is read in pages, from its start again when a page has expired', async (t) => {
    const api = await startApi(t);
    for (let i = 0; i < 200; i++) api.set(`starting-${i}`, podOf(c, {}, 'False'));
    api.set('b', podOf(b));
    api.expiredPages = 1;
    await expectWorkers(await api.startNode(...SELECTOR), [a, b]);
    assert.deepEqual(api.lists().map((query) => 'continue' in query), [false, true, false, true, true]);
  });

  it('workers stay while the token is refused, and a rotated token is used', async (t) => {
    const api = await startApi(t);
    const node = await api.startNode(...SELECTOR);
    await api.watched();
    api.token = 'second-token';
    api.endWatches();
    api.set('b', podOf(b));
    await node.logged(/kubernetes.failed.*status=401/);
    await expectWorkers(node, [a]);
    replaceFile(api.tokenPath, api.token);
    await expectWorkers(node, [a, b]);
    assert.ok(!node.log.includes(api.token));
  });

  it('a watch that stays silent beyond its time is replaced', async (t) => {
    const api = await startApi(t);
    api.isSilent = true;
    const node = await api.startNode(...SELECTOR, '--kubernetes-watch-secs', '1', '--connect-timeout-secs', '5');
    await api.watched();
    api.set('b', podOf(b));
    await expectWorkers(node, [a, b]);
  });

  it('a missing right, a foreign certificate and a start outside of a pod are explained', async (t) => {
    const api = await startApi(t);
    const url = ['--kubernetes-api-url', `https://127.0.0.1:${api.port}`];
    await launchNode(t, GRACEFUL, ...SELECTOR, ...url).logged(/kubernetes.failed.*certificate/);
    assert.deepEqual(api.requests, []);
    api.isForbidden = true;
    await (await api.startNode(...SELECTOR)).logged(/status=403.*cannot list resource.*ClusterRole/);
    const outside = launchNode(t, GRACEFUL, ...SELECTOR, ...api.flags);
    assert.equal((await outside.ended)[0], 1);
    assert.match(outside.log, /outside of a pod.*--kubernetes-api-url/);
    const tested = launchNode(t, GRACEFUL, '--config-test', ...SELECTOR, ...url, '--kubernetes-token-path', `${folder}/none`);
    assert.equal((await tested.ended)[0], 2);
    assert.match(tested.log, /the token .*none/);
  });

  it('a node stops cleanly during a handshake with the API', async (t) => {
    const silent = createServer().listen(0, '127.0.0.1').unref();
    await once(silent, 'listening');
    const node = launchNode(t, GRACEFUL, ...SELECTOR, '--kubernetes-api-url', `https://127.0.0.1:${silent.address().port}`);
    const [socket] = await once(silent, 'connection');
    await once(socket.on('error', () => {}), 'data');
    node.child.kill();
    assert.equal((await node.ended)[0], 0);
  });

  it('prefill and decode pods form their pools', async (t) => {
    const prefill = await startEngine(t, '--role', 'prefill', '--bootstrap-port', '0');
    const decode = await startEngine(t, '--role', 'decode');
    const annotations = { 'smg.ai/worker-ports': portOf(prefill), 'sglang.ai/bootstrap-port': portOf(prefill) };
    const api = await startApi(t, {
      p: podOf(prefill, { labels: { role: 'p' }, annotations }), d: podOf(decode, { labels: { role: 'd' } }),
    });
    const node = await api.startNode('--discovery-provider', 'kubernetes', '--pd-disaggregation',
      '--prefill-selector', 'role=p', '--decode-selector', 'role=d');
    await expectWorkers(node, [prefill, decode]);
    assert.deepEqual((await workersOf(node)).map((worker) => [worker.worker_type, worker.bootstrap_port]).sort(),
      [['decode', undefined], ['prefill', Number(portOf(prefill))]]);
  });

  it('regular pods stand beside pairs, and a pod of a pair is never regular', async (t) => {
    const prefill = await startEngine(t, '--role', 'prefill', '--bootstrap-port', '0');
    const decode = await startEngine(t, '--role', 'decode');
    const api = await startApi(t, { a: podOf(a) });
    for (const flags of [[], ['--pd-disaggregation']]) {
      const node = await api.startNode(...SELECTOR, ...flags, '--prefill-selector', 'role==p', '--decode-selector', 'role=d', 'track!=canary');
      api.set('p', podOf(prefill, { labels: { app: 'engine', role: 'p' } }));
      api.set('d', podOf(decode, { labels: { app: 'engine', role: 'd' } }));
      api.set('b', podOf(b, { labels: { app: 'engine', role: 'd', track: 'canary' } }));
      await expectWorkers(node, [a, b, prefill, decode]);
      const pools = Object.fromEntries((await workersOf(node)).map((worker) => [worker.url, worker.worker_type]));
      assert.deepEqual(pools, { [a.url]: 'regular', [b.url]: 'regular', [prefill.url]: 'prefill', [decode.url]: 'decode' });
    }
  });

  it('a pod serves the model of --model-id-from, and its ranks go with it', async (t) => {
    const engine = await startEngine(t, '--dp-size', '2');
    const api = await startApi(t, { ranks: podOf(engine) });
    const node = await api.startNode(...SELECTOR, '--dp-aware', '--model-id-from', 'namespace');
    await expectWorkers(node, [{ url: `${engine.url}@0` }, { url: `${engine.url}@1` }]);
    assert.deepEqual((await workersOf(node)).map((worker) => worker.model_id), ['llm', 'llm']);
    api.set('ranks', undefined);
    await expectWorkers(node, []);
  });

  it('nodes with different lists share all workers, until the owner of some has gone', async (t) => {
    const flags = [...SELECTOR, ...MESH, '--discovery-settle-secs', '1', '--kubernetes-watch-secs', '1'];
    const one = await (await startApi(t)).startNode(...flags, '--node-name', 'one');
    await expectWorkers(one, [a]);
    const two = await (await startApi(t, { a: podOf(a), b: podOf(b) })).startNode(...flags, '--seeds', one.mesh);
    await expectWorkers(one, [a, b]);
    two.child.kill();
    await expectWorkers(one, [a]);
    await until('a new owner', async () => (await workersOf(one))[0].labels['grapevine/owner'] === 'one');
    assert.doesNotMatch(one.log, new RegExp(`worker.gone.*${a.url}\\b`));
  });

  it("the arguments of SMG's chart start a cluster, or ask for a key ring", async (t) => {
    const labels = (component) => ({ 'app.kubernetes.io/instance': 'smg', 'app.kubernetes.io/component': component });
    const api = await startApi(t, { a: podOf(a, { labels: labels('worker'), annotations: {} }) });
    const keyless = launchNode(t, GRACEFUL, '--config-test', ...api.flags, ...smgArguments('r'), '--mesh-host', '192.0.2.1');
    assert.equal((await keyless.ended)[0], 2);
    assert.match(keyless.log, /--mesh-keyring FILE.*--mesh-insecure/);
    const nodes = await Promise.all(['r0', 'r1', 'r2'].map(async (name) => {
      const node = await api.startNode(...smgArguments(name), '--mesh-host', '127.0.0.1', '--mesh-insecure');
      const annotations = { 'sglang.ai/mesh-port': node.mesh.split(':')[1] };
      api.set(name, podOf(a, { labels: labels('router'), annotations }, 'False'));
      return node;
    }));
    for (const node of nodes) {
      await awaitMembers([node], 3);
      await expectWorkers(node, [a]);
      assert.equal((await sendChat(node, 'hello')).status, 200);
    }
  });
});
