// What a client may get while engines break their responses. Any error is right, as long as the client can tell.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { copyOf, isError, saidIn } from '../../e2e/turns.js';
import { isScripted } from './routes.js';

const parsed = (text) => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};

const isEventStream = (type) => Boolean(type?.startsWith('text/event-stream'));
const withoutKeepAlives = (text) => text.replaceAll(/^(:.*|event: ping\ndata: .*)\n\n/gm, '');

// It drops half an event at the end, and takes any other that is no JSON for an error, as clients do.
const eventsIn = (text) => [...text.matchAll(/^data: (.*)(\n\n)?/gm)]
  .flatMap(([, data, end]) => (data === '[DONE]' ? { type: 'done' } : parsed(data) ?? (end ? { type: 'error' } : [])));

// The routes whose events a node reads. llama.cpp's own completions share an API with OpenAI's, but not their events.
const isRead = ({ api, path }) => ['chat', 'completions', 'generate', 'messages', 'responses'].includes(api) && !/^\/completions?$/.test(path);

// The output in a stream, and how the stream ends. Each event of /generate repeats the text so far.
const outputOf = (api, events) => ({
  said: ['chat', 'messages', 'responses'].includes(api) ? Object.values(saidIn(events)).join('')
    : api === 'generate' ? events.findLast((event) => event.text)?.text ?? ''
      : events.map((event) => event.content ?? event.choices?.[0]?.text ?? event.choices?.[0]?.token_ids ?? '').join(''),
  isFinished: events.some((event) => ['done', 'message_stop', 'response.completed'].includes(event.type) || event.stop
    || event.delta?.stop_reason || event.choices?.[0]?.finish_reason || event.meta_info?.finish_reason),
});

// A node may restore the name that was asked for, complete the counts, and wrap SGLang's ranking.
const essenceOf = (value) => copyOf(value?.results ?? value,
  (name, member) => (['model', 'usage', 'meta_info'].includes(name) || member === null ? undefined : member));

const isRight = ({ route, model }, text, attempts) => {
  const rights = attempts.filter(({ right, role }) => right.status === 200 && role !== 'prefill').map(({ right }) => right);
  const json = parsed(text);
  if (rights.some(({ body }) => withoutKeepAlives(text) === withoutKeepAlives(body.toString()))) return true;
  if (json) return rights.some(({ body }) => isDeepStrictEqual(essenceOf(json), essenceOf(parsed(body))));
  // A stream may be made of several attempts, of which the first had the whole output.
  const streams = rights.filter(({ type }) => isEventStream(type)).map(({ body }) => outputOf(route.api, eventsIn(body.toString())));
  const { said, isFinished } = outputOf(route.api, eventsIn(text));
  if (route.api === 'other' || streams.length === 0 || !isFinished) return false;
  // A mock without a script does not continue with the same words.
  return said === streams[0].said || (!isScripted(model) && streams.length > 1);
};

// A node cannot judge a body that is whole by HTTP, unless it knows what such a body has to contain. Then the client has to
// get the same as it would from the engine.
const isBeyondNode = ({ route }, text, attempts) => attempts.some(({ framed, right, type }) =>
  framed && withoutKeepAlives(text) === withoutKeepAlives(framed.toString())
  && !(isRead(route) && isEventStream(type) && isEventStream(right.type)));

// Names how the request has ended, or throws.
export const judge = ({ request, result, attempts, hasLeft }) => {
  if (hasLeft) return 'left';
  if (result.tear) return 'torn';
  assert.equal(result.headers['x-request-id'], request.id, 'the response is that of another request');
  const text = Buffer.concat(result.pieces).toString();
  const type = result.headers['content-type'];
  if (request.route.api === 'own' || attempts.length === 0 || result.headers['x-smg-error-code']) {
    const isWhole = !type?.includes('json') || parsed(text) !== undefined;
    assert.ok(isWhole, `the node's own response is no JSON: ${text.slice(0, 200)}`);
    if (result.status >= 300 || !isEventStream(type)) return result.status < 300 ? 'whole' : 'error';
  }
  if (result.status >= 300) {
    assert.ok(parsed(text) || attempts.some(({ framed }) => framed?.toString() === text), `a part of an error looks whole: ${text}`);
    return 'error';
  }
  if (isEventStream(type) && eventsIn(text).some(isError) && !isBeyondNode(request, text, attempts)) return 'error event';
  if (isRight(request, text, attempts)) return 'whole';
  assert.ok(isBeyondNode(request, text, attempts), `a broken response looks whole: ${JSON.stringify(text.slice(-300))}`);
  return 'as the engine sent it';
};

// Only a node that shuts down, or a client that leaves, may end the connection behind a whole response.
export const checkNext = ({ request, result: { next }, hasLeft, run }) => {
  if (!next || hasLeft || (next.tear && !next.status && run.endedBy)) return;
  assert.deepEqual([next.tear, next.status, next.headers?.['x-request-id']], [undefined, 200, `next${request.id}`], 'the next response');
};

// What the client knows to be broken is not logged as a success.
export const checkLine = ({ lines, ending, result, request }) => {
  assert.ok(lines.length === 1 || (lines.length === 0 && !result.status), `it has ${lines.length} access lines`);
  if (request.route.api === 'own' || lines.length === 0) return;
  const isCut = Buffer.concat(result.pieces ?? []).includes('The response is incomplete: ');
  if (isCut && ending !== 'left') assert.equal(ending, 'torn', 'a stream that was cut has ended in good order');
  if (isCut || ending === 'error event') assert.notEqual(lines[0].outcome, 'ok');
  if (result.status && ending !== 'left') assert.equal(lines[0].status, result.status);
};
