// A reloaded node equals one that was started with that file. Each option that docs/reference/options.md marks as
// reloadable is changed in both directions. Then the node's views, its responses to a set of requests, and what its
// engine and its provider receive are compared with those of a node that has just started.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, describe, it } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { startEngine, startNode } from './cluster.js';
import { makeFile, makeFolder, replaceFile } from './files.js';
import { send } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { readUntil, until } from './until.js';
import { bearer, read } from './views.js';

// Responds with the request that it has received.
const startMirror = (model) => listen({ after }, async (request, response) => {
  const body = Buffer.concat(await request.toArray()).toString();
  const { 'x-request-id': id, 'content-length': length, traceparent, via, ...headers } = request.headers;
  if (request.method === 'GET') answerProbe(request, response, { id: model });
  else sendJson(response, 200, { model, got: { url: request.url, headers, body, keepsId: id === 'own-id' } });
});

const [ranks, other, prefill, decode] = await Promise.all([['--dp-size', '2'], ['--model', 'other', '--count', '2'], [], []].map((flags) =>
  startEngine({ after }, '--kind', 'vllm', '--speed', '0', ...flags)));
const [mirror, provider] = [await startMirror('mirror'), await startMirror('theirs')];

const OPERATOR = 'operator-key';
// This process is the mirror too, and may be slow to respond.
const ENGINES = { worker_urls: [ranks.url, mirror], health_check_timeout_secs: 600 };
// A reload must not take the last worker from a model.
const WITH_OTHER = { worker_urls: [ranks.url, mirror, other.url] };
const OPERATORS = { control_plane_api_keys: [`1:ann:admin:${OPERATOR}`] };
const TENANTS = { ...OPERATORS, tenant_api_keys: ['acme:acme-key'] };
const PROVIDER = { provider: [`p=${provider}/v1`], provider_model: ['cloud=p:theirs'], allow_providers_without_tenant: true };
const PAIRS = { worker_urls: [], pd_disaggregation: true, prefill: [prefill.url], decode: [decode.url], decision_headers: true };
const FALLBACK = { model_fallback: ['mock-model=mirror'] };
const limitsOf = (count) => makeFile(`default_policy: {tokens_per_minute: 1000000, requests_per_minute: ${count}}\n`);

// By option: its new value, and the rest of the file, with the option's former value if that is not the default. A
// switch or a number needs no row.
const CHANGES = {
  request_id_headers: [['x-own-id']],
  worker_urls: [[ranks.url, mirror, ...other.urls], WITH_OTHER],
  worker_api_key: ['engine-key'],
  worker_api_key_file: [makeFile('engine-key')],
  worker_admin_api_key: ['engine-admin-key'],
  worker_admin_api_key_file: [makeFile('engine-admin-key')],
  unknown_model: ['refuse'],
  model_alias: [['alias=mirror']],
  answer_model: ['asked', { model_alias: ['alias=mirror'] }],
  model_split: [['alias=mirror:1']],
  model_fallback: [FALLBACK.model_fallback],
  model_fallback_wait_secs: [7, FALLBACK],
  header_policy: ['strict'],
  api_key: [['acme-key', 'second-key'], { ...OPERATORS, api_key: ['first-key', 'second-key'] }],
  api_key_file: [makeFile('acme-key\nsecond-key'), { ...OPERATORS, api_key_file: makeFile('first-key\nsecond-key') }],
  tenant_api_keys: [['acme:other-key'], TENANTS],
  tenant_api_keys_file: [makeFile('acme:acme-key'), { ...OPERATORS, tenant_api_keys_file: makeFile('acme:other-key') }],
  tenant_models: [['acme=mirror'], TENANTS],
  tenant_rate_limit: [['acme=1000'], TENANTS],
  tenant_token_limit: [['acme=1000000'], TENANTS],
  tenant_rate_limit_config: [limitsOf(2000), { ...TENANTS, tenant_rate_limit_config: limitsOf(1000) }],
  control_plane_api_keys: [[...OPERATORS.control_plane_api_keys, '2:bob:admin:acme-key'], OPERATORS],
  control_plane_api_keys_file: [makeFile(`1:ann:admin:${OPERATOR}\n2:bob:admin:acme-key`),
    { control_plane_api_keys_file: makeFile(`1:ann:admin:${OPERATOR}`) }],
  admin_access: ['clients', { ...OPERATORS, api_key: ['acme-key', 'second-key'] }],
  forward_paths: ['known'],
  open_engine_paths: [['/sleep'], { worker_urls: [mirror] }],
  open_tenant_paths: [['/custom'], TENANTS],
  cors_allowed_origins: [['https://chat.example']],
  max_payload_size: [1024],
  max_buffer_memory: ['1GiB'],
  max_head_bytes: [1024],
  max_header_count: [16],
  max_uri_bytes: [64],
  discovery_file: [makeFile(JSON.stringify({ workers: [{ url: other.urls[1] }] })), WITH_OTHER],
  policy: ['prefix_cost', { policy: 'round_robin', decision_headers: true }],
  assignment_mode: ['min_load', { policy: 'manual' }],
  routing_key_override: [true, { policy: 'round_robin' }],
  routing_key_headers: [['x-own-id'], { policy: 'manual', decision_headers: true }],
  admission: ['off'],
  worker_wait_secs: [0.05, { worker_urls: [] }],
  known_model: [['alias'], { worker_wait_secs: 0.05 }],
  max_class: ['default'],
  objective_class: [['cheap=bulk']],
  tenant_weight: [['acme=2'], TENANTS],
  tenant_class: [['acme=bulk'], TENANTS],
  tenant_max_class: [['acme=bulk'], TENANTS],
  tenant_max_wait_secs: [['acme=30'], TENANTS],
  tenant_ttft_target_secs: [['acme=30'], TENANTS],
  tenant_cache_salt: [false, TENANTS],
  tenant_cache_group: [['acme=friends'], TENANTS],
  tenant_shared_ids: [['file-1'], TENANTS],
  trust_tenant_header: [true, { tenant_models: ['*=mirror'] }],
  tenant_header_name: [['x-own-id'], { trust_tenant_header: true, tenant_models: ['own-id=mirror', '*=*'] }],
  provider: [[`p=${provider}/v2`], PROVIDER],
  provider_api: [['p=anthropic'], PROVIDER],
  provider_kind: [['p=gemini'], PROVIDER],
  provider_header: [['p=x-team:vine'], PROVIDER],
  provider_header_file: [makeFile('p=x-team:vine'), PROVIDER],
  provider_drop_field: [['p=seed'], PROVIDER],
  provider_rename_field: [['p=seed:random_seed'], PROVIDER],
  provider_api_key_file: [[`p=${makeFile('provider-key')}`], PROVIDER],
  provider_key_header: [['p=api-key'], { ...PROVIDER, provider_api_key_file: [`p=${makeFile('provider-key')}`] }],
  provider_model: [['cloud=p:another'], PROVIDER],
  provider_context_tokens: [['cloud=1000'], PROVIDER],
  allow_providers_without_tenant: [false, { ...PROVIDER, ...TENANTS, api_key: ['acme2-key', 'second-key'], tenant_models: ['acme=cloud'] }],
  provider_token_limit: [['p=1000000'], PROVIDER],
  provider_daily_token_limit: [['p=1000000'], PROVIDER],
  trusted_peers: [['acme'], TENANTS],
  stream_usage: ['all'],
  hold_tool_calls: ['off'],
  max_held_tool_call_size: ['1MiB'],
  prefill: [[`${prefill.url} 8998`], PAIRS],
  decode: [[decode.url, ...other.urls], { ...PAIRS, decode: [decode.url, other.url] }],
  prefill_policy: ['round_robin', PAIRS],
  decode_policy: ['round_robin', PAIRS],
  health_check_timeout_secs: [1200],
  health_check_endpoint: ['/v1/models'],
  prometheus_require_key: [true],
  log_level: ['debug'],
  access_log: [`${makeFolder()}/access.log`],
  trusted_proxies: [['127.0.0.0/8']],
};

const RELOADABLE = readFileSync(new URL('../../docs/reference/options.md', import.meta.url), 'utf8').split('\n')
  .map((line) => line.replaceAll('`', '').split(/ ?\| ?/)).filter((cells) => cells[6] === 'yes')
  .map(([, , name, , usual, range]) => ({ name, usual, range }));

const changeOf = ({ name, usual, range }) => {
  if (name in CHANGES) return CHANGES[name];
  if (['true', 'false'].includes(usual)) return [usual === 'false'];
  assert.match(range, /\d\w*\.\.\d/, `${name} needs a row in CHANGES`);
  return [range.endsWith('..1') ? 0.5 : Math.max(2 * usual, usual > 0 ? 0 : 1000)];
};

// ---- what is compared ----

const pick = (object, names) => Object.fromEntries(names.split(' ').map((name) => [name, object?.[name]]));

const viewsOf = async (node, key) => {
  const [config, status, { workers }, { rules }, { providers }, { settings }] =
    await Promise.all(['config', 'status', 'workers', 'models', 'providers', 'settings'].map((path) => read(node, path, key)));
  return {
    options: config.options.map((option) => pick(option, 'name value source')),
    status: { ...pick(status, 'ready pd policy'), admission: status.admission.state, isAnnounced: status.members[0].ready },
    workers: workers.map((worker) => ({
      ...pick(worker, 'url status worker_type bootstrap_port models health'),
      ranks: [worker.data_parallel?.routing, worker.data_parallel?.ranks?.length],
      batchLimit: worker.estimates?.batch_limit?.source === 'operator' && worker.estimates.batch_limit.requests,
    })),
    rules,
    providers: providers.map((entry) => ({ ...pick(entry, 'name url has_key'), models: entry.models.map(({ remote_name: name }) => name) })),
    settings: settings.map((setting) => pick(setting, 'name value')),
  };
};

const chatWith = (model, more, headers) => ['/v1/chat/completions', { model, seed: 1, ...more }, headers];
const REQUESTS = [
  ...['mock-model', 'mirror', 'alias', 'cloud'].map((model) => chatWith(model)),
  chatWith('mirror', { stream: true }),
  chatWith('mirror', { messages: [{ role: 'user', content: 'vine '.repeat(300) }] }),
  chatWith('mirror', {}, { 'x-long': 'x'.repeat(1100) }),
  chatWith('mirror', {}, Object.fromEntries([...'abcdefghijklmnop'].map((letter) => [`x-${letter}`, '1']))),
  chatWith('mirror', {}, { origin: 'https://chat.example', 'x-forwarded-for': '192.0.2.1' }),
  chatWith('mock-model', {}, { 'x-own-id': 'own-id', 'x-smg-tenant-id': 'acme' }),
  chatWith('mirror', {}, { 'x-own-id': 'own-id' }),
  chatWith('mirror', { model: 1 }),
  chatWith('cloud', {}, bearer('acme2-key')),
  [`/v1/completions?${'x'.repeat(64)}`, { model: 'mirror' }],
  ['/custom', { model: 'mirror' }],
  ['/sleep', {}],
  ['/grapevine/v1/explain', {}],
];

// These name the request or the node, count, or depend on what earlier requests have left in the caches.
const VARYING = /^(date|content-length|(x-)?request-id|x-grapevine-(prefill-)?(node|match|load|predicted-tokens|dp-rank|rule)|.*-(remaining|reset).*)$/;

// A connection keeps its size limits, so each request has its own.
const responsesOf = async (node) => {
  const responses = [];
  for (const [path, members, more] of REQUESTS) {
    const response = await send(node, path, members, { headers: { connection: 'close', ...bearer('acme-key'), ...more } });
    const { model, got, error } = await response.json().catch(() => ({}));
    const headers = [...response.headers].filter(([name]) => !VARYING.test(name));
    responses.push({ path, status: response.status, headers, model, got, error: error?.code });
  }
  const metrics = await fetch(`${node.metrics}/metrics`);
  await metrics.text();
  return [...responses, metrics.status];
};

// ---- the test ----

const textOf = (options) => Object.entries(options).map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`).join('');
const keyFor = (options) => (Object.keys(options).some((name) => name.startsWith('control_plane')) ? OPERATOR : undefined);

const countWorkers = (options) =>
  ['worker_urls', 'prefill', 'decode'].flatMap((name) => options[name] ?? []).length + ('discovery_file' in options);

const start = async (t, options) => {
  const file = makeFile(textOf(options));
  const node = await startNode(t, { hasDefaults: true }, '--threads', '2', '--config', file);
  const isReady = countWorkers(options) > 0 || 'worker_wait_secs' in options;
  await readUntil(() => read(node, 'status', keyFor(options)), ({ ready, members, workers }) => ready && members[0].ready === isReady
    && workers.regular.ready + workers.prefill.ready + workers.decode.ready === countWorkers(options));
  const views = await viewsOf(node, keyFor(options));
  return Object.assign(node, { file, options, views, responses: await responsesOf(node) });
};

// Some changes pass through another thread or a health check. The wait is shorter than the interval of health checks.
const expectReloadToEqual = async (node, started) => {
  replaceFile(node.file, textOf(started.options));
  const key = keyFor(started.options);
  const report = await (await fetch(`${node.metrics}/grapevine/v1/reload`, { method: 'POST', headers: bearer(key) })).json();
  assert.equal(report.status, 'reloaded', JSON.stringify(report));
  for (const [part, look] of [['views', viewsOf], ['responses', responsesOf]]) {
    await until(part, async () => isDeepStrictEqual(await look(node, key), started[part]), 30)
      .catch(async () => assert.deepEqual(await look(node, key), started[part]));
  }
};

it('finds the reloadable options, and has no row for another one', () => {
  assert.ok(RELOADABLE.length > 100);
  assert.deepEqual(Object.keys(CHANGES).filter((name) => !RELOADABLE.some((option) => option.name === name)), []);
});

describe('a reloaded node equals a started one', { concurrency: 4 }, () => {
  for (const option of RELOADABLE) {
    it(option.name, async (t) => {
      const [value, rest] = changeOf(option);
      const former = { ...ENGINES, ...rest };
      const nodes = await Promise.all([start(t, former), start(t, { ...former, [option.name]: value })]);
      await Promise.all([expectReloadToEqual(nodes[0], nodes[1]), expectReloadToEqual(nodes[1], nodes[0])]);
    });
  }
});
