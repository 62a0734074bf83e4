// How a node copes with a log that is not read, a collector that refuses traces, a worker that cannot be trusted, and
// peers that come and go.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { constants, openSync, writeSync } from 'node:fs';
import { connect } from 'node:net';
import { after, describe, it } from 'node:test';
import { GRACEFUL, MESH, startEngine, startNode } from './cluster.js';
import { certificateFor, folder, replaceFile } from './files.js';
import { sendChat } from './requests.js';
import { listen } from './servers.js';
import { until } from './until.js';
import { workersOf } from './views.js';

const engine = await startEngine({ after });

// A named pipe that is full, and that the test keeps open without reading.
const fullPipe = (name) => {
  const path = `${folder}/${name}`;
  execFileSync('mkfifo', [path]);
  const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  assert.throws(() => { for (;;) writeSync(fd, Buffer.alloc(4096)); }, { code: 'EAGAIN' });
  return { path, fd };
};

const startUnread = (t, stderr, ...flags) => startNode(t, { stdio: ['ignore', 'pipe', stderr] }, '--worker-urls', engine.url, ...flags);

const lostLines = async (node, log) => Number(new RegExp(`gv_log_lines_lost_total\\{log="${log}"\\} (\\d+)`)
  .exec(await (await fetch(`${node.url}/metrics`)).text())[1]);

// `answers` are [status, headers, body] for the first requests; later ones succeed.
const startCollector = async (t, ...answers) => {
  const requests = [];
  const server = await listen(t, (request, response) => request.resume().on('end', () => {
    const [status, headers, body] = answers[requests.length] ?? [200, {}, '{}'];
    requests.push({ headers: request.headers, at: performance.now() });
    response.writeHead(status, headers).end(body);
  }));
  const trace = async (...flags) => {
    const node = await startNode(t, GRACEFUL, '--worker-urls', engine.url, '--enable-trace', '--otel-sampling-ratio', '1',
      '--otlp-traces-endpoint', new URL(server).host, ...flags);
    assert.equal((await sendChat(node, 'hello')).status, 200);
    return node;
  };
  return { requests, trace };
};

describe('the surroundings of a node', { concurrency: true }, () => {
  for (const log of ['main', 'access']) {
    it(`SIGTERM ends a node although nobody reads its ${log} log`, async (t) => {
      const pipe = fullPipe(log);
      const node = await (log === 'main' ? startUnread(t, pipe.fd) : startUnread(t, 'ignore', '--access-log', pipe.path));
      assert.equal((await sendChat(node, 'hello')).status, 200);
      node.child.kill();
      await until('the end of the node', () => node.child.exitCode !== null);
      assert.equal(node.child.exitCode, 0);
    });
  }

  it('lines that are lost are counted by log', async (t) => {
    const unread = await startUnread(t, fullPipe('counted').fd);
    assert.equal(await lostLines(unread, 'main'), 0);
    await until('lost lines', async () => {
      const socket = connect(new URL(unread.url).port, '127.0.0.1').resume();
      const head = `POST /v1/completions HTTP/1.1\r\nHost: h\r\nX-Request-Id: ${'x'.repeat(120)}\r\nContent-Length: 1\r\n`;
      socket.write(`${`${head}\r\n{`.repeat(500)}${head}Connection: close\r\n\r\n{`);
      await once(socket, 'close');
      return (await lostLines(unread, 'main')) > 0;
    });
    assert.equal(await lostLines(unread, 'access'), 0);
    const full = await startUnread(t, 'ignore', '--access-log', '/dev/full');
    await sendChat(full, 'hello');
    await until('a lost line', async () => (await lostLines(full, 'access')) > 0);
  });

  it('a collector gets no request before its Retry-After, and its message is logged', async (t) => {
    const { requests, trace } = await startCollector(t, [429, { 'retry-after': '2' }, '{"code":8,"message":"over quota"}']);
    const node = await trace();
    await until('the second request', () => requests.length === 2);
    assert.ok(requests[1].at - requests[0].at > 1990);
    await node.logged(/trace.export_failed.*status=429 why="over quota"/);
  });

  for (const [status, body] of [[401, 'no org id'], [200, '{"partialSuccess":{"rejectedSpans":"1","errorMessage":"no org id"}}']]) {
    it(`the message of a collector that rejects spans with status ${status} is logged`, async (t) => {
      await (await (await startCollector(t, [status, {}, body])).trace()).logged(/trace.export_failed.*why="no org id"/);
    });
  }

  it('a collector gets the headers of --otlp-headers-file, and nobody else does', async (t) => {
    replaceFile(`${folder}/headers`, 'Authorization=Basic c2VjcmV0==\nX-Scope-OrgID=team a\n');
    const { requests, trace } = await startCollector(t);
    const node = await trace('--otlp-headers-file', `${folder}/headers`);
    await until('the spans', () => requests.length > 0);
    assert.equal(requests[0].headers.authorization, 'Basic c2VjcmV0==');
    assert.equal(requests[0].headers['x-scope-orgid'], 'team a');
    const config = await (await fetch(`${node.url}/grapevine/v1/config`)).text();
    assert.match(config, /otlp.headers/);
    assert.doesNotMatch(config + node.log + await (await fetch(`${engine.url}/_mock/stats`)).text(), /c2VjcmV0/);
  });

  // A node that still waited for its worker after 8 s would answer that it is starting.
  const certificate = certificateFor('IP:127.0.0.1');
  for (const [what, engineFlags, flags] of [['an unknown authority', [], []],
    ['no client certificate', ['--tls-client-ca', certificate.path], ['--ca-cert-path', certificate.path]]]) {
    it(`the first requests do not wait for a worker whose handshake fails: ${what}`, async (t) => {
      const secure = await startEngine(t, '--tls-cert', certificate.path, '--tls-key', `${certificate.path}.key`, ...engineFlags);
      const node = await startNode(t, GRACEFUL, '--worker-urls', secure.url.replace('http', 'https'), '--queue-timeout-secs', '8', ...flags);
      const answer = await sendChat(node, 'hello');
      assert.deepEqual([answer.status, answer.headers.get('x-smg-error-code')], [503, 'no_available_workers']);
      assert.equal((await workersOf(node))[0].status, 'failed');
    });
  }

  it('a well-formed datagram whose sender never joins raises the alarm', async (t) => {
    const node = await startNode(t, GRACEFUL, ...MESH);
    const socket = createSocket('udp4');
    t.after(() => socket.close());
    const head = Buffer.alloc(50).fill(1, 0, 1).fill(7, 10, 34); // version 1, no key; sender, boot and counter
    socket.send(head, Number(node.mesh.split(':')[1]), '127.0.0.1');
    await node.logged(/mesh.alarm.*datagrams_dropped/);
  });

  it('a session that ends in good order is logged without an error', async (t) => {
    const one = await startNode(t, GRACEFUL, ...MESH, '--node-name', 'one');
    const two = await startNode(t, GRACEFUL, ...MESH, '--node-name', 'two', '--seeds', one.mesh);
    await Promise.all([one, two].map((node) => node.logged(/session.opened/)));
    two.child.kill();
    await one.logged(/session.closed/);
    assert.doesNotMatch(one.log + two.log, /GV_OK/);
  });
});
