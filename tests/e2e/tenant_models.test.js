// --tenant-models: on every route, a tenant reaches only its models, and cannot tell the others from unknown ones.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { as, keysOf, providerOptions, startNodeWith, startRecorder } from './access.js';
import { startEngine } from './cluster.js';
import { sendJson } from './servers.js';
import { events } from './stand_in.js';
import { routes } from './tenancy.js';
import { until } from './until.js';
import { PARKED, sumOf } from './views.js';

const readPaths = [...readFileSync(new URL('../../docs/reference/paths.md', import.meta.url), 'utf8')
  .matchAll(/^\| `(\/[^`]*)` \| \w+ \| GET/gm)].map(([, path]) => path.replace('{id}', 'resp_0'));
const [secret, open, shared, provider] = await Promise.all([['secret'], ['open'], ['base', 'tuned-a', 'tuned-b'], []]
  .map((models) => startRecorder({ after }, ...models)));
const recorders = { secret, open, shared, provider };
const lists = ['a=open', 'tuner=bas*,tuned-a', 'paying=*,cloud', 'all=*', 'prefix=open,cloud*', 'barred=', '*=open,cloud'];
const options = {
  ...providerOptions(provider),
  tenant_api_keys: keysOf('a', 'tuner', 'paying', 'all', 'prefix', 'barred', 'unlisted'),
  tenant_models: lists,
  tenant_shared_ids: ['resp_0', 'resp_1'],
  trust_tenant_header: true,
  model_alias: ['to-secret=secret', 'to-open=open', 'to-cloud=cloud', 'to-base=base', 'any-*=secret'],
  model_split: ['mixed=secret:9', 'mixed=cloud:9', 'mixed=open:1'],
  model_fallback: ['secret=open', 'open=cloud', 'open=base'],
  disable_circuit_breaker: true,
  retry_initial_backoff_ms: 1,
};
const node = await startNodeWith({ after }, [secret, open, shared], options);

// The names of the recorders that got something since the last call.
const reached = () => Object.keys(recorders).filter((name) => recorders[name].seen.splice(0).length > 0);
const bodyOf = (model) => ({ model, messages: [{ role: 'user', content: 'a' }], prompt: 'a', input: 'a', text: 'a',
  query: 'a', documents: ['a'], token_ids: [1], input_prefix: 'a', max_tokens: 1 });
const formOf = (...parts) => {
  const form = new FormData();
  for (const part of parts) form.append(...(typeof part === 'string' ? ['model', part] : ['file', new Blob([Buffer.alloc(part)])]));
  return form;
};
const modelsOf = async (headers, target = node) => (await target.ask(headers, '/v1/models')).json.data.map(({ id }) => id).sort();
const byHeader = (tenant) => ({ ...as(null), 'x-smg-tenant-id': tenant });

test('on every route, a hidden model is answered like an unknown one, and a split leads only to allowed ones', async () => {
  assert.ok(routes.length > 50);
  for (const { path } of routes) {
    for (const caller of [as('a'), byHeader('stranger')]) {
      const unknown = await node.ask(caller, path, bodyOf('nonsense'));
      assert.deepEqual([unknown.status, unknown.json.error.code], [404, 'model_not_found'], path);
      for (const model of ['secret', 'to-secret', 'any-thing', 'cloud', 'to-cloud', 'unknown']) {
        assert.deepEqual((await node.ask(caller, path, bodyOf(model))).json.error, unknown.json.error, `${model} at ${path}`);
      }
      assert.deepEqual(reached(), [], path);
      await node.ask(caller, path, bodyOf('mixed'));
      assert.deepEqual(reached(), ['open'], path);
    }
  }
});

test('once lists exist, a tenant without one gets no model on any route, and is told the step', async (t) => {
  const own = await startNodeWith(t, [secret, open], { tenant_api_keys: keysOf('a', 'unlisted'), tenant_models: ['a=*'], trust_tenant_header: true });
  await own.logged(/tenant 'unlisted' has no list, and so no model; add unlisted=MODEL/);
  for (const caller of [as('unlisted'), byHeader('stranger')]) {
    for (const { path } of routes.filter((route) => !route.path.includes('resp_1'))) {
      const answer = await own.ask(caller, path, bodyOf('open'));
      assert.equal(answer.status, 404, path);
      assert.match(answer.json.error.message, /--tenant-models TENANT=MODEL/, path);
      await own.ask(caller, path, bodyOf(undefined));
    }
    assert.deepEqual([await modelsOf(caller, own), reached()], [[], []]);
  }
  assert.deepEqual(await modelsOf(as('a'), own), ['open', 'secret']);
});

test('a request without a model goes only to workers of allowed models', async () => {
  assert.ok(readPaths.length > 15);
  for (const [path, body] of [...routes.map(({ path }) => [path, bodyOf()]), ...readPaths.map((path) => [path])]) {
    assert.ok((await node.ask(as('barred'), path, body)).status >= 400, path);
    assert.deepEqual(reached(), [], path);
    const { json } = await node.ask(as('a'), path, body);
    assert.deepEqual(reached(), json.error?.code === 'missing_model' ? [] : ['open'], path);
  }
  assert.equal((await node.ask(as('a'), '/version?model=secret')).status, 404);
});

test('on every route, a request without a model is refused if its caller has several', async () => {
  for (const { path } of routes.filter(({ path }) => !/^\/(ping|infill)$|\/cancel$/.test(path))) {
    for (const caller of [as(null), as('all')]) {
      const { status, json } = await node.ask(caller, path, bodyOf());
      assert.deepEqual([status, json.error?.code, reached()], [400, 'missing_model', []], path);
    }
  }
  assert.equal((await node.ask(as('all'), '/ping', {})).status, 200);
  assert.equal(reached().length, 1);
  assert.equal((await node.ask(as('a'), '/tokenize', bodyOf())).status, 200);
  assert.deepEqual(reached(), ['open']);
});

test('on every route, a failure leads to a provider only for a tenant that has its model by name', async (t) => {
  const { answer } = open;
  t.after(() => Object.assign(open, { answer }));
  open.answer = (response) => sendJson(response, 500, { error: { message: 'broken' } });
  const own = await startNodeWith(t, [open, secret], { ...options, retry_budget_ratio: 10 });
  for (const { path } of routes) {
    for (const tenant of ['a', 'all', 'prefix', 'unlisted', null]) {
      await own.ask(as(tenant), path, bodyOf('open'));
      const [hidden, unknown] = await Promise.all(['cloud', 'cloudy'].map((model) => own.ask(as(tenant), path, bodyOf(model))));
      assert.deepEqual([hidden.status, hidden.json.error], [404, unknown.json.error], `${tenant} at ${path}`);
      assert.deepEqual(reached(), ['open'], `${tenant} at ${path}`);
    }
  }
  assert.deepEqual([(await own.chat('paying', 'open')).status, reached()], [200, ['open', 'provider']]);
  await own.reload({ allow_providers_without_tenant: true });
  assert.deepEqual([(await own.chat('all', 'open')).status, reached()], [500, ['open']]);
  assert.deepEqual([(await own.chat(null, 'open')).status, reached()], [200, ['open', 'provider']]);
  assert.deepEqual([(await node.chat('a', 'open')).status, reached()], [500, ['open']]);
});

test('forms, uploads, large and compressed bodies are checked like others', async () => {
  const upload = '/v1/audio/transcriptions';
  for (const [model, due] of [['secret', [404, []]], ['cloud', [404, []]], ['to-open', [200, ['open']]]]) {
    const text = JSON.stringify(bodyOf(model));
    for (const [path, body, headers] of [[upload, formOf(model, 10)], [upload, formOf(model, 2e6)], [upload, formOf(2e6, model)],
      ['/v1/chat/completions', ' '.repeat(600000) + text], ['/tokenize', gzipSync(text), { 'content-encoding': 'gzip' }]]) {
      assert.deepEqual([(await node.ask({ ...as('a'), ...headers }, path, body)).status, reached()], due, `${model} at ${path}`);
    }
  }
});

test("an engine's other adapters are refused in every field that can choose one", async () => {
  for (const [adapter, due] of [['tuned-a', [200, ['shared']]], ['tuned-b', [404, []]]]) {
    for (const [path, body] of [
      ...[adapter, `base:${adapter}`, `to-base:${adapter}`].map((model) => ['/v1/completions', bodyOf(model)]),
      ...[{ lora_path: adapter }, { lora_path: [null, adapter] }].map((more) => ['/generate', { ...bodyOf('to-base'), ...more }]),
      ['/vertex_generate', { parameters: { lora_path: adapter } }],
      ['/api/chat', { model: 'base', Model: adapter }],
      ['/api/chat', `{"model":"${adapter}","model":null}`],
      ['/v1/audio/transcriptions', formOf('base', 2e6, adapter)],
      [`/v1/audio/transcriptions?model=${adapter}`, formOf('base', 10)],
    ]) {
      assert.deepEqual([(await node.ask(as('tuner'), path, body)).status, reached()], due, `${path} ${JSON.stringify(body)}`);
    }
  }
  const erased = await node.ask(as('tuner'), '/api/show', { model: 'base', Model: '', name: 'tuned-b' });
  assert.deepEqual([erased.status, reached()], [404, []]);
});

test("an engine's error does not tell a tenant of other adapters", async (t) => {
  const { answer } = shared;
  t.after(() => Object.assign(shared, { answer, seen: [] }));
  const error = { code: 400, message: `Got LoRA adapter that has never been loaded: basil\nAll loaded adapters: dict_keys(["a'", 'tuned-b']).` };
  for (const stream of [false, true]) {
    shared.answer = stream ? events([{ error }]) : (response) => sendJson(response, 400, { error });
    for (const [tenant, path] of ['tuner', 'all'].flatMap((tenant) => ['/v1/completions', '/generate'].map((path) => [tenant, path]))) {
      const body = JSON.stringify({ ...bodyOf('base:basil'), stream });
      const text = await (await fetch(node.url + path, { method: 'POST', headers: as(tenant), body })).text();
      const { message } = JSON.parse(/\{.*\}/.exec(text)[0]).error;
      assert.equal(message.trim(), tenant === 'all' ? error.message : error.message.split('\n')[0]);
    }
  }
});

test('lists and descriptions show only what the caller may use', async () => {
  const common = ['mixed', 'open', 'to-open'];
  for (const caller of [as('a'), as('prefix'), as('unlisted')]) assert.deepEqual(await modelsOf(caller), common);
  assert.equal((await node.ask({}, '/v1/models')).status, 401);
  for (const caller of [as('tuner'), { 'x-api-key': 'key-tuner' }, byHeader('tuner')]) {
    assert.deepEqual(await modelsOf(caller), ['base', 'to-base', 'tuned-a']);
  }
  assert.deepEqual(await modelsOf(as('barred')), []);
  assert.deepEqual(await modelsOf(as('paying')), [...await modelsOf(as(null)), 'cloud', 'to-cloud'].sort());
  for (const id of [...await modelsOf(as('paying')), 'any-thing']) {
    assert.equal((await node.ask(as('paying'), `/v1/models/${id}`)).status, 200, id);
    assert.equal((await node.ask(as('a'), `/v1/models/${id}`)).status, common.includes(id) ? 200 : 404, id);
  }
  const atAdminPort = await (await fetch(`${node.metrics}/v1/models`, { headers: as('barred') })).json();
  assert.deepEqual(atAdminPort.data, []);
  assert.equal((await node.ask(as('a'), '/get_model_info')).json.model_path, 'open');
  for (const path of ['/get_server_info', '/models', '/api/tags', '/api/tags?model=base', '/lora-adapters', '/server_info']) {
    assert.deepEqual([(await node.ask(as('tuner'), path)).status, reached()], [404, []], path);
  }
});

test('where an alias gives every name to one model, a tenant needs that model', async (t) => {
  const own = await startNodeWith(t, [open], { model_alias: ['*=open'], tenant_api_keys: keysOf('model', 'name', 'both'),
    tenant_models: ['model=open', 'name=gpt*', 'both=open,gpt*'] });
  const statusesFor = (model) => Promise.all(['model', 'name', 'both'].map(async (tenant) => (await own.chat(tenant, model)).status));
  assert.deepEqual([await statusesFor('gpt-x'), await statusesFor(undefined)], [[200, 404, 200], [200, 404, 200]]);
  reached();
});

test('a tenant that has lost a model can read its stored response, but not continue it', async (t) => {
  t.after(() => node.reload({}));
  await node.reload({ tenant_models: [...lists, 'a=secret'] });
  const { id } = (await node.ask(as('a'), '/v1/responses', bodyOf('secret'))).json;
  await node.reload({});
  assert.deepEqual([(await node.ask(as('a'), `/v1/responses/${id}`)).status, reached()], [200, ['secret']]);
  for (const [path, model] of [['', 'secret'], ['', 'mixed'], ['/compact', undefined]]) {
    const { status } = await node.ask(as('a'), `/v1/responses${path}`, { ...bodyOf(model), previous_response_id: id });
    assert.deepEqual([status >= 400, reached()], [true, []], `${model}`);
  }
});

test('a reload holds for requests that wait for a worker, for a permit, or for their retry', async (t) => {
  const held = [];
  const slow = Object.assign(await startRecorder(t, 'open'), { answer: (response) => held.push(response) });
  const own = await startNodeWith(t, [slow], { ...options, known_model: ['asleep'], worker_wait_secs: 600,
    max_concurrent_requests: 1, queue_timeout_secs: 600 });
  const parked = own.chat('paying', 'asleep');
  await until('a request waits for a worker', () => sumOf(own, PARKED));
  const retried = own.chat('paying', 'open');
  await until('a request is at the engine', () => held.length);
  const gated = own.chat('paying', 'cloud');
  await until('a request waits for a permit', () => sumOf(own, 'gv_admission_waiting'));
  await own.reload({ tenant_models: ['paying=open'] });
  assert.equal((await parked).status, 404);
  slow.answer = (response) => sendJson(response, 500, { error: { message: 'broken' } });
  slow.answer(held[0]);
  assert.deepEqual([(await retried).status, (await gated).status, reached()], [500, 404, []]);
});

test('a request in the queue of a full engine does not overflow to a provider that a reload has taken away', async (t) => {
  const engine = await startEngine(t, '--capacity-tokens', '4096', '--max-running', '1', '--prefill-tps', '0', '--decode-ms', '1000');
  const own = await startNodeWith(t, [engine], { ...options, tenant_models: ['a=*,cloud', 'all=*,cloud', 'paying=*,cloud'],
    model_fallback: ['mock-model=cloud'], model_fallback_wait_secs: 0.01, provider_daily_token_limit: ['paid=1'] });
  const refusals = () => sumOf(own, 'gv_provider_limit_refusals_total');
  // Sends requests until one has found the engine full, and has been kept from the provider by its limit.
  const enqueue = async (tenant) => {
    for (let count = 0; ; count++) {
      assert.ok(count < 120, 'no request has waited');
      const before = await refusals();
      const answer = own.chat(tenant, 'mock-model', { max_tokens: 1000, ignore_eos: true }).catch(() => ({}));
      if (await until('a refusal', async () => await refusals() > before, 0.5).catch(() => false)) return { answer };
    }
  };
  await enqueue('all');
  const [barred, allowed] = [await enqueue('a'), await enqueue('paying')];
  await own.reload({ tenant_models: ['a=', 'paying=*,cloud'], provider_daily_token_limit: [] });
  assert.deepEqual([(await barred.answer).status, (await allowed.answer).status], [404, 200]);
  assert.deepEqual(provider.seen.splice(0).filter(({ body }) => !body.includes('"paying ')), []);
});

test('10,000 tenants have lists of five models, which a reload replaces', async (t) => {
  const tenants = Array.from({ length: 10000 }, (_, number) => `team-${number}`);
  const listsOf = (round) => tenants.map((name, number) => `${name}=${name}-*,x,y,z,${(number + round) % 2 ? 'cloud' : 'open'}`);
  const own = await startNodeWith(t, [open], { ...options, tenant_api_keys: keysOf(...tenants), tenant_models: listsOf(0) });
  for (const round of [1, 2]) {
    const since = Date.now();
    await own.reload({ tenant_models: listsOf(round) });
    t.diagnostic(`reload ${Date.now() - since} ms`);
    for (const number of [0, 9, 10, 4711, 9998, 9999]) {
      for (const model of ['open', 'cloud']) await own.chat(tenants[number], model);
      assert.deepEqual(reached(), [(number + round) % 2 ? 'provider' : 'open']);
    }
  }
});
