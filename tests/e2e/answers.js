// Requests in every API that generates text, and the check that a mock engine's answer has arrived whole. They are sent
// with node:http, which neither retries nor, as fetch() does after five minutes, gives up.
import assert from 'node:assert/strict';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { isError } from './turns.js';

const messagesOf = (content) => [{ role: 'user', content }];
const APIS = {
  '/v1/chat/completions': { last: /\[DONE\]/, members: (prompt, max_tokens) => ({ messages: messagesOf(prompt), max_tokens }) },
  '/v1/completions': { last: /\[DONE\]/, members: (prompt, max_tokens) => ({ prompt, max_tokens }) },
  '/v1/messages': { last: /message_stop/, members: (prompt, max_tokens) => ({ messages: messagesOf(prompt), max_tokens }) },
  '/v1/responses': { last: /response\.(completed|incomplete)/, members: (input, max_output_tokens) => ({ input, max_output_tokens, store: false }) },
};

// Each API, streamed and not.
export const KINDS = Object.keys(APIS).flatMap((path) => [true, false].map((stream) => ({ path, stream })));

const DEFAULTS = { path: '/v1/chat/completions', stream: false, model: 'mock-model', prompt: 'Hello', tokens: 3 };

// `asked` has members of DEFAULTS. Its other members are options of a request, such as `headers`, `agent` and `signal`.
export const bodyOf = (asked) => {
  const { path, stream, model, prompt, tokens } = { ...DEFAULTS, ...asked };
  return JSON.stringify({ model, stream, ignore_eos: true, ...APIS[path].members(prompt, tokens) });
};

// The response, as soon as it has a head. `write` sends the body.
export const begin = (url, asked, write = (sent) => sent.end(bodyOf(asked))) => new Promise((resolve, reject) => {
  const headers = { 'content-type': 'application/json', ...asked.headers };
  write(request(url, { method: 'POST', ...DEFAULTS, ...asked, headers }, resolve).on('error', reject));
});

export const answerTo = async (url, asked, write) => {
  const response = await begin(url, asked, write);
  return { asked, status: response.statusCode, headers: response.headers, text: await text(response) };
};

// The mock engine sends one token in an event.
const hasToken = ({ type, choices }) =>
  ['content_block_delta', 'response.output_text.delta'].includes(type) || choices?.[0]?.text || choices?.[0]?.delta?.content;

export const assertWhole = (answer) => {
  const { path, stream, tokens } = { ...DEFAULTS, ...answer.asked };
  const what = `${path}: ${answer.status} ${answer.text.slice(-300)}`;
  assert.equal(answer.status, 200, what);
  if (stream) {
    const events = [...answer.text.matchAll(/^data: (\{.*)$/gm)].map(([, data]) => JSON.parse(data));
    assert.ok(!events.some(isError) && APIS[path].last.test(answer.text), what);
    assert.equal(events.filter(hasToken).length, tokens, what);
  } else {
    const { usage } = JSON.parse(answer.text);
    assert.equal(usage.completion_tokens ?? usage.output_tokens, tokens, what);
  }
};

// `count` clients call `send` with the numbers from 0 on, until `end()`. What it throws is collected in `errors`.
export const startClients = (count, send) => {
  const clients = { sent: 0, errors: [] };
  let isOver = false;
  const running = Array.from({ length: count }, async () => {
    while (!isOver && clients.errors.length < 100) await send(clients.sent++).catch((error) => clients.errors.push(error.message));
  });
  clients.end = () => {
    isOver = true;
    return Promise.all(running);
  };
  return clients;
};
