// Every request has one line in the access log, which names its real client; spans have what OpenTelemetry requires.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { get } from 'node:https';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import { GRACEFUL, launchNode, startNode } from './cluster.js';
import { startSink } from './container.js';
import { certificateFor } from './files.js';
import { stop } from './programs.js';
import { listen } from './servers.js';
import { until } from './until.js';

const CHAT = '/v1/chat/completions';
const BODY = '{"model":"m","messages":[{"role":"user","content":"hi"}]}';

const start = async (t, flags) => {
  const sink = await startSink(t);
  const node = await startNode(t, GRACEFUL, '--worker-urls', ...sink.urls, ...flags);
  await node.logged(/node.ready/);
  return { node, sink };
};
const send = (node, id, headers = {}, path = CHAT) =>
  request(node.url, { path, method: 'POST', agent: false, headers: { 'x-request-id': id, ...headers } },
    (response) => response.resume()).on('error', () => {});
const linesOf = (node, id) => node.log.split('\n').filter((line) => line.includes(` request_id=${id} `));
const lineOf = (node, id) => until(`the line of ${id}`, () => linesOf(node, id)[0]);

describe('a client that leaves has one access line', () => {
  const expectOneDeparture = async (node, id) => {
    assert.match(await lineOf(node, id), / status=499 outcome=client_gone /);
    await stop(node);
    assert.equal(linesOf(node, id).length, 1);
  };

  it('while it waits for --max-concurrent-requests', async (t) => {
    const { node, sink } = await start(t, ['--max-concurrent-requests', '1']);
    const held = await new Promise((resolve) => {
      sink.answer = resolve;
      send(node, 'first').end(BODY);
    });
    const waiting = send(node, 'second').end(BODY);
    await until('it waits', async () => /^gv_admission_waiting 1/m.test(await (await fetch(`${node.url}/metrics`)).text()));
    waiting.destroy();
    assert.ok(Number(/ wait_ms=(\S+)/.exec(await lineOf(node, 'second'))[1]) > 0);
    sink.finish(held);
    await expectOneDeparture(node, 'second');
  });

  it('while it sends its body', async (t) => {
    const { node } = await start(t, []);
    connect(new URL(node.url).port, '127.0.0.1').resume()
      .end(`POST ${CHAT} HTTP/1.1\r\nhost: a\r\nx-request-id: half\r\ncontent-length: 100\r\n\r\n{`);
    await expectOneDeparture(node, 'half');
  });

  it('while it sends its body by HTTP/2', async (t) => {
    const { node } = await start(t, []);
    const session = connectHttp2(node.url).on('error', () => {});
    await once(session.request({ ':method': 'POST', ':path': CHAT, 'x-request-id': 'half', expect: '100-continue' })
      .on('error', () => {}), 'continue');
    session.destroy();
    await expectOneDeparture(node, 'half');
  });
});

describe('X-Forwarded-For', () => {
  const PEER = /^127\.0\.0\.1:[1-9]/;
  const clientOf = async (node, id, forwarded, path) => {
    send(node, id, forwarded === null ? {} : { 'x-forwarded-for': forwarded }, path).end(BODY);
    return / client=(\S+)/.exec(await lineOf(node, id))[1];
  };

  it('names the last hop that is no trusted proxy', async (t) => {
    const { node } = await start(t, ['--trusted-proxies', '127.0.0.1', '10.0.0.0/9', 'fd00::/8']);
    const cases = [['192.0.2.1', '192.0.2.1:0'], ['192.0.2.1:4711', '192.0.2.1:4711'], ['2001:db8::1', '[2001:db8::1]:0'],
      ['198.51.100.9, 192.0.2.1, 10.127.255.255, fd12::1', '192.0.2.1:0'], ['192.0.2.1, 10.128.0.0', '10.128.0.0:0'],
      [['198.51.100.9, 192.0.2.1', '10.0.0.1'], '192.0.2.1:0'], ['192.0.2.1,, ::ffff:10.0.0.1,', '192.0.2.1:0'],
      ['192.0.2.1, unknown, 10.0.0.1', '10.0.0.1:0'], ['10.0.0.2, 10.0.0.1', '10.0.0.2:0']];
    for (const [i, [forwarded, client]] of cases.entries()) assert.equal(await clientOf(node, `a${i}`, forwarded), client);
    for (const [i, forwarded] of [null, '', 'a" b=c', '192.0.2.0/24'].entries()) {
      assert.match(await clientOf(node, `b${i}`, forwarded), PEER);
    }
    assert.equal(await clientOf(node, 'local', '192.0.2.1', '/workers'), '192.0.2.1:0');
    await node.logged(/ peer=192\.0\.2\.1:0/);
  });

  it('counts for nothing from other peers', async (t) => {
    for (const flags of [[], ['--trusted-proxies', '10.0.0.0/8', '::/0']]) {
      assert.match(await clientOf((await start(t, flags)).node, 'a', '192.0.2.1'), PEER);
    }
  });

  it('is trusted only from what is an address or a network', async (t) => {
    for (const wrong of ['proxy.example', '10.0.0.0/33', '::/129', '10.0.0.1:80', '10.0.0.0/']) {
      const node = launchNode(t, GRACEFUL, '--trusted-proxies', wrong);
      assert.equal((await node.ended)[0], 2);
      assert.ok(node.log.includes(`'${wrong}' is not an IP address`), node.log);
    }
  });
});

describe('spans', () => {
  const [SERVER, CLIENT] = [2, 3];
  const startTraced = async (t, flags) => {
    const spans = [];
    const collector = await listen(t, async (batch, response) => {
      spans.push(...JSON.parse(Buffer.concat(await batch.toArray())).resourceSpans[0].scopeSpans[0].spans);
      response.end('{}');
    });
    const world = await start(t, ['--enable-trace', '--otlp-traces-endpoint', new URL(collector).host, ...flags]);
    const attributesOf = async (kind) => Object.fromEntries((await until('the span', () => spans.find((span) => span.kind === kind)))
      .attributes.map(({ key, value }) => [key, value.stringValue]));
    return { ...world, attributesOf };
  };

  it('have scheme, method and URL, but no query', async (t) => {
    const { node, sink, attributesOf } = await startTraced(t, []);
    send(node, 'a', {}, `${CHAT}?key=secret`).end(BODY);
    assert.equal((await attributesOf(SERVER))['url.scheme'], 'http');
    const attempt = await attributesOf(CLIENT);
    assert.deepEqual([attempt['http.request.method'], attempt['url.full']], ['POST', `${sink.urls[0]}${CHAT}`]);
  });

  it('tell HTTPS and other methods', async (t) => {
    const { path, cert } = certificateFor('IP:127.0.0.1');
    const { node, sink, attributesOf } = await startTraced(t, ['--tls-cert-path', path, '--tls-key-path', `${path}.key`]);
    get(`${node.url.replace('http', 'https')}/custom`, { ca: cert, agent: false }, (response) => response.resume());
    assert.equal((await attributesOf(SERVER))['url.scheme'], 'https');
    const attempt = await attributesOf(CLIENT);
    assert.deepEqual([attempt['http.request.method'], attempt['url.full']], ['GET', `${sink.urls[0]}/custom`]);
  });
});
