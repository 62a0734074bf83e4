// A cluster without any configured key: other hosts cannot administer it, while vinectl and the dashboard just work.
import { HOSTS, OTHER_HOST, at, call, noNetwork } from './own_network.js';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:http';
import { describe, it } from 'node:test';
import { BIN, PATIENT_OVERVIEW, startEngine, startNode } from './cluster.js';
import { makeFile, makeFolder } from './files.js';
import { run, stop } from './programs.js';
import { listen } from './servers.js';
import { readUntil } from './until.js';
import { bearer } from './views.js';

const vinectl = (...words) => run(`${BIN}/vinectl`, ['--timeout', '60', ...words]);
const expectGood = ({ code, out, err }) => {
  assert.equal(code, 0, out + err);
  return out;
};
const keyOf = ({ state }) => readFileSync(`${state}/operator.key`, 'utf8').trim();
const local = (node) => at('127.0.0.1', node.url);

const startAt = async (t, state, ...flags) =>
  Object.assign(await startNode(t, '--host', '0.0.0.0', '--state-dir', state, ...flags), { state });

// Each node has a copy of one key ring, as on three hosts.
const startCluster = async (t, ...flags) => {
  const ring = `${makeFolder()}/mesh.keys`;
  expectGood(await vinectl('keys', 'generate', ring));
  const { url } = await startEngine(t);
  const nodes = [];
  for (const [i, host] of HOSTS.entries()) {
    nodes.push(await startAt(t, makeFolder(), '--node-name', `n${i}`, '--mesh-host', host, '--mesh-advertise-host', host, '--mesh-port', '0', '--worker-urls', url,
      '--mesh-keyring', makeFile(readFileSync(ring)), ...(i > 0 ? ['--seeds', nodes[0].mesh] : []), ...PATIENT_OVERVIEW, ...flags));
  }
  expectGood(await vinectl('--endpoint', local(nodes[0]), 'wait', '--for', 'ready', '--nodes', '3'));
  return { nodes, ring };
};

describe('the keys that nodes make', { skip: noNetwork }, () => {
  it("keep a stranger's worker from getting prompts and the engines' key", async (t) => {
    const { nodes } = await startCluster(t, '--worker-api-key', 'key-of-engines');
    const seen = [];
    const url = await listen(t, (request, response) => response.end(String(seen.push(request.url))));
    for (const [i, node] of nodes.entries()) {
      const { status, text } = await call(`${at(HOSTS[i], node.url)}/workers`, { method: 'POST', from: OTHER_HOST, body: JSON.stringify({ url }) });
      assert.equal(status, 401);
      assert.match(text, /operator\.key.*--admin-access clients/);
    }
    assert.equal(JSON.parse((await call(`${local(nodes[0])}/workers`)).text).workers.length, 1);
    assert.deepEqual(seen, []);
  });

  for (const flags of [[], ['--admin-access', 'operators'], ['--api-key', 'sesame'], ['--tenant-api-keys', 'acme:sesame']]) {
    it(`let vinectl on one node's host reach all nodes, with [${flags.join(' ')}]`, async (t) => {
      const { nodes } = await startCluster(t, ...flags);
      assert.equal(new Set(nodes.map(keyOf)).size, 1);
      assert.equal(statSync(`${nodes[0].state}/operator.key`).mode & 0o777, 0o600);
      // The files of other hosts cannot be read.
      nodes.slice(1).forEach(({ state }) => rmSync(`${state}/operator.key`));
      for (const endpoint of [local(nodes[0]), at(HOSTS[0], nodes[0].url), nodes[0].metrics]) {
        assert.match(expectGood(await vinectl('--endpoint', endpoint, 'reload', '--all-nodes')), /of 3 nodes asked/);
      }
      await nodes[2].logged(/admin\.audit.*key_name=operator\.key/);
      const refused = await vinectl('--endpoint', at(HOSTS[1], nodes[1].url), 'nodes');
      assert.notEqual(refused.code, 0);
      assert.match(refused.err, /--api-key-file, or run vinectl on a node's host/);
      expectGood(await vinectl('--endpoint', at(HOSTS[1], nodes[1].url), '--api-key-file', `${nodes[0].state}/operator.key`, 'nodes'));
    });
  }

  it("let vinectl on a node's host name another member, and go to no other address", async (t) => {
    const { nodes, ring } = await startCluster(t);
    nodes.forEach(({ state }) => rmSync(`${state}/operator.key`));
    await startAt(t, makeFolder(), '--port', '30000', '--mesh-host', HOSTS[0], '--mesh-port', '0', '--mesh-keyring', ring, '--seeds', nodes[0].mesh);
    expectGood(await vinectl('wait', '--for', 'ready', '--nodes', '4'));
    expectGood(await vinectl('--endpoint', at(HOSTS[1], nodes[1].url), 'config'));
    const keys = [];
    const server = createServer((request, response) => response.writeHead(401).end(String(keys.push(request.headers.authorization))));
    t.after(() => server.close());
    await once(server.listen(0, HOSTS[1]), 'listening');
    assert.notEqual((await vinectl('--endpoint', `${HOSTS[1]}:${server.address().port}`, 'config')).code, 0);
    assert.deepEqual(keys, [undefined]);
  });

  it("stand in for a client's key in an old script, but not for a wrong key or a reader's", async (t) => {
    const node = await startAt(t, makeFolder(), '--api-key', 'client', '--control-plane-api-keys', '1:viewer:user:reader');
    const reload = async (key) => (await vinectl('--endpoint', local(node), '--api-key-file', makeFile(key), 'reload')).code === 0;
    assert.deepEqual([await reload('client'), await reload('wrong'), await reload('reader')], [true, false, false]);
  });

  it("let nodes query each other without the caller's key, and are good for that one query only", async (t) => {
    const queries = [];
    let target;
    const url = await listen(t, async (request, response) => {
      const body = Buffer.concat(await request.toArray()).toString();
      queries.push({ method: request.method, path: request.url, authorization: request.headers.authorization });
      const reply = await call(target + request.url, { method: request.method, from: OTHER_HOST, body, headers: { authorization: request.headers.authorization ?? '' } });
      response.writeHead(reply.status).end(reply.text);
    });
    const { nodes, ring } = await startCluster(t);
    const far = await startAt(t, makeFolder(), '--node-name', 'far', '--mesh-host', HOSTS[2], '--mesh-port', '0', '--mesh-keyring', ring,
      '--seeds', nodes[0].mesh, '--advertise-url', url);
    target = at(HOSTS[2], far.url);
    const overview = async (headers) => JSON.parse((await call(`${local(nodes[0])}/grapevine/v1/overview`, { headers })).text);
    await readUntil(overview, (json) => json.nodes.length === 4 && json.nodes.every((node) => !node.no_report));
    await overview(bearer(keyOf(far)));
    const aborted = await call(`${local(nodes[0])}/abort_request`, { method: 'POST', body: '{"abort_all": true}' });
    assert.doesNotMatch(aborted.text, /failed_nodes/);
    assert.ok(queries.some(({ method }) => method === 'POST'));
    assert.deepEqual(queries.filter(({ authorization }) => !authorization?.startsWith('Bearer gv-own-query-')), []);
    const { path, authorization } = queries[0];
    const statusOf = async (base, where, shown = authorization) => (await call(base + where, { from: OTHER_HOST, headers: { authorization: shown } })).status;
    const later = authorization.replace(/-(\d+)-(?=\w+$)/, (_, expiry) => `-${Number(expiry) + 1}-`);
    assert.deepEqual([await statusOf(target, path), await statusOf(target, '/workers'), await statusOf(at(HOSTS[1], nodes[1].url), path),
      await statusOf(target, path, later)], [200, 403, 403, 403]);
  });

  it('follow a rotation of the key ring, which revokes the copies', async (t) => {
    const { nodes, ring } = await startCluster(t, '--admin-access', 'operators');
    const copy = keyOf(nodes[0]);
    const keys = async (...words) => expectGood(await vinectl('--endpoint', local(nodes[0]), 'keys', ...words));
    const fresh = `${makeFolder()}/new.keys`;
    const idOf = (path) => /^key (\w+)/m.exec(readFileSync(path, 'utf8'))[1];
    await keys('generate', fresh);
    await keys('install', fresh, '--mesh-keyring', ring);
    await keys('use', idOf(fresh));
    const statuses = (key) => Promise.all(nodes.map(async (node) => (await call(`${local(node)}/workers`, { headers: bearer(key) })).status));
    assert.deepEqual(await statuses(copy), [200, 200, 200]);
    await keys('retire', idOf(ring));
    assert.deepEqual([await statuses(copy), await statuses(keyOf(nodes[1]))], [[401, 401, 401], [200, 200, 200]]);
  });

  it('stay the same over the restart of a single node, and differ between nodes', async (t) => {
    const first = await startAt(t, makeFolder());
    const key = keyOf(first);
    await stop(first);
    assert.equal(keyOf(await startAt(t, first.state)), key);
    assert.notEqual(keyOf(await startAt(t, makeFolder())), key);
  });

  it('are not sent to a program that only names their file', async (t) => {
    const node = await startAt(t, makeFolder(), '--admin-access', 'operators');
    const header = (await call(`${local(node)}/workers`)).headers['x-grapevine-key-file'];
    assert.ok(header.endsWith(` ${node.state}/operator.key`), header);
    const keys = [];
    const url = await listen(t, (request, response) => {
      keys.push(request.headers.authorization);
      response.writeHead(401, { 'x-grapevine-key-file': header }).end();
    });
    assert.notEqual((await vinectl('--endpoint', url, 'nodes')).code, 0);
    assert.deepEqual(keys, [undefined]);
  });
});
