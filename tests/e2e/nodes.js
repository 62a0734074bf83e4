// Nodes in front of engines that a test writes itself, with a model and a context of their own, and requests for them.
import assert from 'node:assert/strict';
import { bearer } from './cluster.js';
import { startRouter, until } from './programs.js';
import { answerProbe, listen } from './servers.js';

// `answer` gets each POST with its whole `body`. `context` is the context length that it lists; 0: none.
export const startOwnEngine = async (t, model, answer, context = 0) => {
  const url = await listen(t, async (request, response) => {
    if (request.method === 'POST') {
      const pieces = await request.toArray().catch(() => null);
      if (pieces) answer(Object.assign(request, { body: Buffer.concat(pieces) }), response);
    } else {
      answerProbe(request, response, { id: model, max_model_len: context || undefined });
    }
  });
  return { url };
};

export const sendJson = (response, status, value) => {
  const body = JSON.stringify(value);
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }).end(body);
};

// A node that has keys of tenants must be given this one, too.
export const OPERATOR_KEY = 'operator';

export const awaitWorkers = (node, count) => until(`${count} workers have told their models`, async () => {
  const { workers } = await (await fetch(`${node.url}/workers`, { headers: bearer(OPERATOR_KEY) })).json();
  return workers.filter((worker) => worker.is_healthy && worker.model_id !== 'unknown').length === count;
});

export const addWorker = async (node, { url }) => {
  const response = await fetch(`${node.url}/workers`, { method: 'POST', body: JSON.stringify({ url }) });
  assert.ok(response.ok, await response.text());
};

// A node that knows the models of `engines`, and ends with the test `t`.
export const startNodeFor = async (t, engines, ...flags) => {
  const urls = engines.flatMap((engine) => engine.urls ?? engine.url);
  const node = await startRouter(...flags, ...(urls.length > 0 ? ['--worker-urls', ...urls] : []));
  t.after(() => node.child.kill('SIGKILL'));
  await awaitWorkers(node, urls.length);
  return node;
};

// The sum of the series whose line begins with `start`.
export const sumOf = async (node, start) => (await (await fetch(`${node.metrics}/metrics`)).text()).split('\n')
  .filter((line) => line.startsWith(start)).reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);

export const awaitKnownModel = (node, model) => until(`${model} is known`, async () =>
  (await (await fetch(`${node.metrics}/metrics`)).text()).includes(`gv_model_engines_needed{pool="regular",model="${model}"}`));

export const PARKED = 'gv_queue_holds_total{class="default",reason="worker"}';

// A short request for each API that streams.
const messages = [{ role: 'user', content: 'Tell me about a vine.' }];
export const REQUESTS = {
  '/v1/chat/completions': { messages, max_tokens: 3 },
  '/v1/completions': { prompt: messages[0].content, max_tokens: 3 },
  '/v1/messages': { messages, max_tokens: 3 },
  '/v1/responses': { input: messages[0].content, max_output_tokens: 3 },
};
export const STREAM_PATHS = Object.keys(REQUESTS);

export const send = (target, path, members = {}, { headers, signal } = {}) => fetch(`${target.url}${path}`, {
  method: 'POST',
  signal,
  headers: { 'content-type': 'application/json', ...headers },
  body: JSON.stringify({ model: 'mock-model', ...REQUESTS[path], ...members }),
});

// Collects the body of `response` in `text`. `ended` is false if its connection was torn.
export const follow = (response) => {
  const followed = { text: '' };
  followed.ended = (async () => {
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) followed.text += text;
  })().then(() => true, () => false);
  return followed;
};
