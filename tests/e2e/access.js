// Engines and providers that record what reaches them, and nodes whose options a test changes by reloads.
import assert from 'node:assert/strict';
import { startNodeFor } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { listen, sendJson } from './servers.js';
import { OPERATOR_KEY, bearer } from './views.js';

const MARK = 'marked'; // in the id of each request of a test, which tells it from a node's own
let count = 0;

// It lists `models`. Every request of a test goes into `seen`, and is answered by `answer`.
export const startRecorder = async (t, ...models) => {
  const usage = { prompt_tokens: 1000, completion_tokens: 10, input_tokens: 1000, output_tokens: 10 };
  const recorder = { seen: [], answer: (response) => sendJson(response, 200, { id: `resp_${++count}`, usage }) };
  recorder.url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray().catch(() => [])).toString('latin1');
    if (request.method === 'POST' || request.headers['x-request-id']?.includes(MARK)) {
      recorder.seen.push({ path: request.url, body });
      recorder.answer(response);
    } else if (request.url === '/v1/models') {
      sendJson(response, 200, { object: 'list', data: models.map((id) => ({ id })) });
    } else {
      response.writeHead(request.url === '/health' ? 200 : 404).end();
    }
  });
  return recorder;
};

// The options that make `recorder` the provider of the model `cloud`.
export const providerOptions = ({ url }) =>
  ({ provider: [`paid=${url}/v1`], provider_api: ['paid=openai', 'paid=anthropic'], provider_model: ['cloud=paid:remote'] });

export const keysOf = (...tenants) => tenants.map((tenant) => `${tenant}:key-${tenant}`);
export const as = (tenant) => bearer(tenant ? `key-${tenant}` : OPERATOR_KEY);

export const startNodeWith = async (t, engines, options) => {
  const file = `${folder}/access-${++count}.yaml`;
  const configure = (change) => replaceFile(file, Object.entries({ api_key: [OPERATOR_KEY, 'sesame'], admin_access: 'clients', ...options, ...change })
    .map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`).join(''));
  configure({});
  const node = await startNodeFor(t, engines, '--config', file);
  // A `body` that is no plain object is sent as it is. Without one, the method is GET.
  node.ask = async (headers, path, body) => {
    const response = await fetch(node.url + path, {
      method: body === undefined ? 'GET' : 'POST',
      headers: { ...headers, 'x-request-id': `${MARK}${++count}` },
      body: body?.constructor === Object ? JSON.stringify(body) : body,
    });
    return { status: response.status, headers: response.headers, json: await response.json() };
  };
  node.chat = (tenant, model, more) => node.ask(as(tenant), '/v1/chat/completions',
    { model, messages: [{ role: 'user', content: `${tenant} ${++count} `.padEnd(4000, 'vine') }], max_tokens: 10, ...more });
  node.reload = async (change) => {
    configure(change);
    const { status, json } = await node.ask(as(null), '/grapevine/v1/reload', '');
    assert.equal(status, 200, JSON.stringify(json));
  };
  return node;
};
