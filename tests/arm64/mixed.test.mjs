// A cluster of both architectures, with a cluster key. GV_BIN has programs for x86-64, and GV_ARM64_BIN wrappers of
// those for arm64; see `run`.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { copyFileSync, readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { BIN, inMesh, startEngine, startNode } from '../e2e/cluster.js';
import { makeFolder } from '../e2e/files.js';
import { run, stop } from '../e2e/programs.js';
import { addWorker, send } from '../e2e/requests.js';
import { readUntil } from '../e2e/until.js';
import { awaitWorkers } from '../e2e/views.js';

const PROGRAMS = { x86: BIN, arm: process.env.GV_ARM64_BIN };
const home = makeFolder();

const vinectl = async (arch, ...words) => {
  const { code, out } = await run(`${PROGRAMS[arch]}/vinectl`, ['--timeout', '120', ...words]);
  assert.equal(code, 0, `${words.join(' ')}\n${out}`);
};

const startOn = (t, arch, name, ...flags) => {
  copyFileSync(`${home}/keys`, `${home}/${name}.keys`);
  return startNode(t, { programs: PROGRAMS[arch] }, ...inMesh(name), '--mesh-keyring', `${home}/${name}.keys`, '--state-dir', `${home}/${name}`,
    '--decision-headers', ...flags);
};

const admin = async (node, path, body) => {
  const response = await fetch(`${node.metrics}/grapevine/v1/${path}`, body && { method: 'POST', body: JSON.stringify(body) });
  assert.equal(response.status, 200, path);
  return response.json();
};

// What all nodes say, once gossip has reached them.
const agreed = async (nodes, ask) => {
  const areEqual = (answers) => answers.every((answer) => isDeepStrictEqual(answer, answers[0]));
  return (await readUntil(() => Promise.all(nodes.map(ask)), areEqual))[0];
};

const agreedDecision = (nodes, path, body) => agreed(nodes, async (node) => {
  const { model, legs: [{ worker, rule, depth, blocks, candidates }] } = await admin(node, `explain?endpoint=${path}`, body);
  return { model, worker, rule, depth, blocks, scores: Object.fromEntries(candidates.map((one) => [one.worker, one.score])) };
});

const agreedState = (nodes) => agreed(nodes, async (node) => {
  const { digest, deep } = await admin(node, 'digest?deep=1');
  assert.ok(digest && deep);
  return { digest, deep };
});

// About `bytes` of text, with JSON escapes and characters of every length in UTF-8.
const PIECES = ['a', 'vine', ' ', '\n', '"', '\\', 'é', '葡', '🍇', '\u007f'];
const text = (seed, bytes) => Array.from(createHash('shake128', { outputLength: bytes / 2 }).update(seed).digest(),
  (byte) => PIECES[byte % PIECES.length]).join('');

const BODIES = {
  '/v1/chat/completions': (content) => ({ messages: [{ role: 'user', content }], max_tokens: 3 }),
  '/v1/messages': (content) => ({ messages: [{ role: 'user', content }], max_tokens: 3 }),
  '/v1/responses': (input) => ({ input, max_output_tokens: 3 }),
  '/v1/completions': (prompt) => ({ prompt, max_tokens: 3 }),
};

await vinectl('arm', 'keys', 'generate', `${home}/keys`);
const engines = await Promise.all(['old', 'new'].map((model) => startEngine({ after }, '--count', '3', '--speed', '0', '--model', model)));
const urls = engines.flatMap((engine) => engine.urls);

for (const [first, second] of [['x86', 'arm'], ['arm', 'x86']]) {
  test(`a cluster that ${first} founds and ${second} joins`, async (t) => {
    const founder = await startOn(t, first, `${first}-1`);
    const nodes = [founder, await startOn(t, second, `${first}-2`, '--seeds', founder.mesh)];
    const requests = Object.keys(BODIES).flatMap((path) => [600, 20000, 400000].map((bytes) =>
      [path, { model: 'coder', ...BODIES[path](text(`${first} ${path} ${bytes}`, bytes)) }]));

    await t.test('shares workers and rules', async () => {
      await vinectl(second, '--endpoint', founder.url, 'wait', '--for', 'converged', '--nodes', '2');
      await Promise.all(urls.map((url, i) => addWorker(nodes[i % 2], { url })));
      await Promise.all(nodes.map((node) => awaitWorkers(node, urls.length)));
      await vinectl(second, '--endpoint', founder.url, 'models', 'split', 'coder', 'old:60', 'new:40');
    });

    await t.test('decides alike, and finds the prompts that the other node has routed', async () => {
      for (const [i, [path, body]] of requests.entries()) {
        const before = await agreedDecision(nodes, path, body);
        assert.equal(before.depth, 0);
        const response = await send(nodes[i % 2], path, body);
        assert.equal(response.status, 200, await response.text());
        const after = await agreedDecision(nodes, path, body);
        assert.deepEqual([after.model, after.worker, after.depth],
          [before.model, response.headers.get('x-grapevine-worker'), before.blocks]);
      }
      await agreedState(nodes);
    });

    await t.test(`gives its tries to a new ${second} node`, async () => {
      await stop(nodes.pop());
      nodes.push(await startOn(t, second, `${first}-3`, '--seeds', founder.mesh));
      await awaitWorkers(nodes[1], urls.length);
      await agreedState(nodes);
      for (const [path, body] of requests) {
        const { depth, blocks } = await agreedDecision(nodes, path, body);
        assert.equal(depth, blocks);
      }
    });

    await t.test(`leaves a state folder of ${first} that opens on ${second}`, async () => {
      const stored = async (node) => ({
        identity: readFileSync(`${home}/${first}-1/node.key`),
        workers: (await (await fetch(`${node.url}/workers`)).json()).workers.map(({ id, url }) => `${id} ${url}`).sort(),
        rules: (await admin(node, 'models')).rules,
      });
      const before = await stored(founder);
      assert.equal(before.rules.length, 1);
      while (nodes.length > 0) assert.equal(await stop(nodes.pop()), 0);
      nodes.push(await startOn(t, second, `${first}-1`));
      await awaitWorkers(nodes[0], urls.length);
      assert.deepEqual(await stored(nodes[0]), before);
      assert.equal((await send(nodes[0], ...requests[0])).status, 200);
    });
  });
}
