// The routes of engines and of a node, from the pages that their tables generate, and a request for each.
import { readFileSync } from 'node:fs';
import { question } from '../../e2e/turns.js';
import { ADMIN_KEY } from '../features.js';
import { wordsOf } from '../random.js';

const reference = (name) => readFileSync(new URL(`../../../docs/reference/${name}`, import.meta.url), 'utf8');
const filled = (path) => path.replaceAll(/\{\w+\}/g, 'x_1').replace('*', 'other');

// Each model has its own kind of engine, by which it is named. `paired` is served by prefill and decode workers.
export const KINDS = { vllm: 'vLLM', sglang: 'SGLang', llamacpp: 'llama.cpp', ollama: 'Ollama' };
export const isScripted = (model) => ['vllm', 'sglang', 'paired'].includes(model);
export const KEYS = { client: 'key-of-guest', tenant: 'key-of-acme' };
const PAIRED_PATHS = ['/v1/chat/completions', '/v1/completions', '/v1/messages'];

const ENGINE_ROUTES = [...reference('paths.md').matchAll(/^\| `(\/[^`]*)` \| (\w+) \| ([^|]*) \| (\w+) \| ([^|]*)\|/gm)]
  .flatMap(([, path, api, methods, work, engines]) => (methods.match(/GET|POST|DELETE/g) ?? ['GET']).map((method) => {
    const models = Object.keys(KINDS).filter((kind) => engines.includes(KINDS[kind]));
    if (PAIRED_PATHS.includes(path)) models.push('paired');
    return { method, path: filled(path), api, work, models: models.length > 0 ? models : ['vllm'], isForTenants: methods !== 'none' };
  }));

// What changes a node happens between and beside the requests: see events.js. The rest of these routes is drawn here.
const CHANGES_NOTHING = ['/flush_cache', '/finish_session', '/grapevine/v1/explain', '/v1/load_lora_adapter'];
const OWN_ROUTES = Object.entries({ ...JSON.parse(reference('openapi.json')).paths, '/v1/load_lora_adapter': { post: {} } })
  .flatMap(([path, methods]) => Object.keys(methods).filter((method) => method === 'get' || CHANGES_NOTHING.includes(path))
    .map((method) => ({ method: method.toUpperCase(), path: filled(path), api: 'own', models: ['vllm'] })));

export const ROUTES = [...ENGINE_ROUTES, ...OWN_ROUTES];
const TEXT_ROUTES = ENGINE_ROUTES.filter(({ api, work }) => api !== 'other' && work === 'text');

// The engines count on from the number at the end of a prompt.
const promptOf = (random) => `${wordsOf(random, random.between(5, 200))} ${random.between(100, 899)}`;
const turnOf = (api) => (random) => question(api, { temperature: 0, ...(random.chance(0.5) && { stream_options: undefined }) });

const BODIES = {
  chat: (random, path) => (path.endsWith('batch') ? { messages: [question('chat').messages], stream: false } : turnOf('chat')(random)),
  messages: turnOf('messages'),
  responses: turnOf('responses'),
  completions: (random) => ({ prompt: promptOf(random), max_tokens: 12, n_predict: 12 }),
  generate: (random) => ({ text: promptOf(random), sampling_params: { max_new_tokens: 12 } }),
  tokens: () => ({ token_ids: [104, 105], sampling_params: { max_tokens: 12 } }),
  infill: (random) => ({ input_prefix: promptOf(random), input_suffix: 'a', n_predict: 12 }),
  ollama: (random, path) => (path === '/api/chat' ? { messages: question('chat').messages } : { prompt: promptOf(random) }),
  rerank: (random) => ({ query: promptOf(random), documents: ['a', 'b'] }),
};
const anyBody = (random, path) =>
  ({ input: promptOf(random), prompt: promptOf(random), ...(path.includes('lora') && { lora_name: 'x', lora_path: '/x' }) });

// Half of the requests take the routes in turn. The others generate text, since a node does the most with those.
export const requestOf = (random, id, number) => {
  const route = number % 2 === 0 ? ROUTES[(number / 2) % ROUTES.length] : random.oneOf(TEXT_ROUTES);
  const model = random.oneOf(route.models);
  const key = route.api === 'own' ? ADMIN_KEY : route.isForTenants ? random.oneOf(Object.values(KEYS)) : KEYS.client;
  const body = route.method !== 'POST' ? undefined : {
    ...(route.work === 'text' && { stream: true }),
    ...(BODIES[route.api] ?? anyBody)(random, route.path),
    ...(random.chance(0.25) && { stream: false, stream_options: undefined }),
    model: random.chance(0.25) ? `alias-of-${model}` : model,
  };
  const headers = { 'authorization': `Bearer ${key}`, 'x-request-id': id, ...(body && { 'content-type': 'application/json' }) };
  return { id, route, model, body, headers, bytes: Buffer.from(body ? JSON.stringify(body) : '') };
};
