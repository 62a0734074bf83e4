// Every node finds the same session for a request, whatever the API, the size, and what the client changes.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { inMesh, needsRelease, releaseOf, startCluster, startEngine, startMember, startNode } from './cluster.js';
import { makeFolder } from './files.js';
import { stop } from './programs.js';
import { fail, send } from './requests.js';
import { BODIES, HABITS, dialogOf, prose, rendered } from './sessions.js';
import { until } from './until.js';
import { awaitGossip, awaitMembers, awaitWorkers, read, sumOf } from './views.js';
import { vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const TURNS = 7;
const drawn = (seed, least, most) => least + parseInt(prose(seed, 6), 16) % (most - least + 1);
const chatOf = (...texts) => ({ messages: texts.map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content })) });

// The forms of a prompt without turns that a node could see.
const RAW = [
  ['/v1/completions', (prompt) => ({ prompt })],
  ['/v1/completions', (text) => ({ prompt: [...Buffer.from(text)] })],
  ['/generate', (text) => ({ text, sampling_params: { max_new_tokens: 2 } })],
  ['/generate', (text) => ({ input_ids: [...Buffer.from(text)], sampling_params: { max_new_tokens: 2 } })],
  [CHAT, chatOf],
];

async function start(t, { count = 3, engineCount = 3, models = ['mock-model'], flags = [] } = {}) {
  const log = `${makeFolder()}/log`;
  const engines = await Promise.all(models.map((model) =>
    startEngine(t, '--speed', '0', '--count', `${engineCount}`, '--capacity-tokens', '40000000', '--model', model)));
  const urls = engines.flatMap((engine) => engine.urls);
  const all = ['--worker-urls', ...urls, '--trust-tenant-header', '--tenant-header-name', 'x-tenant', '--decision-headers', '--access-log', log, ...flags];
  const nodes = await startCluster(t, count, all);
  const awaitAll = () => Promise.all(nodes.map((node) => awaitWorkers(node, urls.length)));
  await awaitAll();
  const join = async (node) => { nodes.push(node); await awaitMembers(nodes); await awaitAll(); await awaitGossip(nodes); };

  // Sends a request to node `at`. `turns` is what a dry run says before, which knows no session headers.
  const ask = async (at, path, body, headers = {}) => {
    const node = nodes[at % nodes.length];
    const query = new URLSearchParams({ endpoint: path, ...(headers['x-tenant'] && { tenant: headers['x-tenant'] }) });
    const { session } = await (await fetch(`${node.metrics}/grapevine/v1/explain?${query}`,
      { method: 'POST', body: JSON.stringify({ model: 'mock-model', ...body }) })).json();
    const response = await send(node, path, body, { headers });
    assert.equal(response.status, 200, await response.text());
    const line = await until('the access line', () =>
      readFileSync(log, 'utf8').split('\n').slice(0, -1).find((text) => text.includes(response.headers.get('x-request-id'))));
    const worker = response.headers.get('x-grapevine-worker');
    return { id: / session=(\w+)/.exec(line)?.[1], turns: session?.turns, worker, model: models[engines.findIndex((one) => one.urls.includes(worker))] };
  };

  // Each of `sessions` makes the arguments of ask() for a turn. Returns the results by session and turn.
  const play = async (sessions, turns = TURNS) => {
    const results = sessions.map(() => []);
    for (let turn = 0; turn < turns; turn++) {
      await Promise.all(sessions.map(async (make, i) => results[i].push(await ask(i + turn, ...make(turn)))));
      await awaitGossip(nodes);
    }
    return results;
  };
  return { nodes, all, join, ask, play };
}

const distinct = (list, member) => new Set(list.map((one) => one[member])).size;
const expectOwnIds = (results) => {
  assert.deepEqual(results.map((turns) => distinct(turns, 'id')), results.map(() => 1));
  assert.equal(distinct(results.flat(), 'id'), results.length);
};
const expectSessions = (results) => {
  assert.deepEqual(results.map((list) => list.map(({ turns }) => turns)), results.map((list) => [...list.keys()]));
  expectOwnIds(results);
};

const agent = (path, habit, seed = path + habit) => (turn) => {
  const plain = dialogOf(seed, turn, drawn(seed, 800, 3000));
  const dialog = { ...plain, ...HABITS[habit][1](plain, turn) };
  return [path, { ...BODIES[path](dialog), cache_salt: dialog.salt }];
};
const withHeaders = (make, headers) => (turn) => [...make(turn), headers];

for (const flags of [[], ['--prefill-history-bytes', '0']]) {
  test(`a session keeps its id through changed starts and edited histories, with the flags [${flags}]`, async (t) => {
    const { play } = await start(t, { flags });
    const habits = ['none', 'timeFirst', 'shuffledTools', 'twoOrdersOfTools', 'effort', 'slidingWindow', 'clearedResults', 'summaryAndLastSteps'];
    expectSessions(await play([...Object.keys(BODIES).flatMap((path) => habits.map((habit) => agent(path, habit))),
      (turn) => ['/v1/completions', { prompt: `${turn}${rendered(dialogOf('template', turn, 1000))}` }]]));
  });
}

test('raw text and token ids continue the prompt that they extend, wherever in a block that ends', async (t) => {
  const { play } = await start(t);
  expectSessions(await play(RAW.flatMap(([path, write], form) => [20, 254, 255, 256, 1023, 9000].map((first) => (turn) =>
    [path, write(prose(`${form} ${first}`, first + turn * drawn(form + first, 16, 900)))])), 4));
});

test('prefix groups and few-shot dialogs have no earlier turns', async (t) => {
  const { play } = await start(t);
  const questions = [(i) => prose(i, drawn(i, 20, 2000)), (i) => `question ${i % 2}`, (i) => `${10 ** (i % 3)}`, (i) => prose(i, 50) + prose('end', 300)];
  const forms = [...RAW.map(([path, write]) => (prefix, question) => [path, write(prefix + question)]),
    (prefix, question) => [CHAT, chatOf(prefix, 'yes', questions[3]('example'), 'no', question)],
    (prefix, question) => [CHAT, chatOf(prefix + question), { 'x-smg-routing-key': prefix.slice(0, 9) }]];
  const results = await play(forms.flatMap((form, i) => questions.map((question, j) => (turn) =>
    form(prose(`${i} ${j}`, drawn(`${j} ${i}`, 100, 6000)), question(turn)))), 5);
  assert.deepEqual(results.map((list) => list.filter(({ turns }) => turns > 0)), results.map(() => []));
});

test('tenants with the same prompts and headers have sessions of their own', async (t) => {
  const { play } = await start(t, { count: 1 });
  const makers = [agent(CHAT, 'none'), agent(CHAT, 'timeFirst'), (turn) => ['/v1/completions', { prompt: prose('raw', 500 + 99 * turn) }]];
  expectSessions(await play(makers.flatMap((make, i) => ['a', 'b'].map((tenant) =>
    withHeaders(make, { 'x-tenant': tenant, 'x-session-id': `${i}` }))), 4));
});

test('a tenant that sends the next turn of another, or a compaction under its header, begins a session', async (t) => {
  const { ask } = await start(t, { count: 1 });
  const as = (tenant, [path, body]) => ask(0, path, body, { 'x-tenant': tenant, 'x-session-id': 'one' });
  const make = agent(CHAT, 'none');
  const compacted = [CHAT, { messages: [make(0)[1].messages[0], { role: 'user', content: 'A summary.' }], tools: make(0)[1].tools }];
  const own = [await as('a', make(0)), await as('a', make(1))];
  const others = [await as('b', make(2)), await as('c', compacted), await as('d', make(1))];
  own.push(await as('a', make(2)), await as('a', compacted));
  assert.deepEqual(others.map(({ turns }) => turns), [0, 0, 0]);
  expectOwnIds([own, ...others.map((one) => [one])]);
});

// One session has each of the keys in turn.
for (const policy of ['consistent_hashing', 'manual']) {
  test(`under ${policy} a turn follows its routing key and not its session, as in 0.7.0`, needsRelease('0.7.0'), async (t) => {
    const { urls } = await startEngine(t, '--speed', '0', '--count', '3', '--capacity-tokens', '40000000');
    const keys = Array.from({ length: 24 }, (_, i) => `key-${i}`);
    const make = agent(CHAT, 'none');
    const [now, before] = await Promise.all([{}, { programs: releaseOf('0.7.0') }].map(async (version) => {
      const node = await startNode(t, version, '--worker-urls', ...urls, '--policy', policy, '--prefix-hash-load-factor', '10', '--decision-headers');
      await awaitWorkers(node, urls.length);
      const workersFor = async (requestOf) => {
        const workers = [];
        for (const [i, key] of keys.entries()) {
          const response = await send(node, ...requestOf(i), { headers: { 'x-smg-routing-key': key, 'x-session-id': 'one' } });
          assert.equal(response.status, 200, await response.text());
          workers.push(response.headers.get('x-grapevine-worker'));
        }
        return workers;
      };
      const assigned = await workersFor((i) => [CHAT, chatOf(prose(i, 500))]);
      assert.ok(new Set(assigned).size > 1);
      assert.deepEqual(await workersFor(make), assigned);
      return assigned;
    }));
    if (policy === 'consistent_hashing') assert.deepEqual(now, before);
  });
}

test('subagents that share a header are sessions of their own', async (t) => {
  const { play } = await start(t);
  expectSessions(await play([0, 1, 2].map((i) => withHeaders(agent(CHAT, 'none', i), { 'x-session-id': 'one' })), 4));
});

test('subagents that fork from one history have begun at once, and become sessions of their own', async (t) => {
  const { nodes, ask } = await start(t);
  const families = Object.keys(BODIES).flatMap((path) => [1, 2, 3].map((turns) => {
    const seed = `${path} ${turns}`;
    const forks = Array.from({ length: drawn(seed, 3, 5) }, () => []);
    const history = dialogOf(seed, turns - 1, 900);
    const order = forks.flatMap((_, fork) => [0, 1, 2].map((turn) => [drawn(`${seed} ${fork} ${turn}`, 0, 999), fork]))
      .sort(([one], [other]) => one - other).map(([, fork]) => fork);
    const askAny = (dialog, mark) => ask(drawn(seed + mark, 0, 2), path, BODIES[path](dialog));
    const steps = [
      ...Array.from({ length: turns }, (_, turn) => () => askAny(dialogOf(seed, turn, 900), turn)),
      ...order.map((fork, i) => async () => {
        const own = dialogOf(`${seed} fork ${fork}`, forks[fork].length + 1, drawn(seed + fork, 300, 1500)).steps;
        const added = own.map((step) => ({ ...step, id: `fork_${step.id}` }));
        forks[fork].push(await askAny({ ...history, steps: [...history.steps, ...added] }, `fork ${i}`));
      })];
    return { forks, steps };
  }));
  while (families.some(({ steps }) => steps.length > 0)) {
    await Promise.all(families.map(({ steps }) => steps.shift()?.()));
    await awaitGossip(nodes);
  }
  const forks = families.flatMap((family) => family.forks);
  assert.deepEqual(forks.flat().filter(({ turns }) => turns === 0), []);
  expectOwnIds(forks.map((turns) => turns.slice(1)));
});

test('failover and a retry by the client count no turn', async (t) => {
  const { ask } = await start(t, { count: 1 });
  const make = agent(CHAT, 'none');
  const first = await ask(0, ...make(0));
  await fail({ url: first.worker }, 1);
  const later = [await ask(0, ...make(1)), await ask(0, ...make(1)), await ask(0, ...make(2))];
  assert.notEqual(later[0].worker, first.worker);
  assert.deepEqual(later.map(({ id, turns }) => [id, turns]), [1, 1, 2].map((turns) => [first.id, turns]));
});

test('a node that joins late learns a session from its next turn elsewhere', async (t) => {
  const { nodes, all, join, ask, play } = await start(t, { count: 1 });
  const makers = [agent(CHAT, 'none'), (turn) => [RAW[1][0], RAW[1][1](prose('late', 500 + 99 * turn))]];
  const results = await play(makers, 3);
  await join(await startMember(t, 'late', nodes[0], ...all));
  for (const at of [0, 1]) {
    for (const [i, make] of makers.entries()) results[i].push(await ask(at, ...make(3 + at)));
    await awaitGossip(nodes);
  }
  expectSessions(results);
});

test('sessions outlast an upgrade from 0.7.0 and a restart, and keep their engines after a rollback', needsRelease('0.7.0'), async (t) => {
  const { nodes, all, ask } = await start(t, { count: 1 });
  const flags = [...all, '--state-dir', makeFolder(), '--drain-settle-secs', '0'];
  const old = { programs: releaseOf('0.7.0') };
  const growing = [agent(CHAT, 'none'), ...RAW.map(([path, write], i) => (turn) => [path, write(prose(`saved ${i}`, 5000 + 300 * turn))])];
  const makers = [...growing, ...['timeFirst', 'slidingWindow', 'clearedResults'].map((habit) => agent(CHAT, habit)),
    ...[0, 1].map((i) => withHeaders(agent(CHAT, 'summaryWithHeader', i), { 'x-session-id': `${i}` }))];
  const results = makers.map(() => []);
  const restart = async (version, ...more) => {
    await stop(nodes[0]);
    nodes[0] = await startNode(t, version, ...flags, ...more);
    await awaitWorkers(nodes[0], 3);
  };
  const sendTurns = async (...turns) => {
    for (const turn of turns) for (const [i, make] of makers.entries()) results[i].push(await ask(0, ...make(turn)));
  };
  await restart(old);
  await sendTurns(0, 1, 2, 3);
  await restart({});
  assert.equal(await sumOf(nodes[0], 'gv_session_records{kind="session"}'), makers.length);
  await sendTurns(4, 5);
  await restart({}, '--session-memory-bytes', '1MiB');
  await sendTurns(6);
  expectOwnIds(results);
  assert.deepEqual(results.map((turns) => turns[6].turns), results.map(() => 6));
  const before = await read(nodes[0], 'trees');
  await restart(old);
  assert.equal((await read(nodes[0], 'trees')).trees[0].blocks, before.trees[0].blocks);
  await sendTurns(7);
  growing.forEach((_, i) => assert.equal(results[i][7].worker, results[i][6].worker));
});

// Each session has a side question at each turn, so its notes and records tell of branches.
const withSideQuestions = (seeds) => ({
  makers: seeds.map((seed) => withHeaders(agent(CHAT, 'none', seed), { 'x-session-id': seed })),
  sideOf: (seed, turn) => {
    const [path, body] = agent(CHAT, 'none', seed)(turn);
    return [path, { ...body, messages: [...body.messages, ...chatOf('', 'Done.', 'What next?').messages.slice(1)] }, { 'x-session-id': seed }];
  },
});

test('sessions with side questions keep their ids through a rollback to 0.7.0 and an upgrade', needsRelease('0.7.0'), async (t) => {
  const { nodes, all, ask } = await start(t, { count: 1 });
  const flags = [...all, '--state-dir', makeFolder(), '--drain-settle-secs', '0'];
  const seeds = ['one', 'two'];
  const { makers, sideOf } = withSideQuestions(seeds);
  const results = makers.map(() => []);
  for (const version of [{}, { programs: releaseOf('0.7.0') }, {}]) {
    await stop(nodes[0]);
    nodes[0] = await startNode(t, version, ...flags);
    await awaitWorkers(nodes[0], 3);
    for (const [i, make] of makers.entries()) {
      const turn = results[i].length;
      results[i].push(await ask(0, ...make(turn)), await ask(0, ...make(turn + 1)));
      await ask(0, ...sideOf(seeds[i], turn + 1));
      results[i].push(await ask(0, ...make(turn + 2)));
    }
  }
  expectOwnIds(results);
});

test('sessions keep their ids across turns at a node of 0.7.0', needsRelease('0.7.0'), async (t) => {
  const { nodes, all, join, play } = await start(t, { count: 1 });
  await join(await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', nodes[0]), ...all));
  expectSessions(await play([...['none', 'timeFirst', 'slidingWindow', 'summaryAndLastSteps'].map((habit) => agent(CHAT, habit)),
    (turn) => [RAW[1][0], RAW[1][1](prose('old', 500 + 99 * turn))]]));
});

test('under a policy without tries, a node knows the sessions that it serves', async (t) => {
  const { play } = await start(t, { count: 1, flags: ['--policy', 'round_robin'] });
  expectSessions(await play(Object.keys(BODIES).map((path) => agent(path, 'none')), 4));
});

const SPLIT = { models: ['mock-model', 'canary'], flags: ['--model-split', 'both=mock-model:1', 'both=canary:1'] };
const inSplit = (make) => (turn) => { const [path, body, headers] = make(turn); return [path, { ...body, model: 'both' }, headers]; };

test('a session that is compacted under its header keeps its id and its side of a split', async (t) => {
  const { play } = await start(t, SPLIT);
  const names = ['x-claude-code-session-id', 'x-session-id', 'session-id', 'session_id', 'x-session-affinity', 'x-litellm-session-id',
    'x-smg-routing-key'];
  const results = await play(Object.keys(BODIES).flatMap((path) => names.map((name) =>
    inSplit(withHeaders(agent(path, 'summaryWithHeader', path + name), { [name]: path + name })))));
  expectOwnIds(results);
  assert.deepEqual(results.map((turns) => [distinct(turns, 'model'), turns.at(-1).turns]), results.map(() => [1, TURNS - 1]));
  assert.equal(distinct(results.flat(), 'model'), 2);
});

test('a session keeps its id and its side of a split across turns at a node of 0.7.0', needsRelease('0.7.0'), async (t) => {
  const { nodes, all, join, play } = await start(t, { ...SPLIT, count: 1 });
  await join(await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', nodes[0]), ...all));
  const results = await play(Array.from({ length: 10 }, (_, i) => inSplit(agent(CHAT, 'none', i))), 6);
  expectOwnIds(results);
  assert.deepEqual(results.map((turns) => distinct(turns, 'model')), results.map(() => 1));
});

test('a document that moves into the newest question is named as the cause of its prefill', async (t) => {
  // Little of these prompts is cached, so with several engines, load would be a second cause now and then.
  const { nodes, play } = await start(t, { engineCount: 1 });
  const senders = ['before', 'behind', 'before-named', 'behind-named'];
  const results = await play(senders.map((tenant) => (turn) => {
    const texts = Array.from({ length: 2 * turn + 1 }, (_, i) => prose(tenant + i, drawn(i + tenant, 20, 400)));
    const newest = [prose(tenant, 30000), texts.pop()];
    return [CHAT, chatOf(...texts, (tenant.startsWith('before') ? newest : newest.reverse()).join('\n')),
      { 'x-tenant': tenant, ...(tenant.endsWith('named') && { 'x-session-id': tenant }) }];
  }), 8);
  // Without a header, the second turn may have nothing in common with the first but a few bytes.
  expectOwnIds(results.map((turns, i) => turns.slice(senders[i].endsWith('named') ? 0 : 1)));
  const { prefill } = await until('all requests are counted', async () => {
    const overview = await read(nodes[0], 'overview?prefill_secs=3600');
    return overview.prefill.models[0]?.requests === results.flat().length && overview;
  });
  for (const { name, cause, causes, computed_tokens: computed } of prefill.senders) {
    assert.equal(cause, 'changed_message', name);
    assert.ok(causes.changed_message / computed > (name.endsWith('named') ? 0.85 : 0.72), `${name} ${JSON.stringify(causes)}`);
  }
  assert.match((await vinectlAt(nodes[1], 'cache', '1h')).out, /Advice: [^]*leave\s+a\s+document/);
});

test('a turn that names its image only by uuid goes to the engine that has it', async (t) => {
  const { nodes, ask } = await start(t);
  for (let i = 0; i < 8; i++) {
    const url = i % 2 ? `data:image/png;base64,${prose(i, drawn(i, 100, 50000))}` : `http://images.example/${i}`;
    const question = (image) => [{ type: 'text', text: 'What is this?' }, { type: 'image_url', ...image }];
    const first = await ask(i, CHAT, chatOf(question({ image_url: { url }, uuid: `image-${i}` })));
    await awaitGossip(nodes);
    const second = await ask(i + 1, CHAT, chatOf(question({ uuid: `image-${i}`, image_url: null }), 'A vine.', 'Which?'));
    assert.deepEqual(second, { ...first, turns: 1 });
  }
});

test('the engine that has an image overrules the policy', async (t) => {
  const { ask } = await start(t, { count: 1, flags: ['--policy', 'round_robin'] });
  const results = [];
  for (const [turn, content] of [{ url: 'http://images.example/vine' }, null, {}, { url: null }].entries()) {
    const rest = Array.from({ length: 2 * turn }, (_, i) => prose(i, 300));
    results.push(await ask(0, CHAT, chatOf([{ type: 'image_url', image_url: content, uuid: 'vine' }], ...rest)));
  }
  assert.equal(distinct(results, 'worker'), 1);
});

// A session about an image with a uuid. Its later turns have `later` as their image_url, if that is given.
const aboutImage = (seed, later, hasUuid = true) => inSplit((turn) => {
  const url = seed % 2 ? `data:image/png;base64,${prose(seed, drawn(seed, 100, 50000))}` : `http://images.example/${seed}`;
  const image = { type: 'image_url', image_url: turn > 0 && later !== undefined ? later : { url }, ...(hasUuid && { uuid: `image-${seed}` }) };
  const rest = Array.from({ length: 2 * turn }, (_, i) => prose(`${seed} ${i}`, 300));
  return [CHAT, chatOf([{ type: 'text', text: 'What is this?' }, image], ...rest)];
});

test('a split assigns a conversation whose image has a uuid or an address as 0.7.0 does', needsRelease('0.7.0'), async (t) => {
  const { nodes, all, join, play } = await start(t, { ...SPLIT, count: 1 });
  await join(await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', nodes[0]), ...all));
  const results = await play(Array.from({ length: 32 }, (_, i) => aboutImage(i, undefined, i < 16)), 3);
  assert.deepEqual(results.map((turns) => distinct(turns, 'model')), results.map(() => 1));
  assert.equal(distinct(results.flat(), 'model'), 2);
});

test('turns that name their image only by uuid keep their side of a split', async (t) => {
  const { play } = await start(t, SPLIT);
  const results = await play(Array.from({ length: 18 }, (_, i) => aboutImage(i, [null, {}, { url: null }][i % 3])), 3);
  expectSessions(results);
  assert.deepEqual(results.map((turns) => distinct(turns, 'model')), results.map(() => 1));
  assert.equal(distinct(results.flat(), 'model'), 2);
});
