// A rolling restart of three routers under load of the openai SDK, whose connections are kept between requests. Its
// own retries are off. The clients know all routers and go to the next one when a port is closed, as a client does
// whose name has several addresses; nothing else is forgiven.
//
// With GV_RELEASES, the folder that tools/build-releases fills, a cluster of version 0.1.0 is replaced node by node,
// too. tools/check sets it.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import OpenAI from 'openai';
import { freePort, startEngine, startRouter, startRouterOf, stop, until } from './programs.js';

const NODES = 3;
const CLIENTS = 8;
const engines = [await startEngine('--decode-ms', '2'), await startEngine('--decode-ms', '2')];
const ports = [];
for (let i = 0; i < 3 * NODES; i++) ports.push(await freePort());
const [http, mesh, metrics] = [ports.slice(0, NODES), ports.slice(NODES, 2 * NODES), ports.slice(2 * NODES)];

const startNode = async (folder, i) => {
  const router = await startRouterOf(folder, '--port', http[i], '--mesh-port', mesh[i], '--prometheus-port', metrics[i],
    '--enable-mesh', '--mesh-host', '127.0.0.1', '--node-name', `node-${i}`,
    '--seeds', ...mesh.filter((port) => port !== mesh[i]).map((port) => `127.0.0.1:${port}`),
    '--worker-urls', ...engines.map((engine) => engine.url));
  await until(`node ${i} is ready`, async () => (await fetch(`${router.url}/readiness`)).status === 200);
  return router;
};

// Restart all nodes while clients ask, and go on until `wanted` requests were answered.
const roll = async (oldFolder, wanted) => {
  const nodes = await Promise.all(http.map((_, i) => startNode(oldFolder, i)));
  const clients = http.map((port) =>
    new OpenAI({ baseURL: `http://127.0.0.1:${port}/v1`, apiKey: 'unused', maxRetries: 0 }));
  const errors = [];
  let answers = 0;
  let is_over = false;
  const isRefused = (error) => error instanceof OpenAI.APIConnectionError &&
    /ECONNREFUSED/.test(`${error.cause?.code} ${error.cause?.cause?.code}`);

  const ask = async (first, number) => {
    const body = {
      model: 'mock-model', max_tokens: 1 + (number % 20), stream: number % 3 === 0,
      messages: [{ role: 'user', content: `conversation ${number % 30} `.repeat(30) }],
    };
    for (let i = 0; i < NODES; i++) {
      try {
        const answer = await clients[(first + i) % NODES].chat.completions.create(body);
        if (body.stream) for await (const chunk of answer) assert.ok(chunk.id);
        answers += 1;
        return;
      } catch (error) {
        if (!isRefused(error)) {
          errors.push(`${error.constructor.name} ${error.message} ${error.cause} ${error.cause?.cause}`);
          return;
        }
      }
    }
    errors.push('all ports were closed');
  };
  const load = Array.from({ length: CLIENTS }, async (_, i) => {
    for (let number = i; !is_over; number += CLIENTS) await ask(Math.floor(Math.random() * NODES), number);
  });

  for (let i = 0; i < NODES; i++) {
    const before = answers;
    assert.equal(await stop(nodes[i]), 0);
    nodes[i] = await startNode(process.env.GV_BIN, i);
    await until('requests are answered', () => answers >= before + wanted / NODES, 300);
  }
  is_over = true;
  await Promise.all(load);
  await Promise.all(nodes.map((node) => stop(node)));
  assert.deepEqual(errors, []);
  assert.ok(answers >= wanted);
};

test('a node that drains keeps an idle connection for its next request', async () => {
  const router = await startRouter('--drain-settle-secs', '100');
  const idle = connect(new URL(router.url).port, '127.0.0.1');
  const answer = text(idle);
  await until('the node runs', async () => (await fetch(`${router.url}/liveness`)).ok);
  router.child.kill('SIGTERM');
  await until('the node drains', async () => (await fetch(`${router.url}/liveness`)).headers.get('connection') === 'close');
  await setTimeout(2000);
  idle.write('GET /liveness HTTP/1.1\r\nhost: test\r\n\r\n');
  assert.match(await answer, /^HTTP\/1.1 200 .*connection: close/is);
});

test('no request of the SDK is lost in a rolling restart', () => roll(process.env.GV_BIN, 150));

test('no request of the SDK is lost in a rolling upgrade', { skip: !process.env.GV_RELEASES && 'needs GV_RELEASES' },
  () => roll(`${process.env.GV_RELEASES}/0.1.0/bin`, 12000));
