// What vinectl says is true of every node: through a name with three addresses, a load balancer and TLS.
// tests/integration/test_netns_vinectl.c has the partitions.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, request as httpRequest } from 'node:http';
import { after, describe, it } from 'node:test';
import { BIN, needsRelease, releaseOf, startEngine, startNode } from './cluster.js';
import { certificateFor, folder, replaceFile } from './files.js';
import { NAME, NODES, startBehindName, startDnsmasq, startHaproxy } from './named_cluster.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { until } from './until.js';
import { sharedKey } from './views.js';
import { expectRun, vinectl } from './vinectl.js';

const TIMES = 20;
const engine = await startEngine({ after }, '--speed', '0');
const WORKER = `worker_urls: [${engine.url}]`;
const REQUEST = `${folder}/request.json`;
replaceFile(REQUEST, JSON.stringify({ model: 'mock-model', messages: [{ role: 'user', content: 'hello' }] }));

const statusOf = async (node, key) => (await fetch(`${node.url}/v1/models`, { headers: { authorization: `Bearer ${key}` } })).status;
const get = async (node, path) => (await fetch(node.url + path, { headers: { authorization: 'Bearer sesame' } })).json();
const startReady = async (t, settings = {}) => {
  const cluster = await startBehindName(t, { options: () => [WORKER], ...settings });
  await cluster.formed();
  await until('a cluster that is ready', async () => (await cluster.at('a', 'wait', '--for', 'ready')).code === 0);
  expectRun(await cluster.at('a', 'wait', '--for', 'converged'), 0);
  return cluster;
};
const throughHaproxy = async (t, cluster) => {
  const port = await freePort();
  await startHaproxy(t, port, cluster.hosts.map((host) => `${host}:${cluster.port}`));
  return (...words) => vinectl(['--endpoint', `:${port}`, '--timeout', '60', ...words]);
};

// Call `run` with each number below TIMES, `width` at a time.
const repeat = async (width, run) => {
  let next = 0;
  await Promise.all(Array.from({ length: width }, async () => {
    while (next < TIMES) await run(next++);
  }));
};

// The access logs show that each node got `count` requests for `path`.
const expectRequests = async (cluster, path, count) => {
  const line = new RegExp(` access .* path=/grapevine/v1/${path} `, 'g');
  const counts = () => NODES.map((name) => cluster.nodes[name].log.match(line)?.length ?? 0);
  await until(`${path} in the logs`, () => counts().reduce((a, b) => a + b) >= 3 * count);
  assert.deepEqual(counts(), [count, count, count], path);
};

// Who answered is read from what the nodes wrote, where the output has that, and not from vinectl's labels.
const checkReaders = async (cluster, ask) => {
  const names = (json) => json.nodes.map(({ node }) => node);
  const readers = [
    [['status'], (json) => json.nodes.map(({ answer }) => answer.node)],
    [['diff'], names],
    [['config', '--all-nodes', 'node-name'], (json) => json.nodes.map(({ options }) => options[0].value)],
    [['explain', REQUEST], names],
    [['keys', 'list'], names],
    [['reachability'], ({ matrix }) => Object.values(matrix).map((row) => NODES.find((name) => row[name] === 'self'))],
    [['top'], (json) => json.nodes.filter(({ traffic }) => traffic).map(({ name }) => name)],
    [['gossip'], (json) => json.nodes.map(({ sessions }) => NODES.find((name) => sessions.every(({ peer }) => peer !== name))), TIMES],
  ];
  for (const [words, whoAnswered, width = 2] of readers) {
    await repeat(width, async () => {
      const run = await ask(...words, '-o', 'json');
      expectRun(run, 0);
      assert.deepEqual(whoAnswered(run.json), NODES, run.all);
    });
  }
  for (const [words, pattern] of [[['nodes', '-o', 'wide'], /(2 of 2 alive\n.*){3}/], [['settings', 'list'], /3 of 3/],
    [['wait', '--for', 'ready'], /3 nodes, 3 alive, 3 ready/], [['wait', '--for', 'converged'], /3 nodes, 3 alive/]]) {
    await repeat(2, async () => expectRun(await ask(...words), 0, pattern));
  }
  for (const path of ['settings', 'explain']) await expectRequests(cluster, path, TIMES);
};

const checkChanges = async (cluster, ask) => {
  await repeat(2, async () => {
    const run = await ask('reload', '--all-nodes', '-o', 'json');
    expectRun(run, 0);
    assert.deepEqual(run.json.nodes.map(({ node }) => node), NODES);
  });
  await expectRequests(cluster, 'reload', TIMES);

  const [present] = /[0-9a-f]{16}/.exec(readFileSync(cluster.ring, 'utf8'));
  const ringsWith = (id) => NODES.filter((name) => readFileSync(`${cluster.home}/${name}.keys`, 'utf8').includes(id));
  await repeat(10, async (i) => { // a ring has room for 16 keys
    const fresh = `${cluster.home}/new-${i}.keys`;
    const [id] = /[0-9a-f]{16}/.exec((await vinectl(['keys', 'generate', fresh])).out);
    expectRun(await ask('keys', 'install', fresh, '--mesh-keyring', cluster.ring), 0, /done on all 3 nodes/);
    assert.deepEqual(ringsWith(id), NODES);
    expectRun(await ask('keys', 'use', present), 0, /done on all 3 nodes/);
    expectRun(await ask('keys', 'retire', id), 0, /done on all 3 nodes/);
    assert.deepEqual(ringsWith(id), []);
  });
  for (const step of ['install', 'use', 'retire']) await expectRequests(cluster, `keys/${step}`, TIMES);
};

// After each verb, every node shows the state that vinectl has reported.
const checkWorkerVerbs = async (cluster, ask, engines) => {
  const statesOf = (url) => Promise.all(NODES.map(async (name) =>
    (await get(cluster.nodes[name], '/workers')).workers.find((worker) => worker.url === url)?.status));
  await repeat(TIMES, async (i) => {
    for (const [verb, state] of [['add', 'ready'], ['drain', 'draining'], ['wait', 'draining'], ['undrain', 'ready'], ['remove', undefined]]) {
      const run = await ask('workers', verb, engines[i], '-o', 'json');
      expectRun(run, 0);
      assert.equal(run.json.nodes, 3);
      assert.deepEqual(await statesOf(engines[i]), [state, state, state], run.all);
    }
  });
};

// Further nodes join and leave, and are forgotten.
const checkForgetting = async (cluster, ask) => {
  const isListed = async (name, status) => {
    const lists = await Promise.all(NODES.map(async (other) => (await get(cluster.nodes[other], '/grapevine/v1/nodes')).nodes));
    return lists.every((members) => members.find((member) => member.name === name)?.status === status);
  };
  await repeat(4, async (i) => {
    const name = `guest-${i}`;
    await cluster.add(name, `127.0.61.${100 + i}`);
    await until(`${name} to join`, () => isListed(name, 'alive'));
    await stop(cluster.nodes[name]);
    await until(`${name} to leave`, () => isListed(name, 'left'));
  });
  await repeat(4, async (i) => {
    expectRun(await ask('nodes', 'forget', `guest-${i}`), 0, /3 of 3 nodes have forgotten/);
    assert.ok(await isListed(`guest-${i}`, undefined));
  });
  await expectRequests(cluster, 'nodes/forget', TIMES);
};

describe('vinectl', { concurrency: true }, () => {
  for (const [way, open] of [['dnsmasq', (t, cluster) => cluster.byName], ['HAProxy', throughHaproxy]]) {
    it(`every command reaches each node exactly once, ${TIMES} times through ${way}`, async (t) => {
      const everywhere = await startEngine(t, '--speed', '0', '--count', `${TIMES}`);
      const cluster = await startReady(t, { options: () => [WORKER, 'health_success_threshold: 1', 'dashboard_timeout_secs: 50'] });
      const ask = await open(t, cluster);
      await checkReaders(cluster, ask);
      await checkChanges(cluster, ask);
      await checkWorkerVerbs(cluster, ask, everywhere.urls);
      await checkForgetting(cluster, ask);
    });
  }

  it('a key that is taken out of all files works on no node after reload --all-nodes', async (t) => {
    const tenants = (round) => [WORKER, `tenant_api_keys: ["acme:sk-acme", "gone:sk-${round}"]`];
    const cluster = await startReady(t, { options: () => tenants(0) });
    for (let round = 1; round <= 6; round++) {
      NODES.forEach((name) => cluster.configure(name, tenants(round)));
      expectRun(await cluster.byName('reload', '--all-nodes'), 0, /3 of 3 nodes asked had changes/);
      for (const node of Object.values(cluster.nodes)) assert.equal(await statusOf(node, `sk-${round - 1}`), 401);
    }
  });

  it('nothing is changed at a URL where another node answers', async (t) => {
    const balancer = await freePort();
    const cluster = await startReady(t);
    await stop(cluster.nodes.c);
    await startHaproxy(t, balancer, [`${cluster.hosts[1]}:${cluster.port}`]);
    cluster.configure('c', [WORKER, `advertise_url: http://127.0.0.1:${balancer}`]);
    await cluster.start('c');
    await cluster.formed();
    expectRun(await cluster.at('a', 'reload', '--all-nodes'), 4, /node c: .*this is node b/, /not reached: c\n/);
    expectRun(await cluster.byName('workers', 'wait', engine.url, '--for', 'ready'), 0);
    expectRun(await cluster.at('a', 'workers', 'wait', engine.url, '--for', 'ready', '--timeout', '0.1'), 4, /not reached: c\n/);
    expectRun(await cluster.byName('reload', '--all-nodes'), 0); // the name leads to c, too
    await until('the logs', () => cluster.nodes.c.log.includes('path=/grapevine/v1/reload'));
    // Not with fetch(), which sends a request a second time after status 421.
    const [misdirected] = await once(httpRequest(`${cluster.nodes.b.url}/grapevine/v1/reload?node=c`,
      { method: 'POST', headers: { authorization: 'Bearer sesame' } }).end(), 'response');
    assert.equal(misdirected.resume().statusCode, 421);
    await stop(cluster.nodes.b); // now its log is whole
    assert.deepEqual(cluster.nodes.b.log.match(/(?<=admin.audit.*status=)\d+/g), ['200', '200', '421']);
  });

  it('nodes that all advertise one URL are not taken for each other', async (t) => {
    const balancer = await freePort();
    const cluster = await startBehindName(t, { options: () => [WORKER, `advertise_url: http://127.0.0.1:${balancer}`] });
    await startHaproxy(t, balancer, cluster.hosts.map((host) => `${host}:${cluster.port}`));
    await cluster.formed();
    expectRun(await cluster.at('a', 'reload', '--all-nodes'), 4, /its own --advertise-url/, /not reached: b, c\n/);
  });

  it('a node that has not found the others does not pass for the cluster', async (t) => {
    const cluster = await startBehindName(t, { options: (name) => [WORKER, `cluster_id: ${name === 'b' ? 'other' : 'one'}`] });
    await cluster.listing(['a', 'c'], ['a alive', 'c alive']);
    for (let i = 0; i < 3; i++) {
      expectRun(await cluster.byName('reload', '--all-nodes'), 0, /0 of 3 nodes/);
      expectRun(await cluster.byName('status'), 1, /differs: cluster-id on b\n/);
    }
  });

  for (const hasRing of [true, false]) {
    it(`status and diff show which options and keys differ, in a mesh ${hasRing ? 'with' : 'without'} keys`, async (t) => {
      const usual = [WORKER, 'tenant_api_keys: ["acme:sk-one", "beta:sk-two"]', 'tenant_rate_limit: [acme=5, beta=6]'];
      const cluster = await startReady(t, { hasRing, options: (name) => (name !== 'b' ? usual
        : [WORKER, 'tenant_api_keys: ["beta:sk-two", "acme:sk-one"]', 'tenant_rate_limit: [beta=6, acme=5]',
          'max_connections: 99', 'log_level: debug', 'policy: prefix_cost']) });
      expectRun(await cluster.byName('status'), 0, /\n\nhealthy: 3 nodes/);
      expectRun(await cluster.byName('diff'), 0);

      cluster.configure('a', [WORKER, 'tenant_api_keys: ["acme:sk-ONE", "beta:sk-two"]', usual[2], 'policy: round_robin']);
      expectRun(await cluster.at('a', 'reload'), 0);
      expectRun(await cluster.byName('status'), 1, /differs: tenant-api-keys on a\n/, /differs: policy on a\n/);
      expectRun(await cluster.byName('diff'), 1, /policy +option +b, c +prefix_cost\n/, /policy +option +a +round_robin\n/,
        /tenant-api-keys +keys +b, c +acme:[0-9a-f]{12}\n/, /tenant-api-keys +keys +a +acme:[0-9a-f]{12}\n/);
      const { json } = await cluster.byName('diff', '-o', 'json');
      assert.deepEqual([json.agree, json.differences.map(({ name }) => name).sort()], [false, ['policy', 'tenant-api-keys']]);
      const shown = await cluster.byName('config', '--all-nodes');
      expectRun(shown, 0, /policy +a +file +reload +round_robin\n/, /policy +c +default/, /threads +\(all\)/, /node-name +b /);
      assert.doesNotMatch(shown.out + (await cluster.byName('config', '--all-nodes', '-o', 'json')).out, /sk-|sesame/);
    });
  }

  it('the digest of a key is another in every cluster', async (t) => {
    const digests = await Promise.all([true, true, false, false].map(async (hasRing) => {
      const { json } = await (await startBehindName(t, { hasRing })).at('a', 'config', 'api-key', '-o', 'json');
      return json.options.find(({ name }) => name === 'api-key').digests[0];
    }));
    assert.equal(new Set(digests).size, 4);
  });

  it('another list of workers is shown, but is no fault', async (t) => {
    const second = await startEngine(t, '--speed', '0');
    const cluster = await startReady(t, { options: (name) => [name === 'c' ? `worker_urls: [${second.url}, ${engine.url}]` : WORKER] });
    await until('both workers', async () => /2 of 2 workers ready/.test((await cluster.at('a', 'status')).out));
    expectRun(await cluster.byName('status'), 0, /lists other workers: worker-urls on c\n/);
    expectRun(await cluster.byName('diff'), 0, new RegExp(`worker-urls +workers +c +${second.url}\n`));

    const discovered = await startEngine(t, '--speed', '0');
    replaceFile(`${cluster.home}/workers.json`, JSON.stringify({ workers: [{ url: discovered.url }] }));
    cluster.configure('b', [WORKER, `discovery_file: ${cluster.home}/workers.json`]);
    expectRun(await cluster.at('b', 'reload'), 0);
    expectRun(await cluster.byName('workers', 'wait', discovered.url, '--for', 'ready'), 0);
    expectRun(await cluster.byName('diff'), 0, new RegExp(`listed +workers +b +${discovered.url}\n`));
  });

  it('a node that is gone is forgotten by all and for good, and can join again', async (t) => {
    const cluster = await startReady(t);
    expectRun(await cluster.byName('nodes', 'forget', 'c'), 2, /cannot forget c: it is alive/);
    expectRun(await cluster.byName('nodes', 'forget', 'd'), 2, /none of the 3 nodes/);
    const refusal = await fetch(`${cluster.nodes.a.url}/grapevine/v1/nodes/forget`,
      { method: 'POST', headers: { authorization: 'Bearer sesame' }, body: '{"name": "c"}' });
    assert.equal(refusal.status, 409);
    await stop(cluster.nodes.c, 'SIGKILL');
    await cluster.listing(['a', 'b'], ['a alive', 'b alive', 'c dead']);
    const keys = [];
    const heir = createServer((request, response) => {
      keys.push(request.headers.authorization);
      response.writeHead(401).end('{"error": {"code": "invalid_api_key", "message": "Unauthorized"}}');
    }).listen(cluster.port, cluster.hosts[2]);
    await once(heir, 'listening');
    expectRun(await cluster.at('a', 'status'), 4, /vinectl nodes forget c/);
    await once(heir.close(), 'close');
    assert.deepEqual(keys, [undefined], 'another program at its address gets no key');
    const alone = await startNode(t, '--host', cluster.hosts[2], '--port', cluster.port, '--node-name', 'c', ...sharedKey('sesame'));
    expectRun(await cluster.at('a', 'status'), 4, /another node named c/); // a node there gets it, and answers
    await stop(alone);
    expectRun(await cluster.byName('status'), 4, /vinectl nodes forget c/);
    expectRun(await cluster.byName('top'), 4, /Node c is dead/);
    expectRun(await cluster.byName('nodes', 'forget', 'c'), 0, /2 of 2 nodes have forgotten c/);
    expectRun(await cluster.byName('wait', '--for', 'ready'), 0, /2 nodes, 2 alive/);
    for (const name of ['a', 'b']) {
      await stop(cluster.nodes[name]);
      await cluster.start(name);
      await cluster.listing(['a', 'b'], ['a alive', 'b alive']);
    }
    await cluster.start('c');
    await cluster.formed();
  });

  it('certificates for the name of the cluster are verified by that name', async (t) => {
    const { path } = certificateFor(`DNS:${NAME}`);
    const tls = [WORKER, `tls_cert_path: ${path}`, `tls_key_path: ${path}.key`, `ca_cert_path: [${path}]`, 'dashboard_timeout_secs: 50'];
    const cluster = await startBehindName(t, { scheme: 'https', options: (name) => (name === 'a' ? [...tls, `cluster_tls_name: ${NAME}`] : tls) });
    const trust = ['--cacert', path];
    await cluster.formed(...trust, '--tls-name', NAME);
    const admin = (name, ...words) => vinectl(['--endpoint', cluster.nodes[name].metrics, '--timeout', '60', ...trust, ...words]);
    expectRun(await admin('b', 'reachability'), 4, /node a: .*mismatch.*--tls-name/, /not reached: a, c\n/);
    expectRun(await admin('b', 'reachability', '--tls-name', 'other.test'), 4, /not reached: a, c\n/);
    expectRun(await admin('b', 'reachability', '--tls-name', NAME), 0);
    expectRun(await admin('a', 'reachability'), 0);
    expectRun(await cluster.byName('reachability', ...trust), 0);
    const reporting = async (name) => (await admin(name, 'top', '-o', 'json')).json.nodes.filter(({ traffic }) => traffic).length;
    assert.deepEqual([await reporting('a'), await reporting('b')], [3, 1]);
  });

  it('nodes of 0.7.0 are each reached once, and compared',
    needsRelease('0.7.0'), async (t) => {
      const cluster = await startReady(t, {
        programs: (name) => (name === 'a' ? BIN : releaseOf('0.7.0')),
        options: (name) => [WORKER, ...({ b: ['queue_size: 7'], c: ['policy: random'] }[name] ?? [])] });
      const ask = await throughHaproxy(t, cluster);
      for (let i = 0; i < 3; i++) {
        assert.deepEqual((await ask('status', '-o', 'json')).json.nodes.map(({ answer }) => answer.node), NODES);
        expectRun(await ask('reload', '--all-nodes'), 0);
        const fresh = `${cluster.home}/new-${i}.keys`;
        const [id] = /[0-9a-f]{16}/.exec((await vinectl(['keys', 'generate', fresh])).out);
        expectRun(await ask('keys', 'install', fresh, '--mesh-keyring', cluster.ring), 0);
        NODES.forEach((name) => assert.match(readFileSync(`${cluster.home}/${name}.keys`, 'utf8'), new RegExp(id)));
      }
      expectRun(await ask('diff'), 1, /policy +option +c +random\n/, /queue-size +option +b +7\n/);

      await stop(cluster.nodes.c, 'SIGKILL');
      await cluster.listing(['a', 'b'], ['a alive', 'b alive', 'c dead']);
      expectRun(await ask('--endpoint', cluster.nodes.a.url, 'nodes', 'forget', 'c'), 0, /2 of 2 nodes/);
      await cluster.listing(['a', 'b'], ['a alive', 'b alive']);
    });

  it('wait says that the name does not exist', async (t) => {
    const env = await startDnsmasq(t, []);
    for (const words of [['wait', '--for', 'ready'], ['wait', '--for', 'ready', '-o', 'json']]) {
      expectRun(await vinectl(['--endpoint', NAME, '--timeout', '1', ...words], { env }), 124, /host 'router.test'/);
    }
  });

  it('the audit log has the URL of the worker and the result', async (t) => {
    const cluster = await startReady(t);
    const { a } = cluster.nodes;
    const post = (path, body, key = 'sesame') =>
      fetch(`${a.metrics}${path}`, { method: 'POST', headers: { authorization: `Bearer ${key}` }, body: JSON.stringify(body) });
    expectRun(await cluster.at('a', 'workers', 'drain', engine.url, '--no-wait'), 0);
    await a.logged(new RegExp(`admin.audit.*method=PUT .*outcome=admitted url=${engine.url} status=20\\d result=done`));
    await post('/workers', { url: engine.url, priority: 'high' });
    await a.logged(new RegExp(`admin.audit.*method=POST .*url=${engine.url} status=4\\d\\d result=failed`));
    await post('/workers', { url: 'http://user:password@127.0.0.1:1' });
    await post('/workers', { url: engine.url }, 'wrong');
    await a.logged(/admin.audit.*outcome=refused url=- status=401 result=failed/);
    assert.doesNotMatch(a.log, /password/);
    expectRun(await cluster.at('a', 'workers', 'undrain', engine.url), 0);
    const { status } = await post('/flush_cache', {});
    await a.logged(new RegExp(`admin.audit.*path=/flush_cache .*status=${status} `));
  });
});
