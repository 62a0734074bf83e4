// The operator's last word about a worker holds, also if it is said to a node that has not heard the one before.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine, startMember } from './cluster.js';
import { until } from './until.js';

const get = async (node, path) => (await fetch(node.metrics + path)).json();
const workerAt = async (node) => (await get(node, '/workers')).workers[0];
const isDrained = async (node) => (await workerAt(node)).status === 'draining';

const say = async (node, drains) => {
  const { id } = await until('the worker', () => workerAt(node));
  const response = await fetch(`${node.url}/grapevine/v1/drained/${id}`, { method: drains ? 'PUT' : 'DELETE' });
  assert.equal(response.status, 202);
  await until('it has taken effect', async () => (await isDrained(node)) === drains);
};

test('an undrain wins over an earlier drain that arrives later', async (t) => {
  const flags = ['--worker-urls', (await startEngine(t)).url];
  const [first, second] = [await startMember(t, 'first', null, ...flags), await startMember(t, 'second', null, ...flags)];
  await say(first, true);
  const saidAt = Date.now();
  await until('a later time', () => Date.now() > saidAt);
  await say(second, false);
  await startMember(t, 'bridge', null, ...flags, '--seeds', first.mesh, second.mesh);
  await until('the first node has the last word', async () => !(await isDrained(first)), 30);
  assert.equal(await isDrained(second), false);
});
