// Requests to nodes and mock engines, sent with fetch().
import assert from 'node:assert/strict';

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

export const sendChat = (node, content, more) =>
  send(node, '/v1/chat/completions', { max_tokens: 2, messages: [{ role: 'user', content }], ...more });

// Sends a chat that is long enough to be cached, and reads the whole response.
export const chat = async (node, { model = 'mock-model', content = 'vine '.repeat(400), headers, ...more } = {}) => {
  const body = JSON.stringify({ model, max_tokens: 2, messages: [{ role: 'user', content }], ...more });
  const response = await fetch(`${node.url}/v1/chat/completions`, { method: 'POST', headers, body });
  return { status: response.status, text: await response.text() };
};

// Collects the body of `response` in `text`. `ended` is false if its connection was torn.
export const follow = (response) => {
  const followed = { text: '' };
  followed.ended = (async () => {
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) followed.text += text;
  })().then(() => true, () => false);
  return followed;
};

// The body of a stream that has failed, whose transfer must have been aborted.
export const textOfFailed = async (response) => {
  const followed = follow(response);
  assert.equal(await followed.ended, false, `it has ended in good order: ${followed.text}`);
  return followed.text;
};

export const addWorker = async (node, { url }) => {
  const response = await fetch(`${node.url}/workers`, { method: 'POST', body: JSON.stringify({ url }) });
  assert.ok(response.ok, await response.text());
};

export const fail = (engine, count) =>
  fetch(`${engine.url}/_mock/fault`, { method: 'POST', body: JSON.stringify({ kind: 'error', status: 500, count }) });
