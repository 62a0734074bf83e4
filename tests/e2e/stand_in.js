// An engine for the paths that mockworker lacks. A test says how it answers each request.
import { answerProbe, listen } from './servers.js';

const send = (response, type, text) => response.writeHead(200, { 'content-type': type }).end(text);
export const json = (value) => (response) => send(response, 'application/json', JSON.stringify(value));
export const plain = (text) => (response) => send(response, 'text/plain', text);
export const lines = (values) => (response) =>
  send(response, 'application/x-ndjson', values.map((value) => `${JSON.stringify(value)}\n`).join(''));
export const events = (values) => (response) =>
  send(response, 'text/event-stream', `${values.map((value) => `data: ${JSON.stringify(value)}\n\n`).join('')}data: [DONE]\n\n`);

// Set `answer` to a function of the response and the request, which has its body in `text`. Until then,
// every answer is an empty object.
export const startStandIn = async (t, model = {}) => {
  const engine = { answer: json({}) };
  engine.url = await listen(t, async (request, response) => {
    request.text = Buffer.concat(await request.toArray()).toString();
    const isProbe = request.method === 'GET' && !/\d/.test(request.url.replace('/v1', ''));
    if (!isProbe) engine.answer(response, request);
    else answerProbe(request, response, { id: 'mock-model', ...model });
  });
  return engine;
};
