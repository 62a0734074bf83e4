// What clients ask.
import { deflateSync, gzipSync, zstdCompressSync } from 'node:zlib';
import { PATHS, question, saidIn } from '../e2e/turns.js';
import { MANNERS, PROTOCOLS } from './clients.js';
import { CALLERS, NAMES, PRIVATE_WORD, TURN_COUNT, mayUse } from './features.js';
import { randomOf, wordsOf } from './random.js';

const CONVERSATION_COUNT = 200; // few enough that they return, and find their histories cached
const LARGE_BODY_BYTES = 600_000; // a node reads such a body on another thread

const historyOf = (seed, conversation, turn) => {
  const random = randomOf(seed, 'conversation', conversation);
  return Array.from({ length: 2 * turn + 1 }, (_, number) => ({
    role: number % 2 === 0 ? 'user' : 'assistant',
    content: wordsOf(random, number === 0 ? random.between(100, 600) : random.between(5, 40)),
  }));
};

const turnOf = (api) => (random, seed) => {
  const history = historyOf(seed, random.between(1, CONVERSATION_COUNT), random.between(0, TURN_COUNT - 1));
  const limit = random.chance(0.1) ? random.between(2, 40) : 200;
  const own = {
    chat: { messages: history, max_tokens: limit },
    messages: { messages: history, max_tokens: limit },
    responses: { input: history, max_output_tokens: limit },
  };
  const body = question(api, { ...own[api], stream: random.chance(0.75), ...(random.chance(0.3) && { temperature: 0 }) });
  if (!body.stream || random.chance(0.5)) delete body.stream_options;
  return body;
};

// The engines count on from the number at its end.
const promptOf = (random) => `${wordsOf(random, random.between(100, 400))} ${random.between(100, 999)}`;

// `bodyOf` draws a body. `saidIn` joins the pieces of a stream by their kind. `isFor` says which kinds of engine have
// the path, and whether pairs do.
export const APIS = {
  chat: { weight: 6, path: PATHS.chat, bodyOf: turnOf('chat'), saidIn },
  messages: { weight: 5, path: PATHS.messages, bodyOf: turnOf('messages'), saidIn },
  responses: { weight: 5, path: PATHS.responses, bodyOf: turnOf('responses'), saidIn },
  completions: {
    weight: 2,
    path: '/v1/completions',
    bodyOf: (random) => ({ prompt: promptOf(random), max_tokens: random.between(2, 60), stream: random.chance(0.7) }),
    saidIn: (events) => ({ text: events.map((event) => event.choices?.[0]?.text ?? '').join('') }),
  },
  batches: {
    weight: 1,
    path: '/v1/completions',
    names: ['large', 'small', 'alias'],
    bodyOf: (random) => ({
      ...random.oneOf([{ prompt: promptOf(random), n: 8 }, { prompt: Array.from({ length: 4 }, () => promptOf(random)) }]),
      max_tokens: random.between(2, 20),
    }),
  },
  // Each event repeats the text so far, so a long stream fills the buffers of a slow client.
  generate: {
    weight: 1,
    path: '/generate',
    names: ['native'],
    bodyOf: (random) => ({
      text: promptOf(random),
      sampling_params: { max_new_tokens: random.chance(0.05) ? 400 : random.between(2, 60) },
      stream: random.chance(0.7),
    }),
    saidIn: (events) => ({ text: events.findLast((event) => event.text)?.text ?? '' }),
  },
  embeddings: {
    weight: 1,
    path: '/v1/embeddings',
    names: ['large', 'small', 'mixed', 'alias', 'hybrid'],
    bodyOf: (random) => ({ input: Array.from({ length: random.between(1, 3) }, () => promptOf(random)) }),
  },
};

export const CODINGS = {
  identity: { weight: 9, pack: (bytes) => bytes },
  gzip: { weight: 1, pack: gzipSync },
  deflate: { weight: 1, pack: deflateSync },
  zstd: { weight: 1, pack: zstdCompressSync },
};

// What is wrong with a request, and the `code` that it must get.
const MISTAKES = {
  none: { weight: 100, make() {} },
  key: { weight: 1, code: 'invalid_api_key', make(request) { request.headers.authorization = 'Bearer unknown'; } },
  model: { weight: 1, code: 'model_not_found', make(request) { request.text = JSON.stringify({ ...request.body, model: 'x' }); } },
  json: { weight: 1, code: 'invalid_json', make(request) { request.text = request.text.slice(0, -1); } },
};

// A copy of `value` in which every prompt and message begins with the private word.
const markedPrivate = (value, name) => {
  if (Array.isArray(value)) return value.map((item) => markedPrivate(item, name));
  if (typeof value === 'object') return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, markedPrivate(item, key)]));
  return ['content', 'prompt', 'text', 'input'].includes(name) ? `${PRIVATE_WORD} ${value}` : value;
};

// The request with this number. `fixed` replaces what would be drawn, and `fixed.members` those of the body.
export const requestOf = (seed, number, fixed = {}) => {
  const random = randomOf(seed, 'request', number);
  const request = {
    id: `s${seed}n${number}`,
    random,
    api: random.nameIn(APIS),
    caller: random.nameIn(CALLERS),
    protocol: random.nameIn(PROTOCOLS),
    manner: random.nameIn(MANNERS),
    coding: random.nameIn(CODINGS),
    mistake: random.nameIn(MISTAKES),
    mayWaitBriefly: random.chance(0.05),
    targetMs: [1, 500, 3600000][number % 10], // most have only the operator's
    ...fixed,
  };
  const { path, names, bodyOf } = APIS[request.api];
  request.name ??= names ? random.oneOf(names) : random.nameIn(NAMES);
  request.path = path;
  request.body = { ...bodyOf(random, seed), ...request.members, model: request.name };
  // A stream with a seed fails over only by a replay.
  if (number % 7 === 0 && request.body.stream) {
    if (request.body.sampling_params) request.body.sampling_params.sampling_seed = number;
    else request.body.seed = number;
  }
  if (request.api === 'generate' && request.caller === 'acme') request.body.lora_path = `lora-${number % 4}`;
  if (!CALLERS[request.caller].mayLeave) request.body = markedPrivate(request.body);
  request.text = (random.chance(0.005) ? ' '.repeat(LARGE_BODY_BYTES) : '') + JSON.stringify(request.body);
  request.headers = {
    'authorization': `Bearer ${CALLERS[request.caller].key}`,
    'accept': `*/*; request=${request.id}`, // a provider gets this header, but not the id's own
    'content-type': 'application/json',
    'x-request-id': request.id,
    'x-smg-priority': random.oneOf(['interactive', 'default', 'default', 'bulk']),
    ...(request.mayWaitBriefly && { 'x-llm-d-inference-ttl': '200ms' }),
    ...(request.targetMs && { 'x-llm-d-slo-ttft-ms': String(request.targetMs) }),
    ...(request.coding !== 'identity' && { 'content-encoding': request.coding }),
  };
  request.dueCode = MISTAKES[request.mistake].code ?? (mayUse(request.caller, request.name) ? undefined : 'model_not_found');
  MISTAKES[request.mistake].make(request);
  request.bytes = CODINGS[request.coding].pack(Buffer.from(request.text));
  return request;
};
