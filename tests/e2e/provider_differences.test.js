// Providers differ in their fields, paths and errors. The stand-ins behave as the sources in src/api/provider/provider_rules.c say.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { GRACEFUL, PATIENT_OVERVIEW, startNode, startNodeFor } from './cluster.js';
import { makeFile } from './files.js';
import { admin, flagsFor, startProvider, stateOf } from './providers.js';
import { STREAM_PATHS, send } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { until } from './until.js';
import { sumOf } from './views.js';
import { vinectlAt } from './vinectl.js';

const CHAT = '/v1/chat/completions';
const BOTH = ['--provider-api', 'p=openai', 'p=anthropic'];
const DROPPED = 'x-grapevine-dropped-fields';
const ask = async (node, members, path = CHAT, options = {}) => {
  const response = await send(node, path, { model: 'cloud', ...members }, options);
  return { status: response.status, headers: response.headers, text: await response.text() };
};
const startHome = (t) => startOwnEngine(t, 'home', (request, response) => response.end(request.body));

// For each case, the models `alone${i}` and `backed${i}`, of which the second falls back to the engine.
const modelsFor = (cases) => cases.flatMap((_, i) => ['--provider-model', `alone${i}=p:m`, `backed${i}=p:m`, '--model-fallback', `backed${i}=home`]);

const OPENAI_FIELDS = ['model', 'messages', 'max_completion_tokens', 'temperature', 'stream', 'stream_options'];
const asOpenAi = ({ text }, response) => {
  const param = Object.keys(JSON.parse(text)).find((name) => !OPENAI_FIELDS.includes(name));
  if (param) sendJson(response, 400, { error: { message: 'Unsupported parameter', type: 'invalid_request_error', param, code: 'unsupported_parameter' } });
  else sendJson(response, 200, { model: 'gpt-5' });
};

describe('a request for a provider', { concurrency: 3 }, () => {
  test('works at gpt-5 without an option, and the response names what was dropped', async (t) => {
    const provider = Object.assign(await startProvider(t), { answer: asOpenAi });
    const node = await startNode(t, GRACEFUL, '--provider', `openai=${provider.url}/v1`, '--provider-model', 'cloud=openai:gpt-5',
      '--allow-providers-without-tenant');
    for (const bytes of [1, 3000000]) {
      const messages = [{ role: 'user', content: 'x'.repeat(bytes) }];
      const plain = await ask(node, { messages, max_tokens: 7 });
      assert.deepEqual([plain.status, plain.headers.get(DROPPED)], [200, null]);
      assert.deepEqual(JSON.parse(provider.got.pop().text), { messages, max_completion_tokens: 7, model: 'gpt-5' });
      const tuned = await ask(node, { messages, max_tokens: 7, top_k: 20, repetition_penalty: 1.05, chat_template_kwargs: { enable_thinking: false } });
      assert.deepEqual([tuned.status, tuned.headers.get(DROPPED)], [200, 'chat_template_kwargs, top_k, repetition_penalty']);
    }
    assert.equal(await sumOf(node, 'gv_provider_dropped_fields_total{provider="openai",field="repetition_penalty"}'), 2);
    assert.equal((await ask(node, { structured_outputs: { choice: ['a'] } })).status, 400, 'a constraint is not dropped');
  });

  test('loses or renames the fields that the operator names, but not on its way back to the engines', async (t) => {
    const provider = await startProvider(t);
    const node = await startNodeFor(t, [await startHome(t)], GRACEFUL, ...flagsFor(provider.url), ...BOTH, '--model-fallback', 'cloud=home',
      '--provider-drop-field', 'p=seed', '--provider-rename-field', 'p=max_tokens:limit@openai-chat', 'p=messages[].reasoning:reasoning_content');
    const members = { seed: 1, max_tokens: 7, messages: [{ role: 'assistant', content: 'a', reasoning: 'b' }] };
    for (const [path, limit] of [[CHAT, { limit: 7 }], ['/v1/messages', { max_tokens: 7 }]]) {
      assert.equal((await ask(node, members, path)).headers.get(DROPPED), 'seed');
      assert.deepEqual(JSON.parse(provider.got.pop().text),
        { ...limit, model: 'theirs', messages: [{ role: 'assistant', content: 'a', reasoning_content: 'b' }] });
    }
    provider.answer = (request, response) => sendJson(response, 400, {});
    const { text, headers } = await ask(node, members);
    assert.deepEqual([JSON.parse(text), headers.get(DROPPED)], [{ ...members, model: 'home' }, null]);
  });

  for (const [name, base, flags, paths] of [
    ['Azure', '/openai/deployments/d?api-version=v', [],
      { [CHAT]: '/openai/deployments/d/chat/completions?api-version=v', '/v1/responses': '/openai/responses?api-version=v' }],
    ['DeepSeek', '', [...BOTH, '--provider-kind', 'p=deepseek'], { [CHAT]: CHAT, '/v1/messages': '/anthropic/v1/messages' }],
    ['another provider', '/v4', ['--provider-api', 'p=openai', 'p=anthropic:/api/claude/'],
      { [CHAT]: '/v4/chat/completions', '/v1/messages': '/api/claude/v1/messages' }],
  ]) {
    test(`goes to the path that ${name} has for its API`, async (t) => {
      const provider = await startProvider(t);
      const node = await startNodeFor(t, [], ...flagsFor(provider.url + base), ...flags);
      for (const path of Object.keys(paths)) await ask(node, {}, path);
      assert.deepEqual(provider.got.map(({ url }) => url), Object.values(paths));
    });
  }

  test('has the headers of the operator, which a reload changes and nothing shows', async (t) => {
    const provider = await startProvider(t);
    const file = makeFile('p=anthropic-workspace-id: hidden-first\np=anthropic-version:2030-01-01\np=x-gateway: Bearer hidden-token\n');
    const node = await startNode(t, GRACEFUL, ...flagsFor(provider.url), ...BOTH, '--provider-header-file', file, '--log-level', 'debug');
    provider.answer = ({ headers }, response) => sendJson(response, 400,
      { error: { code: headers['anthropic-workspace-id'], param: headers['x-gateway']?.split(' ')[1] } });
    for (const path of STREAM_PATHS) {
      const { text } = await ask(node, {}, path, { headers: { 'anthropic-version': '2023-06-01', 'anthropic-workspace-id': 'of the client' } });
      const { headers } = provider.got.pop();
      assert.deepEqual([headers['anthropic-workspace-id'], headers['anthropic-version']], ['hidden-first', '2030-01-01']);
      assert.doesNotMatch(text, /hidden/);
    }
    writeFileSync(file, 'p=anthropic-workspace-id: hidden-second\n');
    node.child.kill('SIGHUP');
    await until('the header changes', async () => await ask(node) && provider.got.pop().headers['anthropic-workspace-id'] === 'hidden-second');
    for (const path of ['providers', 'config', 'status', 'overview', 'doctor', '../../metrics']) {
      assert.doesNotMatch(await (await admin(node, path)).text(), /hidden-/, path);
    }
    assert.doesNotMatch(node.log, /hidden-/);
  });
});

describe('a failure of a provider', { concurrency: 3 }, () => {
  test('is named by status, doctor, metrics and log if it rejects requests that the engines then serve', async (t) => {
    const provider = Object.assign(await startProvider(t), { answer: asOpenAi });
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), ...PATIENT_OVERVIEW, '--model-fallback', 'cloud=home');
    for (let i = 1; i <= 5; i++) {
      assert.equal(JSON.parse((await ask(node, { max_tokens: 7 })).text).model, 'home');
      assert.equal((await stateOf(node)).state, i < 5 ? 'ready' : 'rejecting');
    }
    const named = /rovider p has rejected 5 of a node's last 5 requests, the latest with status 400, code unsupported_parameter, param max_tokens/;
    for (const command of ['status', 'doctor']) {
      await until(`${command} names it`, async () => named.test((await vinectlAt(node, command)).all.replace(/\s+/g, ' ')));
    }
    assert.equal(await sumOf(node, 'gv_provider_errors_total{provider="p",model="cloud",reason="rejected",status="400"}'), 5);
    await node.logged(/provider\.rejected.*unsupported_parameter.*max_tokens/);
  });

  const inPieces = (status, type, ...pieces) => async (request, response) => {
    response.writeHead(status, { 'content-type': type, 'retry-after': '600' });
    for (const piece of pieces) await nextTurn(response.write(typeof piece === 'string' ? piece : JSON.stringify(piece)));
    response.end();
  };
  const json = (status, ...pieces) => inPieces(status, 'application/json', ...pieces);
  const events = (...list) => inPieces(200, 'text/event-stream',
    ...[{ type: 'response.created', response: { id: 'r', error: null } }, ...list].map((one) => `event: ${one.type}\ndata: ${JSON.stringify(one)}\n\n`));
  const BLANKS = Array(20).fill('\n         \n');
  // What the provider does, the state that follows, the status for a client without a fallback, and the paths.
  for (const [name, paths, cases] of [
    ['in a stream', ['/v1/responses'], [
      [events({ type: 'error', error: { type: 'tokens', code: 'rate_limit_exceeded' } }), 'throttled', 200],
      [events({ type: 'error', code: 'rate_limit_exceeded' }), 'throttled', 200],
      [events({ type: 'response.failed', response: { status: 'failed', error: { code: 'rate_limit_exceeded' } } }), 'throttled', 200],
      [events({ type: 'error', error: { type: 'insufficient_quota', code: 'insufficient_quota' } }), 'no_credit', 502],
      [events({ type: 'error', error: { code: 'rate_limit_exceeded', message: 'Request too large for it' } }), 'ready', 200]]],
    ['behind status 200 and blank lines', [...STREAM_PATHS, '/v1/embeddings'], [
      [json(200, ...BLANKS, '{"err', 'or": {"code": 502}}'), 'failing', 502], [json(200, ...BLANKS), 'failing', 502],
      [json(200, ...BLANKS, { user_id: 'u'.repeat(5000), error: { code: 429 } }), 'throttled', 429],
      [(request, response) => sendJson(response, 200, { error: { code: 400 } }), 'ready', 400]]],
    ['with a status that means something else', [CHAT], [
      [json(403, { error: { code: 'model_not_found' } }), 'refused', 502],
      [json(400, [{ error: { code: 400, message: 'Please pass a valid API key', status: 'INVALID_ARGUMENT' } }]), 'refused', 502],
      [json(403, { error: { code: 403, message: 'Key limit exceeded (monthly limit).' } }), 'no_credit', 502],
      [json(429, { error: { code: '1113', message: 'Insufficient balance or no resource package.' } }), 'no_credit', 502],
      [json(403, `{"detail":"${'x'.repeat(5000)}`, '","error":{"code":"model_not_found"}}'), 'refused', 502]]],
  ]) {
    test(`is recognised ${name}`, async (t) => {
      const provider = await startProvider(t);
      const all = paths.flatMap((path) => cases.map((one) => [path, ...one]));
      const node = await startNodeFor(t, [await startHome(t)], GRACEFUL, ...flagsFor(provider.url), ...BOTH, ...modelsFor(all), '--cb-failure-threshold', '1');
      for (const [i, [path, answer, state, status]] of all.entries()) {
        provider.answer = answer;
        const members = { input: 'a', stream: name === 'in a stream' };
        assert.match((await ask(node, { ...members, model: `backed${i}` }, path)).text, /"model":"home"/, `case ${i}`);
        const alone = await ask(node, { ...members, model: `alone${i}` }, path);
        assert.deepEqual([i, alone.status, (await stateOf(node, `alone${i}`)).state], [i, status, state]);
      }
      assert.equal(await sumOf(node, 'gv_provider_errors_total'), 2 * all.length);
    });
  }

  test('is a timeout if it sends only blank lines, which do not spoil an answer or hold back audio', async (t) => {
    const provider = await startProvider(t);
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), ...modelsFor([0]), '--first-byte-timeout-secs', '3');
    provider.answer = json(200, ...BLANKS, '{"model":', '"theirs"}');
    assert.equal((await ask(node)).text, '{"model":"theirs"}');
    provider.answer = (request, response) => response.writeHead(200, { 'content-type': 'audio/mpeg' }).write('\nID3');
    const audio = (await send(node, '/v1/audio/speech', { model: 'cloud', input: 'a' })).body.getReader();
    assert.equal(Buffer.from((await audio.read()).value).toString(), '\nID3');
    await audio.cancel();
    provider.answer = (request, response) => {
      const timer = setInterval(() => response.write('\n'), 50);
      response.writeHead(200, { 'content-type': 'application/json' }).on('close', () => clearInterval(timer));
    };
    const signal = AbortSignal.timeout(60000);
    const [alone, backed] = await Promise.all(['alone0', 'backed0'].map((model) => ask(node, { model }, CHAT, { signal })));
    assert.deepEqual([alone.status, JSON.parse(backed.text).model], [504, 'home']);
  });
});
