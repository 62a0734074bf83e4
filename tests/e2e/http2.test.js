// Real HTTP/2 clients, node's http2 and curl, against the routers; over TLS they agree on the protocol by ALPN.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { connect, constants } from 'node:http2';
import { after, test } from 'node:test';
import { promisify } from 'node:util';

const routers = process.env.ROUTERS.split(' ');
const secure = routers[0].startsWith('https:');
const session = connect(routers[0]);
after(() => session.close());

const prompt = (text) => [{ role: 'user', content: text }];

// One request of the session; resolves when its stream is closed.
const ask = (path, body) =>
  new Promise((resolve, reject) => {
    const stream = session.request({ ':method': body ? 'POST' : 'GET', ':path': path, 'content-type': 'application/json' });
    const answer = { text: '' };
    stream.setEncoding('utf8');
    stream.on('response', (head) => Object.assign(answer, { head, status: head[':status'] }));
    stream.on('data', (piece) => { answer.text += piece; });
    stream.on('error', reject);
    stream.on('close', () => resolve({ ...answer, code: stream.rstCode }));
    stream.end(body && JSON.stringify(body));
  });

const words = (text) =>
  text.split('\n\n').filter((event) => event.startsWith('data: {'))
    .map((event) => JSON.parse(event.slice(6)).choices[0]?.delta?.content ?? '').join('');

test('models are the same by HTTP/2 and by HTTP/1.1', async () => {
  const old = await (await fetch(`${routers[0]}/v1/models`)).json();
  const answer = await ask('/v1/models');
  assert.equal(answer.status, 200);
  assert.deepEqual(JSON.parse(answer.text).data.map((model) => model.id), old.data.map((model) => model.id));
  assert.equal(session.alpnProtocol, secure ? 'h2' : 'h2c');
});

test('a hundred streams of one connection come whole', async () => {
  const body = { model: 'mock-model', messages: prompt('Tell me of a vine.'), max_tokens: 60, stream: true };
  const old = await (await fetch(`${routers[0]}/v1/chat/completions`,
    { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })).text();
  const answers = await Promise.all(Array.from({ length: 100 }, () => ask('/v1/chat/completions', body)));
  for (const answer of answers) {
    assert.equal(answer.status, 200);
    assert.equal(answer.code, constants.NGHTTP2_NO_ERROR);
    assert.ok(answer.text.endsWith('data: [DONE]\n\n'));
    assert.equal(words(answer.text), words(old));
  }
});

test('a prompt of two megabytes arrives', async () => {
  const answer = await ask('/v1/chat/completions', { model: 'mock-model', messages: prompt('vine '.repeat(400000)), max_tokens: 1 });
  assert.equal(answer.status, 200);
  assert.ok(JSON.parse(answer.text).usage.prompt_tokens > 100000);
});

test('an error has the body that HTTP/1.1 clients get', async () => {
  const answer = await ask('/v1/chat/completions', { model: 5 });
  const old = await fetch(`${routers[0]}/v1/chat/completions`,
    { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"model":5}' });
  assert.equal(answer.status, old.status);
  assert.deepEqual(JSON.parse(answer.text), await old.json());
});

test('a cancelled stream leaves the others alone', async () => {
  const body = { model: 'mock-model', messages: prompt('Go on.'), max_tokens: 300, stream: true };
  const other = ask('/v1/chat/completions', body);
  const stream = session.request({ ':method': 'POST', ':path': '/v1/chat/completions', 'content-type': 'application/json' });
  stream.end(JSON.stringify(body));
  await new Promise((resolve) => stream.once('data', resolve));
  stream.close(constants.NGHTTP2_CANCEL);
  assert.ok((await other).text.endsWith('data: [DONE]\n\n'));
});

test('curl speaks HTTP/2', async () => {
  const flags = secure ? ['--http2', '--cacert', process.env.NODE_EXTRA_CA_CERTS] : ['--http2-prior-knowledge'];
  const { stdout } = await promisify(execFile)('curl',
    ['-sS', ...flags, '-o', '/dev/null', '-w', '%{http_version} %{http_code}', `${routers[0]}/health`]);
  assert.equal(stdout, '2 200');
});
