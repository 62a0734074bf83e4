// Workers belong to the nodes that list them: real routers whose files differ, also beside 0.7.0.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, describe, it } from 'node:test';
import { BIN, GRACEFUL, MESH, inMesh, launchNode, needsRelease, releaseOf, startEngine, startNode } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { sendChat } from './requests.js';
import { until } from './until.js';
import { expectWorkers, workersOf } from './views.js';
import { vinectlAt } from './vinectl.js';

const [a, b, other, ranked] = await Promise.all([
  startEngine({ after }), startEngine({ after }), startEngine({ after }, '--model', 'other-model'), startEngine({ after }, '--dp-size', '2')]);
const wrong = { url: `http://127.0.0.1:${await freePort()}` };
const NAMES = ['n0', 'n1', 'n2'];

const urls = (...engines) => `worker_urls: ${JSON.stringify(engines.map(({ url }) => url))}\n`;
const fileOf = (...entries) => JSON.stringify({ workers: entries.map((entry) => (entry.child ? { url: entry.url } : entry)) });
const workerAt = async (node, { url }) => (await workersOf(node)).find((worker) => worker.url === url);
const send = (node, method, path, body) => fetch(node.url + path, {
  method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body),
});
const expectListers = (node, engine, names) => until(`${engine.url} is listed by ${names}`,
  async () => `${(await workerAt(node, engine))?.listed_by}` === `${names}`);
const assertNeverGone = (nodes, ...engines) => nodes.forEach((node) => engines.forEach(({ url }) =>
  assert.doesNotMatch(node.log, new RegExp(`worker.gone.*${url}\\s`))));

// Three nodes with a file of options each. `texts` is what the files hold, `programs` the folders of the programs.
let clusterCount = 0;
const startListers = async (t, texts, programs = [BIN, BIN, BIN]) => {
  const prefix = `${folder}/cluster-${clusterCount++}`;
  const cluster = { nodes: [], all: [], pathOf: (i) => `${prefix}-${i}.yaml` };
  cluster.write = (i, text) => replaceFile(cluster.pathOf(i), `drain_settle_secs: 0\n${text}`);
  const start = async (i, program) => {
    const seeds = cluster.nodes.filter((_, j) => j !== i).map(({ mesh }) => mesh);
    const node = await startNode(t, { ...GRACEFUL, programs: program }, '--config', cluster.pathOf(i), ...inMesh(NAMES[i]),
      ...(seeds.length > 0 ? ['--seeds', ...seeds] : []));
    await node.logged(/mesh.synced/);
    cluster.all.push(node);
    cluster.nodes[i] = node;
  };
  cluster.stop = async (i) => {
    const node = cluster.nodes[i];
    node.isStopping = true;
    await node.request;
    await stop(node);
  };
  cluster.restart = async (i, program = BIN) => {
    await cluster.stop(i);
    await start(i, program);
    await cluster.nodes[i].logged(/node.ready/);
  };
  cluster.reload = (i, text) => {
    cluster.write(i, text);
    return vinectlAt(cluster.nodes[i], 'reload');
  };
  cluster.expect = (engines) => Promise.all(cluster.nodes.map((node) => expectWorkers(node, engines)));
  // Run `work` while chats go to all nodes in turn. None may fail.
  cluster.underLoad = async (work) => {
    const statuses = new Set();
    let isOver = false;
    const load = (async () => {
      for (let i = 0; !isOver || i < 2 * NAMES.length; i++) {
        const node = cluster.nodes[i % NAMES.length];
        if (node.isStopping) continue;
        node.request = sendChat(node, `hello ${i}`).then((answer) => answer.text().then(() => answer.status), String);
        statuses.add(await node.request);
      }
    })();
    await work().finally(() => { isOver = true; });
    await load;
    assert.deepEqual([...statuses], [200]);
  };
  for (const [i, text] of texts.entries()) {
    cluster.write(i, text);
    await start(i, programs[i]);
  }
  return cluster;
};
const thrice = (text) => [text, text, text];

describe('lists of workers', { concurrency: 4 }, () => {
  it("a wrong port in one node's file takes no worker from any node", async (t) => {
    const cluster = await startListers(t, thrice(urls(a, b)));
    await cluster.expect([a, b]);
    await cluster.underLoad(async () => {
      assert.equal((await cluster.reload(0, urls(wrong))).code, 0);
      await until('the wrong worker', () => workerAt(cluster.nodes[2], wrong));
      assert.equal((await sendChat(cluster.nodes[2], 'hello')).status, 200);
      await expectListers(cluster.nodes[2], wrong, ['n0']);
      assert.equal((await cluster.reload(0, urls(a))).code, 0);
      await cluster.expect([a, b]);
      for (const node of cluster.nodes) await expectListers(node, b, ['n1', 'n2']);
    });
    assertNeverGone(cluster.all, a, b);
    assert.match((await vinectlAt(cluster.nodes[0], 'workers')).out, new RegExp(`LISTED-BY[^]*${b.url} .* n1,n2`));
  });

  it('a wrong port in all files keeps the old workers until a new one is ready', async (t) => {
    const cluster = await startListers(t, thrice(urls(a)));
    await cluster.expect([a]);
    await cluster.underLoad(async () => {
      for (const { code, all } of await Promise.all(NAMES.map((_, i) => cluster.reload(i, urls(wrong))))) {
        assert.equal(code, 0);
        assert.match(all, new RegExp(`waiting: ${a.url} stays until a new worker of model mock-model is ready`));
      }
      await expectListers(cluster.nodes[0], wrong, NAMES);
      await expectListers(cluster.nodes[0], a, NAMES);
      await Promise.all(NAMES.map((_, i) => cluster.reload(i, urls(b))));
      await cluster.expect([b]);
    });
  });

  it('a reload that takes the last worker of a model is refused until that is drained', async (t) => {
    const cluster = await startListers(t, [urls(a, other), urls(a, other)]);
    await cluster.expect([a, other]);
    await expectListers(cluster.nodes[0], other, ['n0', 'n1']);
    assert.equal((await cluster.reload(0, urls(a))).code, 0);
    await expectListers(cluster.nodes[1], other, ['n1']);
    const { code, all } = await cluster.reload(1, urls(a));
    assert.equal(code, 1);
    assert.match(all, new RegExp(`model other-model would have no ready worker.*workers drain ${other.url}`));
    assert.equal((await sendChat(cluster.nodes[0], 'hello', { model: 'other-model' })).status, 200);
    assert.equal((await vinectlAt(cluster.nodes[1], 'workers', 'drain', other.url)).code, 0);
    assert.equal((await cluster.reload(1, urls(a))).code, 0);
    await cluster.expect([a]);
  });

  it("one node's discovery file that lists nothing takes no worker from any node", async (t) => {
    const paths = NAMES.map((name) => `${folder}/empty-${name}.json`);
    paths.forEach((path) => replaceFile(path, fileOf(a, b)));
    const cluster = await startListers(t, paths.map((path) => `discovery_file: ${path}\n`));
    await cluster.expect([a, b]);
    await cluster.underLoad(async () => {
      replaceFile(paths[0], fileOf());
      await cluster.nodes[0].logged(/worker_file.applied.*workers=0/);
      await expectListers(cluster.nodes[0], a, ['n1', 'n2']);
    }).finally(() => assertNeverGone(cluster.all, a, b));
    assert.match((await vinectlAt(cluster.nodes[1], 'workers')).out, new RegExp(`${a.url} .* file `));
    paths.slice(1).forEach((path) => replaceFile(path, fileOf(b)));
    await cluster.expect([b]);
  });

  it('a rolling restart completes a change of the workers', async (t) => {
    const cluster = await startListers(t, thrice(`${urls(a)}discovery_settle_secs: 3600\n`));
    await cluster.expect([a]);
    await cluster.underLoad(async () => {
      for (const i of NAMES.keys()) {
        cluster.write(i, `${urls(b)}discovery_settle_secs: 3600\n`);
        await cluster.restart(i);
        await cluster.expect(i < 2 ? [a, b] : [b]);
      }
    });
  });

  it('the workers and ranks of a node that stays away go after the settle time', async (t) => {
    const common = 'dp_aware: true\ndiscovery_settle_secs: 1\n';
    const cluster = await startListers(t, [common + urls(a, ranked), common + urls(a)]);
    await cluster.expect([a, { url: `${ranked.url}@0` }, { url: `${ranked.url}@1` }]);
    await expectListers(cluster.nodes[1], { url: `${ranked.url}@1` }, ['n0']);
    await cluster.stop(0);
    await expectWorkers(cluster.nodes[1], [a]);
    assertNeverGone(cluster.all, a);
  });

  it('workers stay when their source is silent after a restart, and go with its answer', async (t) => {
    const path = `${folder}/silent.json`;
    replaceFile(path, fileOf(a, b));
    const cluster = await startListers(t, [`discovery_file: ${path}\n`, ''].map((text) => `${text}discovery_settle_secs: 3600\n`));
    await cluster.expect([a, b]);
    replaceFile(path, '{"workers": [');
    await cluster.restart(0);
    await cluster.expect([a, b]);
    replaceFile(path, fileOf(a));
    await cluster.expect([a]);
    assertNeverGone(cluster.all, a);
  });

  it('a field that one node of three has wrong changes no worker', async (t) => {
    const paths = NAMES.map((name) => `${folder}/vote-${name}.json`);
    paths.forEach((path) => replaceFile(path, fileOf(a)));
    const cluster = await startListers(t, paths.map((path) => `discovery_file: ${path}\n`));
    await cluster.expect([a]);
    await expectListers(cluster.nodes[0], a, NAMES);
    await cluster.underLoad(async () => {
      replaceFile(paths[0], fileOf({ url: a.url, worker_type: 'decode' }, b));
      await cluster.expect([a, b]);
      await cluster.restart(0);
      await cluster.expect([a, b]);
    });
    assert.equal((await workerAt(cluster.nodes[0], a)).worker_type, 'regular');
    replaceFile(paths[1], fileOf({ url: a.url, worker_type: 'decode' }));
    await until('the new pool', async () => (await workerAt(cluster.nodes[2], a)).worker_type === 'decode');
  });

  it('pool is a field of a worker, and unknown fields are named', async (t) => {
    const path = `${folder}/fields.json`;
    replaceFile(path, fileOf({ url: a.url, pool: 'decode', priorty: 9 }));
    const node = await startNode(t, GRACEFUL, '--discovery-file', path);
    const answer = await send(node, 'POST', '/workers', {
      url: b.url, pool: 'prefill', priorty: 9, provider: null, health: { timeout: 1 }, [`a${'ü'.repeat(99)}`]: 1,
    });
    assert.equal(answer.status, 202);
    assert.deepEqual((await answer.json()).warnings, [
      "field 'priorty' is unknown and has no effect; did you mean 'priority'?",
      `field 'a${'ü'.repeat(29)}' is unknown and has no effect`,
      "field 'health.timeout' is unknown and has no effect"]);
    await until('both', async () => (await workersOf(node)).length === 2);
    assert.equal((await workerAt(node, a)).worker_type, 'decode');
    assert.equal((await workerAt(node, b)).worker_type, 'prefill');
    const named = new RegExp(`worker.field_ignored.*${a.url}.*priorty`);
    await node.logged(named);
    await launchNode(t, GRACEFUL, '--config-test', '--discovery-file', path).logged(named);
    const many = Object.fromEntries(Array.from({ length: 17 }, (_, i) => [`unknown${i}`, i]));
    const { warnings } = await (await send(node, 'POST', '/workers', { ...wrong, pool: 'x', ...many })).json();
    assert.match(warnings[0], /'pool' has no effect/);
    assert.equal(warnings.length, 16);
  });

  it('priority and cost do not change routing, and the manual says so', async (t) => {
    const path = `${folder}/priority.json`;
    replaceFile(path, fileOf({ url: a.url, priority: 1000, cost: 0.01 }, { url: b.url, priority: 0, cost: 100 }));
    const node = await startNode(t, GRACEFUL, '--discovery-file', path, '--policy', 'round_robin', '--decision-headers');
    await expectWorkers(node, [a, b]);
    const chosen = [await sendChat(node, 'one'), await sendChat(node, 'two')].map(({ headers }) => headers.get('x-grapevine-worker'));
    assert.deepEqual(chosen.sort(), [a.url, b.url].sort());
    assert.match(readFileSync(new URL('../../docs/deploy/workers.md', import.meta.url), 'utf8'),
      /`priority` and `cost` have no effect on routing/);
  });

  for (const [way, from, to] of [['an upgrade from 0.7.0', releaseOf('0.7.0'), BIN], ['a rollback to 0.7.0', BIN, releaseOf('0.7.0')]]) {
    it(`${way} loses no worker and no request`, needsRelease('0.7.0'), async (t) => {
      const path = `${folder}/${way}.json`;
      replaceFile(path, fileOf(b));
      const text = `${urls(a, ranked)}discovery_file: ${path}\ndp_aware: true\ndiscovery_settle_secs: 1\n`;
      const cluster = await startListers(t, thrice(text), thrice(from));
      const added = await startEngine(t);
      assert.equal((await send(cluster.nodes[0], 'POST', '/workers', { url: added.url })).status, 202);
      const workers = [a, b, added, { url: `${ranked.url}@0` }, { url: `${ranked.url}@1` }];
      await cluster.expect(workers);
      await cluster.underLoad(async () => {
        for (const i of NAMES.keys()) {
          await cluster.restart(i, to);
          await cluster.expect(workers);
        }
        // A worker that only this node lists takes the settle time to go, so all others have outlasted that time.
        const witness = await startEngine(t);
        replaceFile(`${path}.more`, fileOf(b, witness));
        const guest = await startNode(t, GRACEFUL, ...MESH, '--seeds', cluster.nodes[0].mesh, '--discovery-file', `${path}.more`);
        await cluster.expect([...workers, witness]);
        guest.child.kill();
        await cluster.expect(workers);
      });
      assertNeverGone(cluster.all, ...workers);
    });
  }
});
