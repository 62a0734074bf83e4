// Each computed prompt token gets its true cause, whatever the API, the size, and the nodes that a session meets.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { inMesh, needsRelease, releaseOf, startCluster, startEngine, startMember, startNode } from './cluster.js';
import { makeFolder } from './files.js';
import { freePort } from './ports.js';
import { fail } from './requests.js';
import { BODIES, HABITS, dialogOf, rendered } from './sessions.js';
import { until } from './until.js';
import { awaitGossip, awaitWorkers, overviewWhen, read, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const TURNS = 7;

const startCounting = async (t, nodeCount, mockFlags, ...flags) => {
  const engine = await startEngine(t, '--speed', '0', ...mockFlags.split(' '));
  const nodes = await startCluster(t, nodeCount, ['--worker-urls', ...engine.urls, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
    '--admission', 'off', '--decision-headers', ...flags]);
  for (const node of nodes) {
    await awaitWorkers(node, engine.urls.length);
    await overviewWhen(node, ({ prefill }) => prefill.node_count === nodeCount);
  }
  return { engine, nodes };
};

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
  const { prefill } = await read(node, 'overview?prefill_secs=3600');
  return prefill.models[0]?.requests === requests && prefill;
});

const LARGE = '--capacity-tokens 40000000';

for (const unit of [700, 3100, 30000]) {
  test(`each habit is named in each API, with prompts of up to ${13 * unit} bytes`, async (t) => {
    const { nodes } = await startCounting(t, 3, LARGE, '--max-tree-size', '1GiB');
    const sessions = Object.keys(BODIES).flatMap((path) =>
      Object.keys(HABITS).map((habit) => ({ tenant: `${habit}-${path.split('/')[2]}`, path, habit, unit })));
    await play(nodes, sessions);
    const { senders, models } = await prefillAfter(nodes[1], TURNS * sessions.length);
    assert.deepEqual(Object.fromEntries(senders.map(({ name, cause }) => [name, cause])),
      Object.fromEntries(sessions.map(({ tenant, habit }) => [tenant, HABITS[habit][0]])));
    for (const { name, finding, causes, computed_tokens: computed } of senders) {
      if (name.startsWith('none')) assert.equal(causes.new, computed, name);
      if (name.startsWith('timeFirst')) assert.match(finding, /^the system prompt changes .*, within its first (256|512) bytes$/);
      if (name.startsWith('timeLast')) assert.ok(Math.abs(/about (\S+) KiB/.exec(finding)[1] * 1024 - 4 * unit) < 256, finding);
    }
    const counted = await Promise.all(nodes.map((node) => sumOf(node, 'gv_prefill_tokens_total{')));
    assert.equal(counted.reduce((a, b) => a + b), models[0].prompt_tokens);
  });
}

// The last turn has about 2,300 tokens.
for (const [block, engine] of [[3584, '--kind vllm'], [3584, '--kind vllm --enable-prompt-tokens-details'], [528, '--kind vllm'],
  [1024, '--kind sglang']]) {
  test(`what blocks of ${block} tokens leave of a history is not new, and their size is named: ${engine}`, async (t) => {
    const { nodes } = await startCounting(t, 2, `${engine} --block-tokens ${block}`);
    const sessions = Object.keys(BODIES).map((path) => ({ tenant: path.split('/')[2], path, unit: 700 }));
    await play(nodes, sessions);
    const { senders } = await prefillAfter(nodes[0], TURNS * sessions.length);
    for (const { causes, cached_tokens: cached, computed_tokens: computed, prompt_tokens: prompt } of senders) {
      assert.equal(cached % block, 0);
      assert.equal(causes.new + causes.partial_block, computed);
      assert.ok(causes.new > 0.15 * prompt && causes.new < 0.25 * prompt, `${causes.new} of ${prompt} tokens are new`);
    }
    expectRun(await vinectlAt(nodes[1], 'cache'), 0, /PARTIAL/, new RegExp(`only whole blocks of ${block} tokens\\n +Advice: more KV`));
  });
}

test('a node of 0.7.0 reads the causes that a newer node has counted', needsRelease('0.7.0'), async (t) => {
  const { nodes } = await startCounting(t, 1, '--block-tokens 1024');
  const old = await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', nodes[0]));
  await play(nodes, [{ tenant: 'good' }]);
  const [{ models: [own] }, { models: [its] }] = [await prefillAfter(nodes[0], TURNS), await prefillAfter(old, TURNS)];
  assert.ok(own.causes.partial_block > 0);
  assert.deepEqual([its.causes, its.cached_tokens, its.predicted_tokens ?? 0], [own.causes, own.cached_tokens, 0]);
});

test('a client that applies the chat template itself is recognised', async (t) => {
  const { nodes } = await startCounting(t, 2, LARGE);
  const writers = { '/v1/completions': (dialog) => ({ prompt: rendered(dialog) }), '/generate': (dialog) => ({ text: rendered(dialog) }) };
  await play(nodes, Object.entries(writers).flatMap(([path, write], i) =>
    ['none', 'timeFirst'].map((habit) => ({ tenant: habit + i, path, habit, write }))));
  const { senders } = await prefillAfter(nodes[0], 4 * TURNS);
  assert.deepEqual(senders.map(({ name, cause }) => `${name} ${cause}`).sort(),
    ['none0 null', 'none1 null', 'timeFirst0 changed_message', 'timeFirst1 changed_message']);
});

test('vinectl and the access line name the sender, the place and the remedy, and no text', async (t) => {
  const folder = makeFolder();
  const { nodes } = await startCounting(t, 2, LARGE, '--access-log', `${folder}/log`);
  assert.match((await vinectlAt(nodes[0], 'cache')).out, /^no engine has served/);
  await play(nodes, [{ tenant: 'good' }, { tenant: 'clock', habit: 'timeFirst', unit: 4000 },
    { habit: 'shuffledTools', headers: { 'user-agent': 'OpenAI/Python 2.1.0' } }]);
  await prefillAfter(nodes[0], 3 * TURNS);
  const { code, out } = await vinectlAt(nodes[0], 'cache', '1h');
  assert.equal(code, 0);
  assert.match(out, /\nclock +- +node +mock-model +7 .* system prompt changed\nOpenAI\/Python at 127\.0\.0\.1 .* tools changed\ngood .* -\n/);
  assert.match((await vinectlAt(nodes[0], 'cache', '--filter', 'cause=changed_tools')).out, /^OpenAI[^]*\n1 of 3 senders/);
  assert.match(out, /^clock: \d+% cached; the system prompt changes with each request, within .*\n {2}This wastes \d+% .*\n {2}Advice: move/m);
  assert.match(out, /^mock-model: (\d+%) cached; with 1\.5, 2 and 4 times the KV memory it would be \1, \1 and \1$/m);
  assert.doesNotMatch(out, /^good:|It is 10/m);
  const filtered = JSON.parse((await vinectlAt(nodes[1], 'cache', '--filter', 'SENDER=good', '-o', 'json')).out);
  assert.deepEqual([filtered.window_secs, filtered.senders.map(({ name }) => name)], [600, ['good']]);
  assert.equal((await vinectlAt(nodes[0], 'cache', '2h')).code, 2);
  assert.equal((await fetch(`${nodes[0].metrics}/grapevine/v1/overview?prefill_secs=7`)).status, 400);
  await until('the access line', () => /tenant=clock .* recomputed=changed_system:\d+@\d+B/.test(readFileSync(`${folder}/log`, 'utf8')));
  nodes.push(await startMember(t, 'off', nodes[0], '--prefill-history-bytes', '0'));
  await until('a node that does not count is missed', async () => (await vinectlAt(nodes[0], 'cache')).code === 4);
});

test('among more senders than are listed, a filter finds the smallest, and vinectl says that the list was cut', async (t) => {
  const { nodes } = await startCounting(t, 2, LARGE);
  const ask = (node, prompt, headers) => post(node, '/v1/completions', { prompt, max_tokens: 1 }, headers);
  const addSenders = async (from, upto) => {
    for (let i = from; i < upto; i++) await ask(nodes[1], `${i} has a longer prompt than the others`, { 'x-tenant': `t${i}` });
    await prefillAfter(nodes[0], upto + 2);
  };
  for (const node of nodes) {
    await ask(node, 'a', { 'x-tenant': 'small[1]&co' });
    await ask(node, 'a', { 'user-agent': 'tiny/1.0' });
  }
  await addSenders(2, 2000);
  const whole = await vinectlAt(nodes[0], 'cache');
  assert.match(whole.out, /^20 of 2000 senders/m);
  assert.equal(whole.err, '');
  await addSenders(2000, 2001);
  expectRun(await vinectlAt(nodes[0], 'cache'), 0, /^20 of at least 2001 senders/m, /the list was cut to 2000/);
  await addSenders(2001, 2500);
  for (const filters of [['ALL[1]&'], ['SENDER=small[1]&co'], ['MODEL=mock*', 'sender=sm*'], ['CLIENT=tiny'], ['tiny at 127']]) {
    const { json } = await vinectlAt(nodes[0], 'cache', '1h', '-o', 'json', ...filters.flatMap((filter) => ['--filter', filter]));
    assert.deepEqual([json.senders.map(({ requests }) => requests), json.sender_count, json.has_more_senders], [[2], 2500, true], `${filters}`);
  }
  expectRun(await vinectlAt(nodes[0], 'cache', '--filter', `SENDER=${'x'.repeat(255)}`), 0, /^0 of at least 2500/m);
  assert.match((await vinectlAt(nodes[0], 'cache', '--filter', `SENDER=${'x'.repeat(256)}`)).err, /up to 255 bytes/);
});

// What happens to the worker of a session between two of its turns.
const control = (url, path, body = {}) => fetch(`${url}${path}`, { method: 'POST', body: JSON.stringify(body) });
const MISHAPS = {
  'a drain': ['elsewhere_drain', (node, url) => vinectlAt(node, 'workers', 'drain', url)],
  'a removal': ['elsewhere_drain', (node, url) => vinectlAt(node, 'workers', 'remove', url)],
  'an error': ['elsewhere_failure', (_, url) => fail({ url }, 1)],
  'a flush': ['elsewhere_failure', (node) => control(node.url, '/flush_cache')],
  'a loss that nobody announces': ['unexplained', (_, url) => control(url, '/flush_cache')],
};

for (const [mishap, [cause, happen]] of Object.entries(MISHAPS)) {
  test(`after ${mishap}, the history is ${cause} and only the last step is new`, async (t) => {
    const { nodes } = await startCounting(t, 2, `${LARGE} --count 2`);
    const session = { tenant: 'good', unit: 5000 };
    await play(nodes, [session], 0, 2);
    const worker = (await sendTurn(nodes[0], session, 2)).headers.get('x-grapevine-worker');
    await awaitGossip(nodes);
    await prefillAfter(nodes[0], 3);
    await happen(nodes[1], worker);
    await sendTurn(nodes[1], session, 3);
    const [{ causes, computed_tokens: computed }] = (await prefillAfter(nodes[0], 4)).senders;
    assert.equal(causes[cause] + causes.new, computed, JSON.stringify(causes));
    assert.ok(Math.abs(causes[cause] / causes.new - 0.9) < 0.05, JSON.stringify(causes));
  });
}

test('a prompt that an engine has refused is still new when the client tries again', async (t) => {
  const { engine, nodes } = await startCounting(t, 1, LARGE);
  await control(engine.url, '/_mock/fault', { kind: 'error', status: 400, count: 1 });
  await assert.rejects(sendTurn(nodes[0], { tenant: 'good' }, 3));
  await sendTurn(nodes[0], { tenant: 'good' }, 3);
  const [sender] = (await prefillAfter(nodes[0], 1)).senders;
  assert.equal(sender.causes.new, sender.prompt_tokens);
});

test('a session header that outlives its conversation is taken for one compaction at most', async (t) => {
  const { nodes } = await startCounting(t, 2, LARGE);
  const session = { tenant: 'good', headers: { 'x-session-id': 'constant' } };
  const write = (dialog) => BODIES[CHAT]({ ...dialog, task: dialog.steps.at(-1).result.repeat(8), steps: [] });
  await play(nodes, [session], 0, 2);
  await play(nodes, [{ ...session, write }], 2);
  assert.match((await prefillAfter(nodes[0], TURNS)).senders[0].finding, / in 1 of 7 requests/);
});

test('a policy without tries sends histories elsewhere', async (t) => {
  const { nodes } = await startCounting(t, 1, `${LARGE} --count 7`, '--policy', 'round_robin');
  await play(nodes, [{ tenant: 'good' }]);
  assert.equal((await prefillAfter(nodes[0], TURNS)).senders[0].cause, 'elsewhere_load');
});

test('changes are named, and marked as predicted, if engines report no cached tokens', async (t) => {
  const { nodes } = await startCounting(t, 1, `${LARGE} --kind vllm`);
  await play(nodes, [{ tenant: 'good' }, { tenant: 'clock', habit: 'timeFirst' }]);
  const { senders } = await prefillAfter(nodes[0], 2 * TURNS);
  assert.deepEqual(senders.map((sender) => [sender.cause, sender.computed_tokens - sender.estimated_tokens]), [['changed_system', 0], [null, 0]]);
  assert.match((await vinectlAt(nodes[0], 'cache')).out, /^clock: ~\d+% cached[^]*^~ is predicted/m);
});

for (const kind of ['sglang', 'vllm']) {
  test(`a pair of ${kind} names a change, and no well-behaved client`, async (t) => {
    const flags = `--speed 0 --kind ${kind} --pd-protocol ${kind} --enable-prompt-tokens-details`.split(' ');
    const port = `${await freePort()}`;
    const engines = [await startEngine(t, ...flags, '--role', 'prefill', '--bootstrap-port', port), await startEngine(t, ...flags, '--role', 'decode')];
    const node = await startMember(t, 'n', null, '--pd-disaggregation', '--pd-protocol', kind, '--prefill', engines[0].url, port,
      '--decode', engines[1].url, '--trust-tenant-header', '--tenant-header-name', 'x-tenant');
    await awaitWorkers(node, 2);
    await play([node], [{ tenant: 'good' }, { tenant: 'clock', habit: 'timeFirst' }]);
    const { senders } = await prefillAfter(node, 2 * TURNS);
    assert.deepEqual(senders.map(({ name, cause }) => [name, cause]), [['clock', 'changed_system'], ['good', null]]);
  });
}
