// What the manual promises of a request holds at every path that takes a POST, and for every kind of body.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import { describe, test } from 'node:test';
import { deflateSync, gzipSync } from 'node:zlib';
import { startEngine, startNodeFor } from './cluster.js';
import { addWorker } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { until } from './until.js';
import { PARKED, awaitKnownModel, awaitWorkers, sumOf } from './views.js';

// The page is generated from the route table. Paths with an id belong to one engine, and have tests of their own.
const page = readFileSync(new URL('../../docs/reference/paths.md', import.meta.url), 'utf8');
const ROUTES = [...page.matchAll(/^\| `(\/[^`{*]*)` \| (\w+) \| [^|]*POST/gm)].map(([, path, api]) => ({ path, api }));
const PROMPTS = {
  chat: { messages: [{ role: 'user', content: 'vine' }] },
  messages: { messages: [{ role: 'user', content: 'vine' }] },
  completions: { prompt: 'vine' },
  generate: { text: 'vine' },
  rerank: { query: 'vine', documents: ['grape'] },
  tokens: { token_ids: [1, 2] },
  infill: { input_prefix: 'vine' },
};

const json = (model, api, more) => Buffer.from(JSON.stringify({ model, ...PROMPTS[api] ?? { input: 'vine' }, ...more }));
const JSON_TYPE = { 'content-type': 'application/json' };
const FORM_TYPE = { 'content-type': 'multipart/form-data; boundary=cut' };
const field = (name, value) => `--cut\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`;
const form = (model, bytes, isModelLast) => {
  const fields = [model ? field('model', model) : '', field('file', 'x'.repeat(bytes))];
  return Buffer.from(`${(isModelLast ? fields.reverse() : fields).join('')}--cut--\r\n`);
};

// Each makes the headers and the body of a request.
const JSON_BODIES = {
  JSON: (model, api) => [JSON_TYPE, json(model, api)],
  gzip: (model, api) => [{ ...JSON_TYPE, 'content-encoding': 'gzip' }, gzipSync(json(model, api))],
};
const RARE_JSON_BODIES = { // at one path of each API
  'large JSON': (model, api) => [JSON_TYPE, json(model, api, { user: 'x'.repeat(600000) })],
  'JSON without a prompt': (model) => [JSON_TYPE, Buffer.from(JSON.stringify({ model, voice: 'low' }))],
  'JSON in chunks': (model, api) => [{ ...JSON_TYPE, 'transfer-encoding': 'chunked' }, json(model, api)],
  'JSON in UTF-16': (model, api) => [JSON_TYPE, Buffer.from(`\ufeff${json(model, api)}`, 'utf16le')],
  deflate: (model, api) => [{ ...JSON_TYPE, 'content-encoding': 'deflate' }, deflateSync(json(model, api))],
};
const FORMS = {
  form: (model) => [FORM_TYPE, form(model, 10)],
};
const UPLOADS = {
  'form in gzip': (model) => [{ ...FORM_TYPE, 'content-encoding': 'gzip' }, gzipSync(form(model, 900000))],
  upload: (model) => [FORM_TYPE, form(model, 900000)],
  'upload in chunks': (model) => [{ ...FORM_TYPE, 'transfer-encoding': 'chunked' }, form(model, 900000)],
  'upload with the model last': (model) => [FORM_TYPE, form(model, 900000, true)],
};
const LONG_UPLOADS = { 'upload beyond what is kept': (model) => [FORM_TYPE, form(model, 8e6)] };

const casesOf = (routes, bodies) =>
  routes.flatMap((route) => Object.entries(bodies).map(([kind, make]) => ({ ...route, kind, make })));
const AUDIO = ROUTES.filter(({ path }) => path === '/v1/audio/transcriptions');
const CASES = [
  ...casesOf(ROUTES, JSON_BODIES),
  ...casesOf(ROUTES.filter(({ api }) => api === 'other'), FORMS),
  ...casesOf([...ROUTES.filter(({ api }, i) => api !== ROUTES[i - 1]?.api), ...AUDIO], RARE_JSON_BODIES),
  ...casesOf(AUDIO, UPLOADS),
];
const ALL_CASES = [...CASES, ...casesOf(AUDIO, LONG_UPLOADS)];

// An engine that says in a header who it is and which model it was asked for, since the body of some answers is written anew.
const startEcho = (t, name) => startOwnEngine(t, name, ({ body, url }, response) => {
  const text = body.toString();
  const isWhole = text.endsWith('}') || text.endsWith('--cut--\r\n');
  const model = /(?:"model":"|name="model"\r\n\r\n)([^"\r]*)/.exec(text)?.[1];
  response.setHeader('x-echo', isWhole ? `${name} got ${model}` : 'a part');
  sendJson(response, 200, /rerank/.test(url) ? [{ index: 0, score: 1 }] : { model });
});

const send = (node, { path, api, make }, model, more) => new Promise((resolve) => {
  const [headers, body] = make(model, api);
  const request = httpRequest(`${node.url}${path}`, { method: 'POST', agent: false, headers: { ...headers, ...more } });
  request.on('response', async (response) => {
    const text = Buffer.concat(await response.toArray()).toString();
    const { 'x-echo': echo, 'x-smg-error-code': code } = response.headers;
    resolve({ outcome: echo ?? `${response.statusCode} ${code}`, text });
  });
  request.on('error', (error) => resolve({ outcome: error.code })).end(body);
});

// Sends all cases at once. `expect` demands one outcome of all.
const begin = (node, cases, model, headers) => {
  let ended = 0;
  const answers = cases.map((one) => send(node, one, model, headers).finally(() => { ended += 1; }));
  return {
    allWait: () => until('all wait', async () => ended + await sumOf(node, PARKED) >= cases.length),
    expect: async (wanted, read = ({ outcome }) => outcome) => {
      const wrong = (await Promise.all(answers)).map((answer, i) => [read(answer), cases[i]])
        .filter(([found]) => found !== wanted).map(([found, { path, kind }]) => `${path}, ${kind}: ${found}`);
      assert.equal(wrong.length, 0, `${wrong.length} of ${cases.length} are not "${wanted}": ${wrong.slice(0, 12).join('; ')}`);
    },
  };
};

const startWaitingNode = async (t, engines, ...flags) => {
  const node = await startNodeFor(t, engines, '--known-model', 'm', '--worker-wait-secs', '600', ...flags);
  await awaitKnownModel(node, 'm');
  return node;
};

test('the table has the paths of all APIs', () => {
  assert.ok(ROUTES.length > 50 && AUDIO.length === 1 && new Set(ROUTES.map(({ api }) => api)).size > 10);
});

describe('at every path and with every body, a request', () => {
  test('goes to its model, by its own name, an alias, a pattern, a split or a fallback', async (t) => {
    const node = await startNodeFor(t, [await startEcho(t, 'm'), await startEcho(t, 'other')],
      '--model-alias', 'alias=m', 'pattern-*=m', '--model-split', 'split=m:1', 'split=other:0', '--model-fallback', 'gone=m');
    for (const name of ['m', 'alias', 'pattern-1', 'split', 'gone']) await begin(node, ALL_CASES, name).expect('m got m');
    await begin(node, CASES, 'invented').expect('404 model_not_found');
  });

  test('gets the name that it has asked for, with --answer-model asked', async (t) => {
    const node = await startNodeFor(t, [await startEcho(t, 'm')], '--model-alias', 'alias=m', '--answer-model', 'asked');
    await begin(node, ALL_CASES, 'alias').expect('alias', ({ text }) => JSON.parse(text).model);
  });

  test('goes to the fallback when the workers of its model fail it', async (t) => {
    const failing = await startOwnEngine(t, 'failing', (request, response) => sendJson(response, 503, {}));
    const node = await startNodeFor(t, [failing, await startEcho(t, 'm')], '--model-fallback', 'failing=m',
      '--disable-circuit-breaker', '--retry-budget-ratio', '1', '--retry-initial-backoff-ms', '1');
    await begin(node, CASES, 'failing').expect('m got m');
  });

  for (const [how, name, hasOther, flags = []] of [
    ['by its name', 'm', false],
    ['beside another model', 'm', true],
    ['by an alias, without admission', 'alias', true, ['--model-alias', 'alias=m', '--admission', 'off']],
    ['without a name, if only one model is known', undefined, false],
  ]) {
    test(`waits for a model that starts from zero, ${how}`, async (t) => {
      const node = await startWaitingNode(t, hasOther ? [await startEcho(t, 'other')] : [], ...flags);
      const requests = begin(node, ALL_CASES, name);
      await requests.allWait();
      await until('an engine is asked for', async () => await sumOf(node, 'gv_model_engines_needed{pool="regular",model="m"}') >= 1);
      await addWorker(node, await startEcho(t, 'm'));
      await requests.expect(`m got ${name && 'm'}`);
    });
  }

  test('waits for an engine that is paused', async (t) => {
    const paused = await startEngine(t, '--kind', 'vllm', '--dev-mode', '--model', 'm');
    const node = await startNodeFor(t, [paused], '--health-check-interval-secs', '0.1');
    await fetch(`${paused.url}/pause`, { method: 'POST' });
    await awaitWorkers(node, 0);
    const requests = begin(node, ALL_CASES, 'm');
    await requests.allWait();
    await addWorker(node, await startEcho(t, 'm'));
    await requests.expect('m got m');
  });

  test('waits no longer than its time limit', async (t) => {
    const node = await startWaitingNode(t, []);
    await begin(node, CASES, 'm', { 'x-llm-d-inference-ttl': '50ms' }).expect('429 max_wait_exceeded');
  });
});

test('a question without a body has no engine started', async (t) => {
  const node = await startWaitingNode(t, []);
  for (const path of ['/version', '/props?model=m']) assert.equal((await fetch(`${node.url}${path}`)).status, 503, path);
  assert.equal(await sumOf(node, PARKED), 0);
});
