// Worker URLs whose names have several addresses or SRV records, against a name server of the test's own.
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { request } from 'node:http';
import { createServer } from 'node:https';
import { after, describe, it } from 'node:test';
import { GRACEFUL, MESH, startEngine, startNode } from './cluster.js';
import { certificateFor, folder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { sendChat } from './requests.js';
import { until } from './until.js';
import { expectWorkers, workersOf } from './views.js';

const [SERVFAIL, NXDOMAIN] = [2, 3];
const u16 = (...numbers) => numbers.flatMap((number) => [number >> 8, number & 255]);
const encode = (name) => [...name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)]), 0];
const A = ({ url }) => ({ type: 1, data: new URL(url).hostname.split('.').map(Number) });
const AAAA_LOOPBACK = { type: 28, data: u16(0, 0, 0, 0, 0, 0, 0, 1) };
const SRV = (priority, port, target) => ({ type: 33, data: [...u16(priority, 0, port), ...encode(target)] });

// `zone` has for each name its records, or a response code. Queries of the types in `dropped` get no answer.
const startDns = async (t, zone, resolverEnv = {}) => {
  const dropped = new Set();
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  const asked = [];
  socket.on('message', (query, from) => {
    const end = query.indexOf(0, 12) + 1;
    const type = query.readUInt16BE(end);
    const name = Object.keys(zone).find((key) => query.subarray(12, end).equals(Buffer.from(encode(key))));
    const entry = zone[name] ?? NXDOMAIN;
    const records = Array.isArray(entry) ? entry.filter((record) => record.type === type) : [];
    if (type === 1) asked.push(name);
    if (dropped.has(type)) return;
    socket.send(Buffer.from([query[0], query[1], 0x85, 0x80 | (Array.isArray(entry) ? 0 : entry),
      ...u16(1, records.length, 0, 0), ...query.subarray(12, end + 4),
      ...records.flatMap(({ data }) => [...u16(0xc00c, type, 1, 0, 1, data.length), ...data])]), from.port, from.address);
  });
  await once(socket, 'listening');
  t.after(() => socket.close());
  const env = { GRAPEVINE_DNS_SERVERS: `127.0.0.1:${socket.address().port}`, ...resolverEnv };
  return {
    dropped,
    startNode: (...flags) => startNode(t, { ...GRACEFUL, env }, '--dns-refresh-secs', '1', '--decision-headers', ...flags),
    // Until the node has acted on an answer for the name, which it has when it asks again.
    answered: (name) => {
      asked.length = 0;
      return until(`lookups of ${name}`, () => asked.filter((other) => other === name).length >= 3);
    },
  };
};

const a = await startEngine({ after }, '--host', '127.0.53.1');
const { port } = new URL(a.url);
const [b, c] = await Promise.all([2, 3].map((n) => startEngine({ after }, '--host', `127.0.53.${n}`, '--port', port)));
const named = (name) => ({ url: `http://${name}:${port}` });
const ENGINES = ['--worker-urls', named('engines.test').url];

// Engine `a` behind TLS. It notes the names that it is called by, and answers a chat once `gate` is resolved.
const startFront = async (t, certificate, host, frontPort) => {
  const front = { names: new Set(), chats: 0 };
  const server = createServer(certificate, async (from, response) => {
    front.names.add(`${from.socket.servername} ${from.headers.host}`);
    if (from.url.endsWith('/completions')) {
      front.chats += 1;
      await front.gate;
    }
    from.pipe(request(a.url + from.url, { method: from.method, headers: from.headers },
      (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers))).on('error', () => response.destroy()));
  }).listen(frontPort, host);
  await once(server, 'listening');
  t.after(() => server.close().closeAllConnections());
  return Object.assign(front, { port: server.address().port, url: `https://${host}:${server.address().port}` });
};

describe('DNS', { concurrency: true }, () => {
  it('a name with several addresses is a worker for each, followed as DNS changes', async (t) => {
    const zone = { 'engines.test': [A(a), A(b), AAAA_LOOPBACK] };
    const node = await (await startDns(t, zone)).startNode(...ENGINES);
    await expectWorkers(node, [a, b]);
    const workerOfPrompt = async () => {
      const answer = await sendChat(node, 'A long prompt that is worth caching. '.repeat(200));
      await answer.text();
      return answer.headers.get('x-grapevine-worker');
    };
    const first = await workerOfPrompt();
    assert.ok([a.url, b.url].includes(first));
    assert.equal(await workerOfPrompt(), first);
    zone['engines.test'] = [A(c), A(b)];
    await expectWorkers(node, [b, c]);
    assert.doesNotMatch(node.log, new RegExp(`worker.gone.*${b.url}`));
  });

  it('a name grows from one address without a failed request, and stays expanded for a new node', async (t) => {
    const zone = { 'engines.test': [A(a)] };
    const dns = await startDns(t, zone);
    const one = await dns.startNode(...ENGINES, ...MESH);
    await expectWorkers(one, [named('engines.test')]);
    zone['engines.test'] = [A(a), A(b)];
    await until('the named worker to go', async () => {
      assert.equal((await sendChat(one, 'hello')).status, 200);
      return (await workersOf(one)).every(({ url }) => !url.includes('engines.test'));
    });
    zone['engines.test'] = [A(b)];
    await expectWorkers(one, [b]);
    const two = await dns.startNode(...ENGINES, ...MESH, '--seeds', one.mesh);
    await two.logged(/dns.expanded/);
    await expectWorkers(two, [b]);
  });

  it('localhost, a dual-stack host and virtual hosts stay one worker each', async (t) => {
    const local = { url: (await startEngine(t)).url.replace('127.0.0.1', 'localhost') };
    const zone = { 'dual.test': [A(c), AAAA_LOOPBACK], 'one.test': [A(a), A(b)], 'two.test': [A(a), A(b)] };
    const workers = [local, ...Object.keys(zone).map(named)];
    const dns = await startDns(t, zone);
    const off = await dns.startNode('--worker-urls', named('one.test').url, '--dns-discovery', 'off');
    const node = await dns.startNode('--worker-urls', ...workers.map(({ url }) => url));
    await dns.answered('dual.test');
    await expectWorkers(node, workers);
    await expectWorkers(off, [named('one.test')]);
    assert.doesNotMatch(node.log + off.log, /dns.expanded/);
  });

  it('an address is called by its name in TLS and Host, and is drained when it goes', async (t) => {
    const certificate = certificateFor('DNS:engines.test');
    const first = await startFront(t, certificate, '127.0.54.1', 0);
    const fronts = [first, await startFront(t, certificate, '127.0.54.2', first.port)];
    const zone = { 'engines.test': fronts.map(A) };
    const node = await (await startDns(t, zone)).startNode('--worker-urls', `https://engines.test:${first.port}`,
      '--ca-cert-path', certificate.path);
    await expectWorkers(node, fronts);
    let open;
    fronts[0].gate = fronts[1].gate = new Promise((resolve) => { open = resolve; });
    const answer = sendChat(node, 'hello');
    await until('the chat', () => fronts.some((front) => front.chats > 0));
    const idle = fronts.find((front) => front.chats === 0);
    zone['engines.test'] = [A(idle)];
    await until('draining', async () => (await workersOf(node)).some(({ status }) => status === 'draining'));
    open();
    assert.equal((await answer).status, 200);
    assert.equal(idle.chats, 0);
    await expectWorkers(node, [idle]);
    fronts.forEach((front) => assert.deepEqual([...front.names], [`engines.test engines.test:${first.port}`]));
  });

  for (const [code, settle, kept] of [[SERVFAIL, '1', [a, b]], [NXDOMAIN, '3600', [a, b]], [NXDOMAIN, '1', []]]) {
    it(`response code ${code} with --discovery-settle-secs ${settle} leaves ${kept.length} workers`, async (t) => {
      const zone = { 'engines.test': [A(a), A(b)], 'other.test': [A(c)] };
      const dns = await startDns(t, zone);
      const node = await dns.startNode(...ENGINES, named('other.test').url, '--discovery-settle-secs', settle);
      await expectWorkers(node, [a, b, named('other.test')]);
      zone['engines.test'] = code;
      await node.logged(/dns.unresolved.*engines.test/);
      await dns.answered('other.test');
      await expectWorkers(node, [...kept, named('other.test')]);
    });
  }

  it('a name with several addresses that is added by POST /workers is one worker, with a warning', async (t) => {
    const node = await (await startDns(t, { 'engines.test': [A(a), A(b)] })).startNode();
    await fetch(`${node.url}/workers`, {
      method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(named('engines.test')),
    });
    await expectWorkers(node, [named('engines.test')]);
    await node.logged(/worker.several_addresses.*--worker-urls/);
  });

  it('a reload replaces a name by one of its addresses, and back', async (t) => {
    const path = `${folder}/reload.yaml`;
    const configure = ({ url }) => replaceFile(path, `worker_urls: ["${url}"]\n`);
    configure(named('engines.test'));
    const node = await (await startDns(t, { 'engines.test': [A(a), A(b)] })).startNode('--config', path);
    await expectWorkers(node, [a, b]);
    for (const [worker, workers] of [[a, [a]], [named('engines.test'), [a, b]]]) {
      configure(worker);
      node.child.kill('SIGHUP');
      await expectWorkers(node, workers);
    }
  });

  // Unanswered queries end after 10.5 s. With one attempt of 8 s, a request that waits for them fails.
  const ALWAYS_NEW = ['--pool-idle-per-worker', '0', '--connect-timeout-secs', '8', '--disable-retries'];
  for (const [what, types] of [['no query', [1, 28]], ['no query for AAAA', [28]]]) {
    it(`the known address of a worker is used by every thread while DNS answers ${what}`, async (t) => {
      const dns = await startDns(t, { 'engines.test': [A(a)] });
      const node = await dns.startNode(...ENGINES, ...ALWAYS_NEW, '--threads', '4');
      await expectWorkers(node, [named('engines.test')]);
      assert.equal((await sendChat(node, 'hello')).status, 200); // one thread has the address, and the others have none
      await dns.answered('engines.test'); // its TTL is over
      types.forEach((type) => dns.dropped.add(type));
      const statuses = await Promise.all(Array.from({ length: 24 }, async () => (await sendChat(node, 'hello')).status));
      assert.deepEqual([...new Set(statuses)], [200]);
      node.child.kill(); // with lookups under way
      assert.equal((await node.ended)[0], 0);
    });
  }

  it('a name is resolved, and followed when it moves, although AAAA is never answered', async (t) => {
    const engines = await Promise.all([1, 2].map((n) => startEngine(t, '--host', `127.0.55.${n}`, '--port', port)));
    const zone = { 'engines.test': [A(engines[0])] };
    const dns = await startDns(t, zone);
    dns.dropped.add(28);
    const node = await dns.startNode(...ENGINES, ...ALWAYS_NEW, '--health-check-timeout-secs', '8',
      '--health-failure-threshold', '1', '--worker-busy-timeout-secs', '0');
    await expectWorkers(node, [named('engines.test')]);
    zone['engines.test'] = [A(engines[1])];
    await until('a request at the new address', async () => {
      assert.equal((await sendChat(node, 'hello')).status, 200);
      return (await (await fetch(`${engines[1].url}/_mock/stats`)).json()).requests > 0;
    });
    assert.doesNotMatch(node.log, /state=not_ready/);
  });

  it('the search goes on behind a domain that fails, and ends at the first name that exists', async (t) => {
    const zone = {
      'engine.ns.broken.test': SERVFAIL, 'engine.ns.good.test': [A(a)],
      'six.ns.good.test': [AAAA_LOOPBACK], 'six.ns.later.test': [A(a)],
      '_http._tcp.ns.broken.test': SERVFAIL, '_http._tcp.ns': [SRV(10, port, 'b.test')],
      'b.test.broken.test': SERVFAIL, 'b.test': [A(b)],
    };
    const dns = await startDns(t, zone, { LOCALDOMAIN: 'broken.test good.test later.test', RES_OPTIONS: 'ndots:5' });
    const node = await dns.startNode('--worker-urls', named('engine.ns').url, 'http://_http._tcp.ns');
    await expectWorkers(node, [named('engine.ns'), named('b.test')]);
    const six = await dns.startNode('--worker-urls', named('six.ns').url, '--health-failure-threshold', '1');
    await six.logged(/health probe: connect: \[::1\]/);
  });

  it('the final dot of a name is neither in SNI nor expected in the certificate', async (t) => {
    const certificate = certificateFor('DNS:dotted.test');
    const front = await startFront(t, certificate, '127.0.54.3', 0);
    const worker = { url: `https://dotted.test.:${front.port}` };
    const dns = await startDns(t, { 'dotted.test': [A(front)] });
    await expectWorkers(await dns.startNode('--worker-urls', worker.url, '--ca-cert-path', certificate.path), [worker]);
    assert.deepEqual([...front.names], [`dotted.test dotted.test.:${front.port}`]);
  });

  it('the SRV targets of the best priority are workers', async (t) => {
    const zone = { 'a.test': [A(a)], 'b.test': [A(b)], 'c.test': [A(c)] };
    zone['_http._tcp.test'] = [SRV(20, port, 'c.test'), SRV(10, port, 'A.test'), SRV(10, port, 'b.test')];
    const node = await (await startDns(t, zone)).startNode('--worker-urls', 'http://_http._tcp.test');
    await expectWorkers(node, [named('a.test'), named('b.test')]);
    zone['_http._tcp.test'] = [SRV(20, port, 'c.test')];
    await expectWorkers(node, [named('c.test')]);
    assert.equal((await sendChat(node, 'hello')).status, 200);
  });
});

it('the names of regular, prefill and decode workers are followed side by side', async (t) => {
  const pools = ['regular', 'prefill', 'decode'];
  const engines = await Promise.all(pools.map((pool, n) =>
    startEngine(t, '--host', `127.0.58.${n + 1}`, '--port', port, '--role', pool, '--bootstrap-port', '0')));
  const dns = await startDns(t, Object.fromEntries(pools.flatMap((pool, n) =>
    [[`_http._tcp.${pool}.test`, [SRV(10, port, `${pool}-0.test`)]], [`${pool}-0.test`, [A(engines[n])]]])));
  const node = await dns.startNode(...['--worker-urls', '--prefill', '--decode'].flatMap((flag, n) => [flag, `http://_http._tcp.${pools[n]}.test`]));
  await expectWorkers(node, pools.map((pool) => named(`${pool}-0.test`)));
  assert.ok((await workersOf(node)).every((worker) => worker.url === named(`${worker.worker_type}-0.test`).url));
});

const PAIRS = ['--pd-disaggregation', '--prefill', 'http://_http._tcp.none.test', '--decode', named('engines.test').url];
for (const [pool, flags] of [['regular', ENGINES], ['decode', PAIRS]]) {
  it(`a node that joins does not make a ${pool} worker of an expanded name, even while DNS fails`, async (t) => {
    const net = pool === 'regular' ? 56 : 57;
    const engines = await Promise.all([1, 2].map((n) => startEngine(t, '--host', `127.0.${net}.${n}`, '--port', port, '--role', pool)));
    const zone = { 'engines.test': engines.map(A) };
    const dns = await startDns(t, zone);
    const one = await dns.startNode(...flags, ...MESH);
    await expectWorkers(one, engines);
    for (const answer of [zone['engines.test'], SERVFAIL]) {
      zone['engines.test'] = answer;
      const other = await dns.startNode(...flags, ...MESH, '--seeds', one.mesh, '--mesh-sync-timeout-secs', '600');
      await expectWorkers(other, engines);
      await dns.answered('engines.test');
      await expectWorkers(one, engines);
      assert.doesNotMatch(other.log, / worker\.\w+ .*worker=\S*engines\.test/);
    }
  });
}

// The log has only the first reason, and a late reply counts as silence. So this test does not run beside the others,
// whose starts of programs block the event loop of the name server.
it('the reason of a worker tells a misspelt name, a failing or silent DNS and a closed port apart', async (t) => {
  const closed = `127.0.0.1:${await freePort()}`;
  const quick = ['--health-failure-threshold', '1', '--worker-busy-timeout-secs', '0'];
  const node = await (await startDns(t, { 'failing.test': SERVFAIL })).startNode(...quick,
    '--worker-urls', named('misspelt.test').url, named('failing.test').url, `http://${closed}`);
  const silent = await startDns(t, {});
  [1, 28].forEach((type) => silent.dropped.add(type));
  const other = await silent.startNode(...quick, ...ENGINES, '--health-check-timeout-secs', '1');
  await node.logged(/health probe: connect: DNS knows no address of misspelt.test/);
  await node.logged(/health probe: connect: DNS has failed to resolve failing.test/);
  await node.logged(new RegExp(`health probe: connect: ${closed} refuses the connection`));
  await other.logged(/health probe: timeout: DNS has not responded for engines.test/);
  const unchecked = await silent.startNode(...ENGINES, '--disable-health-check', '--connect-timeout-secs', '1');
  assert.equal((await sendChat(unchecked, 'hello')).status, 504);
  await unchecked.logged(/leg_failed.*cause=timeout why="DNS has not responded for engines.test"/);
});
