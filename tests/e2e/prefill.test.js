// Each computed prompt token gets its true cause, whatever the API, the size, and the nodes that a session meets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { overviewWhen, startNode } from './cluster.js';
import { awaitWorkers, sumOf } from './nodes.js';
import { startEngine, stop, until } from './programs.js';
import { BODIES, HABITS, dialogOf, rendered } from './sessions.js';

const CHAT = '/v1/chat/completions';
const TURNS = 7;

const startCluster = async (t, nodeCount, mockFlags, ...flags) => {
  const engine = await startEngine('--speed', '0', ...mockFlags.split(' '));
  const nodes = [];
  t.after(() => Promise.all([engine, ...nodes].map((program) => stop(program, 'SIGKILL'))));
  for (let i = 0; i < nodeCount; i++) {
    nodes.push(await startNode(`n${i}`, nodes[0], '--worker-urls', ...engine.urls, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
      '--admission', 'off', '--decision-headers', ...flags));
  }
  for (const node of nodes) {
    await awaitWorkers(node, engine.urls.length);
    await overviewWhen(node, ({ prefill }) => prefill.node_count === nodeCount);
  }
  return { engine, nodes };
};

const getJson = async (url) => (await fetch(url)).json();

// Real agents pause for longer than gossip takes.
const awaitGossip = (nodes) => until('all nodes have the same prompts', async () => {
  const all = await Promise.all(nodes.map((node) => getJson(`${node.metrics}/grapevine/v1/trees`)));
  return new Set(all.map(({ trees }) => trees.reduce((sum, tree) => sum + tree.blocks, 0))).size === 1;
});

const post = async (node, path, body, headers) => {
  const response = await fetch(`${node.url}${path}`, {
    method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify({ model: 'mock-model', ...body }) });
  assert.equal(response.status, 200, await response.text());
  return response;
};

const sendTurn = (node, { tenant, path = CHAT, habit = 'none', unit = 1000, write = BODIES[path], headers }, turn) => {
  const plain = dialogOf(tenant, turn, unit);
  const dialog = { ...plain, ...HABITS[habit][1](plain, turn) };
  return post(node, path, { ...write(dialog), cache_salt: dialog.salt },
    { ...(tenant && { 'x-tenant': tenant }), ...headers, ...dialog.headers });
};

// Each turn of a session goes to another node than the one before.
const play = async (nodes, sessions, from = 0, upto = TURNS) => {
  for (let turn = from; turn < upto; turn++) {
    for (const [i, session] of sessions.entries()) await sendTurn(nodes[(i + turn) % nodes.length], session, turn);
    await awaitGossip(nodes);
  }
};

const prefillAfter = (node, requests) => until(`${requests} requests are counted`, async () => {
  const { prefill } = await getJson(`${node.metrics}/grapevine/v1/overview?prefill_secs=3600`);
  return prefill.models[0]?.requests === requests && prefill;
});

const LARGE = '--capacity-tokens 40000000';

for (const unit of [700, 3100, 30000]) {
  test(`each habit is named in each API, with prompts of up to ${13 * unit} bytes`, async (t) => {
    const { nodes } = await startCluster(t, 3, LARGE, '--max-tree-size', '1GiB');
    const sessions = Object.keys(BODIES).flatMap((path) =>
      Object.keys(HABITS).map((habit) => ({ tenant: `${habit}-${path.split('/')[2]}`, path, habit, unit })));
    await play(nodes, sessions);
    const { senders, models } = await prefillAfter(nodes[1], TURNS * sessions.length);
    assert.deepEqual(Object.fromEntries(senders.map(({ name, cause }) => [name, cause])),
      Object.fromEntries(sessions.map(({ tenant, habit }) => [tenant, HABITS[habit][0]])));
    for (const { name, finding, causes, computed_tokens: computed } of senders) {
      if (name.startsWith('none')) assert.equal(causes.new, computed, name);
      if (name.startsWith('timeFirst')) assert.match(finding, /^the system prompt changes with each request, within its first (256|512) bytes$/);
      if (name.startsWith('timeLast')) assert.ok(Math.abs(/about (\S+) KiB/.exec(finding)[1] * 1024 - 4 * unit) < 256, finding);
    }
    const counted = await Promise.all(nodes.map((node) => sumOf(node, 'gv_prefill_tokens_total{')));
    assert.equal(counted.reduce((a, b) => a + b), models[0].prompt_tokens);
  });
}

test('a client that applies the chat template itself is recognised', async (t) => {
  const { nodes } = await startCluster(t, 2, LARGE);
  const writers = { '/v1/completions': (dialog) => ({ prompt: rendered(dialog) }), '/generate': (dialog) => ({ text: rendered(dialog) }) };
  await play(nodes, Object.entries(writers).flatMap(([path, write], i) =>
    ['none', 'timeFirst'].map((habit) => ({ tenant: habit + i, path, habit, write }))));
  const { senders } = await prefillAfter(nodes[0], 4 * TURNS);
  assert.deepEqual(senders.map(({ name, cause }) => `${name} ${cause}`).sort(),
    ['none0 null', 'none1 null', 'timeFirst0 changed_message', 'timeFirst1 changed_message']);
});
