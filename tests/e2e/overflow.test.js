// Whole sessions overflow to a fallback, at three nodes and in every API. The engine never begins to answer a blocker,
// and admission gives it one long prompt at a time. So the model is overloaded exactly while a test says so.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster } from './cluster.js';
import { addWorker, send } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { until, untilAll } from './until.js';
import { awaitWorkers, overviewWhen, read, sumOf, workersOf } from './views.js';
import { expectRun, vinectl } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const LONG = 400000; // bytes: 100,000 tokens
const OF_OPENAI = 'gAAAAAB-encrypted'; // the engine refuses it as vLLM 0.36 does
const text = (bytes) => randomBytes(bytes / 2).toString('hex');

// `turns` are the user's texts. `reasoning` is a list of blocks or items that begin each answer.
const dialog = (turns, reasoning) => turns.flatMap((content, i) => [
  ...(i > 0 ? [{ role: 'assistant', content: [...reasoning, { type: 'text', text: content.slice(0, 20) }] }] : []),
  { role: 'user', content }]);
const BODIES = {
  [CHAT]: (turns) => ({ messages: dialog(turns, []) }),
  '/v1/messages': (turns, reasoning) => ({ messages: dialog(turns, reasoning) }),
  '/v1/responses': ([content, ...outputs], reasoning) => ({ input: [{ role: 'user', content }, ...outputs.flatMap((output, i) => [
    ...reasoning, { type: 'function_call', call_id: `c${i}`, name: 'run', arguments: '{}' },
    { type: 'function_call_output', call_id: `c${i}`, output }])] }),
  '/v1/completions': (turns) => ({ prompt: turns.map((turn) => `<|im_start|>user\n${turn}<|im_start|>assistant\n`).join('Yes.') }),
};
const REASONING = {
  '/v1/messages': { type: 'thinking', thinking: 'Let me see.', signature: 'c2lnbmVk' },
  '/v1/responses': { type: 'reasoning', summary: [], encrypted_content: 'c2VhbGVk' },
};

const session = (path = CHAT, { bytes = LONG, reasoning = [] } = {}) => ({ path, reasoning, turns: [text(bytes)] });
const bodyOf = ({ path, turns, reasoning, change = (body) => body }) => change({ model: 'own', ...BODIES[path](turns, reasoning) });

// Each of these gives every request another start.
const CHANGES = [
  [CHAT, (body) => ({ ...body, messages: [{ role: 'system', content: text(20) }, ...body.messages] })],
  ['/v1/messages', (body) => ({ ...body, system: text(2 * body.messages.length + 20) })],
  ['/v1/messages', (body) => ({ ...body, tools: [{ name: text(20), input_schema: { type: 'object' } }] })],
  ['/v1/responses', (body) => ({ ...body, instructions: text(20) })],
];

// The fallback of the model "own" is "cloud": a provider's, or with `isOwn` an engine's. `cloud.answer` can be replaced.
async function startOverflowing(t, { flags = [], isOwn = false, limitSecs = 0.1, remote = 'cloud', owner } = {}) {
  let stopEngine;
  const lifetime = { after: (stop) => { stopEngine = stop; t.after(stop); } };
  const startOwn = () => startOwnEngine(lifetime, 'own', ({ body }, response) => {
    if (body.includes('poison')) sendJson(response, 500, {});
    else if (body.includes(OF_OPENAI)) sendJson(response, 400, { error: { message: 'Encrypted content is not supported.', param: 'input', code: 400 } });
    else if (body.includes('costly')) sendJson(response, 200, { model: 'own', usage: { prompt_tokens: 2, completion_tokens: 2000000 } });
    else if (!body.includes('blocker')) sendJson(response, 200, { model: 'own' });
  }, 0, owner);
  let engine = await startOwn();
  const cloud = { count: 0, answer: (response) => sendJson(response, 200, { model: 'cloud' }) };
  const { url } = await startOwnEngine(t, 'cloud', (_, response) => { cloud.count += 1; cloud.answer(response); }, 0, owner);
  const all = ['--worker-urls', engine.url, ...(isOwn ? [url] : ['--provider', `p=${url}`, '--provider-api', 'p=openai', 'p=anthropic',
    '--provider-model', `cloud=p:${remote}`, '--allow-providers-without-tenant']),
  '--model-fallback', 'own=cloud', '--model-fallback-wait-secs', String(limitSecs), '--swap-share', '0.01', ...flags];
  const nodes = await startCluster(t, 3, all);
  const everyNode = (what, holds) => untilAll(what, nodes, holds);
  await Promise.all(nodes.map((node) => awaitWorkers(node, isOwn ? 2 : 1)));
  const awaitLoad = (count) => everyNode(`the engine has ${count} requests`, async (node) =>
    (await read(node, 'workers')).workers.find((worker) => worker.url === engine.url).in_flight === count);
  const awaitWaiting = (count) => everyNode(`${count} wait`, async (node) => (await read(node, 'queues')).waiting === count);

  // Until all nodes explain the session's next turn so, and would not let it wait unless `waits`.
  const expect = (one, model, reason, waits = false) => everyNode(`${one.path} gets ${model} for '${reason}'`, async (node) => {
    const response = await fetch(`${node.metrics}/grapevine/v1/explain?endpoint=${one.path}`, { method: 'POST', body: JSON.stringify(bodyOf(one)) });
    const told = await response.json();
    return told.model === model && told.resolution.reason === reason && told.queue.waits === waits;
  });

  // Sends a turn, each to another node, and returns the model that has answered.
  const turn = async (one) => {
    const answer = await (await send(nodes[(one.turns.length + (one.shift ?? 0)) % nodes.length], one.path, bodyOf(one), one)).json();
    one.turns.push(text(1000));
    return answer.model ?? JSON.stringify(answer);
  };

  const sendBlocker = (path = CHAT, reasoning = []) => {
    const blocker = new AbortController();
    send(nodes[0], path, { ...bodyOf({ path, reasoning, turns: [text(LONG), 'blocker'] }), stream: true }, blocker).catch(() => {});
    return blocker;
  };

  // Returns the function that ends the overload.
  const overload = async () => {
    await awaitWaiting(0);
    await awaitLoad(0);
    const blocker = sendBlocker();
    await awaitLoad(1);
    return () => blocker.abort();
  };

  // The sessions of the old engine then have to wait like new ones.
  const replaceEngine = async () => {
    const [{ id }] = await workersOf(nodes[0]);
    engine = await startOwn();
    await addWorker(nodes[0], engine);
    await Promise.all(nodes.map((node) => awaitWorkers(node, 2)));
    await fetch(`${nodes[0].url}/workers/${id}`, { method: 'DELETE' });
    await everyNode('the old engine is gone', async (node) => (await workersOf(node)).length === 1);
  };
  return { stopEngine: () => stopEngine(), replaceEngine, nodes, cloud, everyNode, awaitLoad, awaitWaiting, expect, turn, sendBlocker, overload };
}

describe('overflow', { concurrency: 2 }, () => {
  for (const isOwn of [false, true]) {
    test(`to ${isOwn ? 'an engine' : 'a provider'} takes new sessions and keeps them, while running ones stay`, async (t) => {
      const { nodes, expect, turn, overload, awaitLoad } = await startOverflowing(t, { isOwn });
      const paths = Object.keys(BODIES);
      const running = session();
      const newcomers = paths.map((path, i) => session(path, { bytes: LONG + 62 * i }));
      newcomers.forEach((one, i) => { one.shift = i; }); // so that each node has a queue of its own
      assert.equal(await turn(running), 'own');
      const end = await overload();
      for (const one of newcomers) {
        assert.equal(await turn(one), 'cloud', one.path);
        await expect(running, 'own', '');
        assert.equal(await turn(running), 'own');
        assert.equal(await turn(session(one.path, { bytes: 100 })), 'own', 'a short request does not wait');
      }
      end();
      await awaitLoad(0);
      for (const one of [...newcomers, ...newcomers, ...newcomers]) {
        await expect(one, 'cloud', 'session');
        assert.equal(await turn(one), 'cloud', one.path);
      }
      for (const one of newcomers) {
        const sibling = { ...one, turns: [`${one.turns[0]} and more`] };
        await expect(sibling, 'own', '');
      }
      newcomers[0].turns[2] = 'an edited message';
      await expect(newcomers[0], 'cloud', 'session');
      const { overflow } = await overviewWhen(nodes[1], (overview) => overview.overflow[0]?.requests === 4 * paths.length);
      assert.deepEqual(overflow.map(({ model, served_by }) => [model, served_by]), [['own', 'cloud']]);
      expectRun(await vinectl(['--endpoint', nodes[2].url, 'top']), 0, /own +cloud .* 12 session, 4 wait/);
    });
  }

  test('ends for a session at a long pause, but only if there is room', async (t) => {
    const { expect, turn, overload } = await startOverflowing(t, { flags: ['--model-fallback-stay-secs', '1'] });
    const end = await overload();
    const one = session();
    assert.equal(await turn(one), 'cloud');
    await expect(one, 'cloud', 'no_room');
    assert.equal(await turn(one), 'cloud');
    end();
    await expect(one, 'own', 'returned');
    assert.equal(await turn(one), 'own');
    await expect(one, 'own', '');
  });

  test('keeps neither requests that only share a dialog of examples, nor a client that changes its model', async (t) => {
    const { nodes, expect, turn } = await startOverflowing(t);
    const changing = session();
    assert.equal((await send(nodes[1], CHAT, { ...bodyOf(changing), model: 'cloud' })).status, 200);
    changing.turns.push('Go on.');
    const examples = [text(1000), text(1000)];
    const question = (content) => ({ ...session(), turns: [...examples, content] });
    const failed = question('poison');
    assert.equal(await turn(failed), 'cloud');
    await expect(failed, 'cloud', 'session');
    assert.equal(await turn(question('Why?')), 'own');
    assert.equal(await turn(changing), 'own');
  });

  test('recognises a session with an adapter whose first turn is shorter than a block', async (t) => {
    const { expect, turn } = await startOverflowing(t, { isOwn: true, owner: 'sglang' });
    const one = { ...session(), turns: ['poison'], change: (body) => ({ ...body, model: 'own:tuned' }) };
    assert.match(await turn(one), /^cloud/);
    await expect(one, 'own', 'returned');
  });

  test('moves no signed reasoning to or from a provider, and no prompt that is too long', async (t) => {
    const { cloud, expect, turn, overload, awaitWaiting, awaitLoad } = await startOverflowing(t,
      { flags: ['--model-fallback-stay-secs', '0', '--provider-context-tokens', 'cloud=150000'] });
    const signed = () => Object.entries(REASONING).map(([path, block]) => session(path, { reasoning: [block] }));
    const [away, home, long] = [signed(), signed(), session(CHAT, { bytes: 2 * LONG })];
    const end = await overload();
    for (const one of away) assert.equal(await turn(one), 'cloud');
    for (const one of home) one.turns.push('Go on.');
    const answers = [...home, long].map(turn);
    await awaitWaiting(answers.length);
    for (const one of home) await expect(one, 'own', 'signed_reasoning', true);
    await expect(long, 'own', 'too_long', true);
    await expect(session(), 'cloud', 'wait'); // without waiting first
    end();
    assert.deepEqual([await Promise.all(answers), cloud.count], [['own', 'own', 'own'], away.length]);
    await awaitLoad(0);
    for (const one of away) {
      await expect(one, 'cloud', 'signed_reasoning');
      assert.equal(await turn(one), 'cloud');
    }
  });

  for (const flags of [[], ['--prefill-history-bytes', '0']]) {
    test(`follows a session whose start changes, with the flags [${flags}]`, async (t) => {
      const { nodes, cloud, expect, turn, overload, awaitLoad } = await startOverflowing(t, { flags });
      const changing = ([path, change]) => ({ ...session(path, { reasoning: path === CHAT ? [] : [REASONING[path]] }), change });
      const away = CHANGES.map(changing);
      const end = await overload();
      for (const one of away) assert.equal(await turn(one), 'cloud');
      const rejected = changing(CHANGES[1]);
      const serve = cloud.answer;
      cloud.answer = (response) => { sendJson(response, 400, {}); end(); };
      assert.equal(await turn(rejected), 'own');
      cloud.answer = serve;
      await awaitLoad(0);
      for (const one of [...away, ...away].filter(({ path }) => path !== CHAT)) {
        await expect(one, 'cloud', 'signed_reasoning');
        await expect({ ...one, turns: [`another ${one.turns[0]}`, ...one.turns.slice(1)] }, 'own', '');
        assert.equal(await turn(one), 'cloud');
      }
      await expect(rejected, 'own', '');
      await overload();
      // A node need not hear of a queue that its requests leave at once. It would send the session away for 'no_room'.
      for (const node of nodes) assert.equal((await (await send(node, CHAT, bodyOf(session()))).json()).model, 'cloud');
      await expect(away[0], 'cloud', 'session');
    });
  }

  test('to a provider counts the prefill of a request that has to wait', async (t) => {
    const { expect, overload } = await startOverflowing(t, { limitSecs: 20 });
    const long = session(CHAT, { bytes: 2 * LONG }); // 25 s at the speed that is assumed of a new engine
    await expect(long, 'own', '');
    await overload();
    await expect(long, 'cloud', 'wait');
    await expect(session(), 'own', '', true);
  });

  const error = (status, message, code) => (response) => sendJson(response.setHeader('retry-after', 600), status, { error: { message, code } });
  for (const [fault, answer] of Object.entries({
    throttles: error(429, 'Rate limit reached'),
    fails: error(500, 'Internal error'),
    'hangs up': (response) => response.destroy(),
    'finds the prompt too long': error(400, "This model's maximum context length is 8192 tokens.", 'context_length_exceeded'),
  })) {
    test(`gives a request its place back when the provider ${fault}`, async (t) => {
      const { cloud, turn, overload, sendBlocker, awaitWaiting } = await startOverflowing(t);
      const end = await overload();
      const atProvider = new Promise((resolve) => { cloud.answer = resolve; });
      const first = turn(session());
      const response = await atProvider;
      await awaitWaiting(0);
      await sleep(100); // nodes take requests that arrive within 50 ms for a tie
      const later = sendBlocker('/v1/messages', [REASONING['/v1/messages']]);
      await awaitWaiting(1);
      cloud.answer = answer;
      answer(response);
      await awaitWaiting(2);
      end();
      await awaitWaiting(0); // the later request would block the first one for minutes
      assert.equal(await first, 'own');
      later.abort();
    });
  }

  test('is not offered again, at any node, to a provider that has rejected the session', async (t) => {
    const { nodes, cloud, expect, turn, overload, awaitWaiting, replaceEngine } = await startOverflowing(t);
    const sessions = Object.keys(BODIES).map((path, shift) => ({ ...session(path), shift }));
    const serve = cloud.answer;
    cloud.answer = (response) => sendJson(response, 400, { error: { code: 'unknown_parameter', param: 'novel' } });
    let end = await overload();
    const answers = sessions.map(turn);
    await until('all were rejected', () => cloud.count === sessions.length);
    await awaitWaiting(sessions.length);
    end();
    assert.deepEqual(await Promise.all(answers), sessions.map(() => 'own'));
    cloud.answer = serve;
    for (let round = 0; round < 2; round++) {
      await replaceEngine();
      end = await overload();
      for (const one of sessions) await expect(one, 'own', 'rejected', true);
      await expect(session(), 'cloud', 'wait');
      const later = sessions.map(turn);
      await awaitWaiting(sessions.length);
      end();
      assert.deepEqual([await Promise.all(later), cloud.count], [sessions.map(() => 'own'), sessions.length]);
    }
    assert.equal(await sumOf(nodes[1], 'gv_provider_errors_total{provider="p",model="cloud",reason="rejected",status="400"}'), 2);
  });

  test('is not offered again when the client gives up a rejected request and repeats it', async (t) => {
    const { cloud, expect, turn, overload, awaitWaiting } = await startOverflowing(t);
    await overload();
    const [first, later] = [session(), session()];
    assert.equal(await turn(later), 'cloud');
    cloud.answer = (response) => sendJson(response, 400, {});
    for (const one of [first, later]) {
      const [client, count] = [new AbortController(), cloud.count];
      const answer = turn({ ...one, signal: client.signal });
      await until('it was rejected', () => cloud.count > count);
      await awaitWaiting(1);
      client.abort();
      await assert.rejects(answer);
      await awaitWaiting(0);
      await expect(one, 'own', 'rejected', true);
    }
  });

  test('ends for a session with signed thinking when the provider rejects it', async (t) => {
    const { cloud, expect, turn, overload, awaitLoad } = await startOverflowing(t);
    const one = session('/v1/messages', { reasoning: [REASONING['/v1/messages']] });
    const end = await overload();
    assert.equal(await turn(one), 'cloud');
    end();
    await awaitLoad(0);
    await expect(one, 'cloud', 'signed_reasoning');
    cloud.answer = (response) => sendJson(response, 400, { error: { type: 'invalid_request_error' } });
    assert.equal(await turn(one), 'own');
    await expect(one, 'own', '');
  });

  const withCall = (members) => ({ ...session(), change: (body) => ({ ...body, messages: [...body.messages,
    { role: 'assistant', content: 'a', ...members }, { role: 'user', content: 'b' }] }) });
  const withReasoning = (path, block) => ({ ...session(path, { reasoning: [block] }), turns: [text(LONG), 'Go on.'] });
  for (const [remote, rejected, accepted] of [
    ['gpt-5', withReasoning('/v1/responses', { type: 'reasoning', summary: [], content: [{ type: 'reasoning_text', text: 'a' }] }),
      withReasoning('/v1/responses', { type: 'reasoning', summary: [], content: [] })],
    ['claude-opus-5', withReasoning('/v1/messages', { type: 'thinking', thinking: 'a' }), withReasoning('/v1/messages', { type: 'text', text: 'thinking' })],
    ['gemini-3-pro', withCall({ tool_calls: [{ id: 'c', type: 'function', function: { name: 'run', arguments: '{}' } }] }), withCall({ tool_calls: [] })],
    ['accounts/fireworks/models/m', withCall({ reasoning: 'a' }), withCall({ reasoning: null })],
  ]) {
    test(`leaves a history with the engines that ${remote} is known to reject`, async (t) => {
      const { cloud, expect, turn, overload, awaitWaiting } = await startOverflowing(t, { remote });
      const end = await overload();
      assert.equal(await turn(accepted), 'cloud');
      const answer = turn(rejected);
      assert.equal(await Promise.race([answer, awaitWaiting(1).then(() => expect(rejected, 'own', 'rejected', true)).then(end)]), undefined);
      assert.deepEqual([await answer, cloud.count], ['own', 1]);
    });

    test(`responds 503 while the engine is down to a history that ${remote} is known to reject`, async (t) => {
      const { nodes, cloud, turn, stopEngine, everyNode } = await startOverflowing(t, { remote, flags: ['--health-check-interval-secs', '0.2'] });
      const expectStatus = (statuses) => Promise.all(nodes.map(async (node, i) => {
        const response = await send(node, rejected.path, { ...bodyOf(rejected), stream: i === 1 });
        assert.ok(statuses.includes(response.status) && cloud.count === 0, `${response.status} ${await response.text()}`);
      }));
      stopEngine();
      await expectStatus([502, 503]); // Until the nodes have noticed, they try to connect.
      await everyNode('the engine is down', async (node) => !(await workersOf(node))[0].is_healthy);
      await expectStatus([503]);
      await fetch(`${nodes[0].url}/workers/${(await workersOf(nodes[0]))[0].id}`, { method: 'DELETE' });
      await everyNode('the engine is gone', async (node) => (await workersOf(node)).length === 0);
      await expectStatus([503]);
      assert.equal(await turn({ ...accepted, turns: [...accepted.turns] }), 'cloud');
    });
  }

  test('finds the provider again that has encrypted the reasoning of a session which no node knows', async (t) => {
    const { cloud, expect, turn } = await startOverflowing(t);
    const unknown = (encrypted_content) => ({ ...session('/v1/responses', { reasoning: [{ type: 'reasoning', summary: [], encrypted_content }] }),
      turns: [text(2000), 'one', 'two'] });
    const one = unknown(OF_OPENAI);
    for (let i = 0; i < 3; i++) {
      assert.equal(await turn(one), 'cloud');
      await expect(one, 'cloud', 'signed_reasoning');
    }
    assert.equal(await turn(unknown('sglang-reasoning-v1.eJw')), 'own');
    cloud.answer = (response) => sendJson(response, 400, { error: { code: 'invalid_encrypted_content' } });
    assert.match(await turn(unknown(OF_OPENAI)), /invalid_encrypted_content/);
    assert.equal(cloud.count, 4);
  });

  test('lets requests wait for the engines once the provider has had its tokens for the day', async (t) => {
    const { nodes, cloud, turn, overload, awaitWaiting } = await startOverflowing(t, { flags: ['--provider-daily-token-limit', 'p=1000000'] });
    cloud.answer = (response) => sendJson(response, 200, { model: 'cloud', usage: { prompt_tokens: 1000000, completion_tokens: 1 } });
    const end = await overload();
    assert.equal(await turn(session()), 'cloud');
    const second = turn(session());
    await awaitWaiting(1);
    await until('it has waited for many looks', async () => (await read(nodes[1], 'queues')).queues[0].longest_wait_ms > 1000);
    end();
    assert.deepEqual([await second, cloud.count], ['own', 1]);
  });

  test('takes a request back although its tenant has meanwhile used up the limit of the preferred model', async (t) => {
    const { cloud, turn, overload, awaitWaiting } = await startOverflowing(t, { flags: ['--trust-tenant-header', '--tenant-header-name', 'x-tenant',
      '--tenant-models', 'acme=*,cloud', '--tenant-token-limit', 'acme:own=1000000'] });
    const ask = (content) => turn({ ...session(), turns: [content], headers: { 'x-tenant': 'acme' } });
    const end = await overload();
    const atProvider = new Promise((resolve) => { cloud.answer = resolve; });
    const first = ask(text(LONG));
    const response = await atProvider;
    await awaitWaiting(0);
    assert.equal(await ask('costly'), 'own');
    assert.match(await ask('Why?'), /the limit is 1000000 tokens/);
    error(429, 'Rate limit reached')(response);
    await awaitWaiting(1);
    end();
    assert.equal(await first, 'own');
  });

  test('still counts as demand for the preferred model, at every node', async (t) => {
    const { cloud, everyNode, turn, overload, awaitLoad } = await startOverflowing(t,
      { flags: ['--scaling-engine-requests', '1', '--scaling-target-utilization', '1', '--scaling-window-secs', '1'] });
    const awaitDemand = (count) => everyNode(`a demand of ${count}`, async (node) =>
      await sumOf(node, 'gv_model_demand_engines{pool="regular",model="own",part="requests"}') === count);
    const open = [];
    cloud.answer = (response) => open.push(response);
    const end = await overload();
    const answers = [session(), session(), session()].map(turn);
    await until('all have left', () => open.length === answers.length);
    end();
    await awaitLoad(0);
    await awaitDemand(answers.length);
    open.forEach((response) => sendJson(response, 200, { model: 'cloud' }));
    await Promise.all(answers);
    await awaitDemand(0);
  });
});
