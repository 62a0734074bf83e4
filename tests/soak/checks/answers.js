// Each request gets one exact answer or one documented error.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { copyOf, essenceOf, isError } from '../../e2e/turns.js';
import { send } from '../clients.js';
import { CALLERS, NAMES, mayUse } from '../features.js';
import { APIS } from '../requests.js';

const manual = (page) => readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8');
const rowsOf = (page, pattern) => [...manual(page).matchAll(pattern)].map(([, ...cells]) => cells);
const STATUS_OF_CODE = Object.fromEntries(rowsOf('reference/errors.md', /^\| (\d+) \| `(\w+)`/gm).map(([status, code]) => [code, Number(status)]));
const CUT_REASONS = rowsOf('features/failover.md', /^\| (`.*`) \|/gm).flatMap(([names]) => names.match(/\w+/g));

// Of the documented errors, those for which the soak gives cause, and which requests may get them.
const always = () => true;
const mayNeedProvider = ({ caller, name }) => mayUse(caller, 'cloud') && NAMES[name].models.includes('cloud');
const CAUSES = {
  // A rule can lead `moving` to a model that only `acme` is sure to have, and a reload takes `cloud` from `thrifty`.
  model_not_found: ({ caller, name }) => (name === 'moving' && caller !== 'acme') || (name === 'cloud' && caller === 'thrifty'),
  provider_throttled: mayNeedProvider,
  provider_limit_reached: mayNeedProvider,
  tenant_rate_limited: (request) => CALLERS[request.caller].isLimited,
  max_wait_exceeded: (request) => request.mayWaitBriefly,
  admission_queue_full: always,
  admission_queue_timeout: always,
  no_available_workers: always,
  server_selection_failed: always,
  prefill_failed: always,
  upstream_connect_failed: always,
  upstream_closed: always,
  upstream_timeout: always,
  starting: always,
};

// The whole events of a stream, without comments and pings.
const eventsIn = (text, isWhole) => {
  const blocks = text.split('\n\n').map((block) => (block.startsWith(':') ? block.replace(/^(:.*\n?)+/, '') : block));
  const rest = blocks.pop();
  assert.ok(!isWhole || rest === '', `the stream ends within an event: ${rest}`);
  return blocks.filter(Boolean).map((block) => {
    const [, name, data] = /^(?:event: (.*)\n)?data: (.*)$/.exec(block) ?? assert.fail(`this is no event: ${block}`);
    const event = data === '[DONE]' ? { type: 'done' } : JSON.parse(data);
    if (name) assert.equal(event.type, name);
    return event;
  }).filter((event) => event.type !== 'ping');
};

// Nothing follows the event that ends a stream, not even a keep-alive. Some engines add one [DONE] in every API.
const checkEnd = (text) => {
  const [end] = /^(data: \[DONE\]|event: (message_stop|response\.(completed|incomplete|failed))\ndata: .*)\n\n[^]*/m.exec(text) ?? [''];
  const [last, ...behind] = end.split(/(?<=\n\n)/);
  const allowed = last.startsWith('event: ') ? 'data: [DONE]\n\n' : '';
  assert.ok(allowed.startsWith(behind.join('')), `this follows the end of the stream: ${behind.join('')}`);
};

// The prompt's and the answer's tokens, as the last events that tell them do.
const usageIn = (events) => {
  const usage = Object.assign({}, ...events.map((event) => (event.message ?? event.response ?? event).usage ?? event.meta_info));
  const cached = (usage.cache_read_input_tokens ?? 0) + (usage.cache_creation_input_tokens ?? 0);
  return {
    prompt: usage.prompt_tokens ?? usage.input_tokens + cached,
    output: usage.completion_tokens ?? usage.output_tokens ?? 0,
  };
};

const modelIn = (events) => events.map((event) => (event.message ?? event.response ?? event).model).find(Boolean);

// What `model` answers to the request when nothing is between it and the client.
const referenceOf = async ({ cluster, connections }, request, model) => {
  const ask = async (body) => {
    const bytes = Buffer.from(JSON.stringify({ ...body, model }));
    const headers = { 'content-type': 'application/json' };
    const direct = { path: request.path, headers, bytes, protocol: 'http1', manner: 'patient' };
    const { status, text, failure } = await send(connections, cluster.references[model].url, direct);
    assert.deepEqual([status, failure], [200, undefined], `the reference engine said: ${text}`);
    return body.stream ? eventsIn(text, true) : [JSON.parse(text)];
  };
  const events = await ask(request.body);
  const usage = usageIn(events);
  return { events, usage: usage.prompt ? usage : usageIn(await ask({ ...request.body, stream: false })) };
};

const checkCode = (request, code) => {
  assert.ok(code in STATUS_OF_CODE, `the code ${code} is not documented`);
  assert.ok(code === request.dueCode || CAUSES[code]?.(request), `nothing gave cause for ${code}`);
};

// An error without the node's header is that of an engine, and engines of the soak fail only with 500 and 503.
const judgeRefusal = (request, { status, headers, text }) => {
  const { error } = JSON.parse(text);
  const code = headers['x-smg-error-code'];
  if (!code && status === 429 && mayNeedProvider(request)) return "provider's 429";
  if (!code) {
    assert.ok([500, 503].includes(status), `no engine had cause for ${status}`);
    return `engine's ${status}`;
  }
  checkCode(request, code);
  assert.deepEqual([status, error.code], [STATUS_OF_CODE[code], code]);
  assert.ok(error.message);
  return code;
};

// The events from the first error on. They end the stream, and have a documented reason or code, or the engine's own.
const judgeErrorEvents = (request, events) => {
  // An engine's refusal is passed on unchanged. That of SGLang has counts of zero, if the client asked for counts.
  const isZeroCount = ({ choices, usage }) => request.body.stream_options?.include_usage && choices?.length === 0 && usage?.total_tokens === 0;
  const types = events.map((event) => event.type ?? (isZeroCount(event) ? 'zero' : 'error')).join(' ');
  assert.match(types, /^(error|error (zero )?done|(error )?response\.failed)$/, 'the stream goes on behind its error');
  const text = JSON.stringify(events[0]);
  const [, reason] = /\(reason: (\w+)\)/.exec(text) ?? [];
  if (reason) {
    assert.ok(CUT_REASONS.includes(reason), `the reason ${reason} is not documented`);
    return `cut: ${reason}`;
  }
  const { code } = events[0].error ?? events[0].response?.error ?? events[0];
  if (code in STATUS_OF_CODE) checkCode(request, code);
  return `error event ${code}`;
};

// The members in which an answer that has moved to another engine may differ. The node may not know where the prompt
// ends and the answer begins, though their sum is right. And an engine that only ends an answer loses its fingerprint.
const MOVABLE = /^((prompt|completion|input|output|reasoning|total)_tokens|system_fingerprint)$/;

// Each event of /generate repeats the answer so far, and a continuation may send two tokens in one. So an event counts
// only if the next one does not begin with it.
const withoutRepeated = (events) => events.filter((event, at) => {
  const next = events[at + 1];
  return !(event.meta_info?.finish_reason === null && next?.meta_info && next.text.startsWith(event.text)
    && isDeepStrictEqual(next.output_ids.slice(0, event.output_ids.length), event.output_ids));
});

// Tells whether the answer differs in those, which is right only if the access log shows a break.
const checkWhole = (events, reference) => {
  if (isDeepStrictEqual(essenceOf(events), essenceOf(reference.events))) return false;
  const essence = (all) => essenceOf(copyOf(withoutRepeated(all), (name, value) => (MOVABLE.test(name) ? undefined : value)));
  assert.deepEqual(essence(events), essence(reference.events));
  const [told, due] = [events, reference.events].map(usageIn).map(({ prompt, output }) => prompt + output);
  const total = events.findLast((event) => (event.response ?? event).usage?.total_tokens);
  if (total) assert.equal((total.response ?? total).usage.total_tokens, told, 'total_tokens is not the sum of its parts');
  assert.equal(told, due, `the answer tells ${told} tokens in all, and the reference ${due}`); // both are NaN without counts
  return true;
};

const checkBeginning = (request, events, reference) => {
  const [said, all] = [events, reference].map(APIS[request.api].saidIn);
  for (const part of Object.keys(said)) assert.equal(said[part], all[part].slice(0, said[part].length), `the ${part}`);
};

// How many events have a piece of the answer. Each has at least one token.
const countPieces = (request, events) =>
  events.filter((event) => Object.values(APIS[request.api].saidIn([event])).some(Boolean)).length;

// Only the client itself, the end of the node, and the abort behind an error event may break a connection. A node that
// stops in order finishes what it has begun to answer.
const judgeFailure = (result, run) => {
  if (result.hasLeft) return 'left';
  if (result.status === 200 && eventsIn(result.text, false).some(isError)) return 'aborted';
  assert.ok(run.endedBy === 'SIGKILL' || (run.endedBy && !result.status), `the connection broke: ${result.failure}`);
  return 'node gone';
};

// Throws if the client got something wrong. Otherwise it tells what the other checks need:
//   ending       'exact', or a name for what came instead
//   model        the model that the answer names
//   usage        the reference's count of the prompt, and of the whole answer
//   toldUsage    the counts that the client was told; the prompt is NaN if it was told none
//   pieceCount   how many pieces of a streamed answer the client has
//   showsBreak   it differs from the reference as only an answer may whose engine broke off
export const judgeAnswer = async (soak, request, result, run) => {
  assert.ok(!result.isStuck, 'the answer never ended');
  const failure = result.failure && judgeFailure(result, run);
  if (result.status !== 200 || (failure && !request.body.stream)) {
    return { ending: failure ?? judgeRefusal(request, result), pieceCount: 0 };
  }
  if (request.body.stream) checkEnd(result.text);
  const all = request.body.stream ? eventsIn(result.text, !failure) : [JSON.parse(result.text)];
  const errorAt = all.findIndex(isError);
  const events = errorAt < 0 ? all : all.slice(0, errorAt);
  const ending = errorAt < 0 ? failure ?? 'exact' : judgeErrorEvents(request, all.slice(errorAt));
  assert.ok(failure || errorAt < 0 || (events.length === 0 && !ending.startsWith('cut')), 'a stream that failed has ended in good order');
  if (events.length === 0 && ending !== 'exact') return { ending, pieceCount: 0 };

  assert.ok(!request.dueCode, `it was answered, though ${request.dueCode} was due`);
  const { models } = NAMES[request.name];
  const model = modelIn(events) ?? models[0];
  assert.ok(models.includes(model) && mayUse(request.caller, model), `${request.name} of ${request.caller} was answered by ${model}`);
  const reference = await referenceOf(soak, request, model);
  if (ending !== 'exact') checkBeginning(request, events, reference.events);
  const showsBreak = ending === 'exact' && checkWhole(events, reference);
  const pieceCount = request.body.stream ? countPieces(request, events) : 0;
  return { ending, model, usage: reference.usage, toldUsage: usageIn(events), pieceCount, showsBreak };
};

// The counts of a request whose client has seen nothing of the answer that `model` was writing.
export const usageOf = async (soak, request, model) => (await referenceOf(soak, request, model)).usage;
