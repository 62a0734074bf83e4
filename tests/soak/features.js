// What is switched on: the models with their engines, the names and tenants that clients use, and the nodes' options.
import { wordsOf } from './random.js';

// For each model, its kind of engine and the flags of each engine. The engines of `small` have so little memory and so
// few slots that requests wait in the nodes. The nodes know no engine of `cloud`. `mixed` has a regular engine and a
// pair, whose protocol is not that of `paired`. `large` reports cached tokens only in Responses, as vLLM does by default.
// Two of the three engines of `native` run in one process, and share a KV store. Two of `large` pull from each other.
// One engine of `large` and of `small`, and one in each pool of `paired`, has data-parallel ranks.
export const modelsOf = (random) => {
  const pairKind = random.oneOf(['vllm', 'sglang']);
  const mixedKind = pairKind === 'vllm' ? 'sglang' : 'vllm';
  const inPair = (kind) => (role) => ({ role, flags: ['--role', role, '--pd-protocol', kind, '--pd-timeout-ms', '2000'] });
  const regular = (...flags) => ({ role: 'regular', flags });
  const withAdapters = regular('--adapters', '4', '--max-loras', '3', '--lora-load-ms', '10');
  const small = regular('--capacity-tokens', '4096', '--max-running', '1', '--decode-ms', '8');
  const hybrid = regular('--profile', 'hybrid', '--block-tokens', '256'); // few prompts here would fill a larger block
  const withStore = regular('--profile', 'external-store', '--capacity-tokens', '32768');
  const sharing = { ...regular(...withAdapters.flags, '--count', '2', '--shared-store-tokens', '65536'), labels: { kv_store: 'shared' } };
  const peers = regular('--count', '2', '--host-tokens', '65536', '--peer-port', '5710');
  const withRanks = (engine) => ({ ...engine, flags: [...engine.flags, '--dp-size', '3', '--kv-events', '0'] });
  const pair = ['prefill', 'decode'].map(inPair(pairKind));
  return {
    cloud: { kind: 'vllm', engines: [] },
    large: { kind: 'vllm', hidesHits: true, engines: [peers, hybrid, withStore, withRanks(regular())] },
    small: { kind: 'sglang', engines: [withRanks(small), small] },
    native: { kind: 'sglang', engines: [withAdapters, sharing] },
    paired: { kind: pairKind, engines: pair.flatMap((engine) => [engine, withRanks(engine)]) },
    mixed: { kind: mixedKind, engines: [regular(), ...['prefill', 'decode'].map(inPair(mixedKind))] },
  };
};

// What a model says in each turn of a conversation. No two turns or models say the same, so a mix-up shows.
export const TURN_COUNT = 8;
export const scriptOf = (random) => ({
  newlines: random.chance(0.5),
  turns: Array.from({ length: TURN_COUNT }, (_, number) => {
    const call = () => ({ name: 'f', arguments: { note: `${wordsOf(random, random.between(1, 8))} "é"` } });
    const calls = Array.from({ length: number % 3 }, call);
    return {
      ...(number % 2 === 0 && { reasoning: `${wordsOf(random, random.between(3, 25))}?` }),
      ...(number !== 4 && { text: `${wordsOf(random, random.between(3, 30))} ü.` }),
      calls,
    };
  }),
});

// The names that clients ask for, and the models that may answer. Faults change the rule of `moving`. `cloud` is the
// provider's model.
export const NAMES = {
  large: { weight: 4, models: ['large'] },
  small: { weight: 2, models: ['small', 'cloud', 'large'] },
  native: { weight: 2, models: ['native', 'cloud'] },
  paired: { weight: 3, models: ['paired'] },
  mixed: { weight: 3, models: ['mixed'] },
  alias: { weight: 2, models: ['large'] },
  split: { weight: 2, models: ['large', 'paired'] },
  absent: { weight: 1, models: ['cloud', 'large'] },
  moving: { weight: 2, models: ['large', 'small', 'paired', 'cloud'] },
  cloud: { weight: 1, models: ['cloud'] },
  hybrid: { weight: 3, models: ['large', 'cloud'] },
};

// `isLimited`: its limit is so low that it may be refused. `guest` has a key, but is no tenant. `mayLeave`: it is
// given the provider's model by name, though a reload takes that from `thrifty`. `barred`: the engines' models that are
// not in its list.
export const CALLERS = {
  acme: { weight: 5, key: 'key-of-acme', tenant: 'acme', mayLeave: true },
  beta: { weight: 3, key: 'key-of-beta', tenant: 'beta' },
  thrifty: { weight: 1, key: 'key-of-thrifty', tenant: 'thrifty', isLimited: true, mayLeave: true },
  narrow: { weight: 1, key: 'key-of-narrow', tenant: 'narrow', barred: ['native', 'paired', 'mixed'] },
  guest: { weight: 2, key: 'key-of-guest', tenant: '' },
};
const LISTS = ['acme=*,cloud', 'beta=*,clo*', '*=large,small,absent,cloud'];
export const mayUse = (caller, model) => (model === 'cloud' ? CALLERS[caller].mayLeave : !CALLERS[caller].barred?.includes(model));
export const PRIVATE_WORD = 'zzq'; // begins every prompt and message of a caller that may not leave
export const PROVIDER_KEY = 'secret-of-the-provider';
export const ADMIN_KEY = 'key-of-the-operator';
export const WORKER_KEY = 'key-of-the-engines';

const HYBRID = ['hybrid=large:1', 'hybrid=cloud:3'];

// The options that all nodes share. Times are short, so that faults of a few seconds reach them.
export const optionsOf = (models, clientCount) => ({
  threads: 2,
  kv_pulls: '5710',
  worker_api_key: WORKER_KEY,
  pd_protocol: models.paired.kind,
  model_pd_protocol: [`mixed=${models.mixed.kind}`],

  model_alias: ['alias=large', 'moving=large'],
  model_split: ['split=large:60', 'split=paired:40', ...HYBRID],
  model_fallback: ['small=cloud', 'small=large', 'native=cloud', 'absent=cloud', 'absent=large'],
  model_fallback_wait_secs: 1,
  known_model: ['absent'],

  api_key: [CALLERS.guest.key],
  control_plane_api_keys: [`soak:soak:admin:${ADMIN_KEY}`],
  tenant_api_keys: Object.values(CALLERS).filter(({ tenant }) => tenant).map(({ tenant, key }) => `${tenant}:${key}`),
  tenant_token_limit: ['*=1000000000', 'thrifty=60000', 'thrifty:small=10000'],
  tenant_rate_limit: ['thrifty=5'],
  tenant_cache_group: ['beta=staff', 'narrow=staff'],
  tenant_weight: ['acme=3'],
  tenant_class: ['acme=interactive'],
  ttft_target_secs: 2,
  tenant_ttft_target_secs: ['acme=0.3', 'beta=30'],
  tenant_models: [...LISTS, 'thrifty=*,cloud'],

  provider_api: ['paid=openai', 'paid=anthropic'],
  provider_model: ['cloud=paid:cloud'],
  provider_token_limit: ['paid=1000000000'],
  provider_daily_token_limit: ['paid=1000000000000'],

  max_concurrent_requests: Math.ceil(clientCount / 2),
  queue_size: Math.ceil(clientCount / 4),
  queue_timeout_secs: 3,
  sse_keepalive_secs: 1,
  worker_silence_timeout_secs: 2,
  worker_freeze_timeout_secs: 2,
  health_check_interval_secs: 1,
  cb_timeout_duration_secs: 1,
  client_idle_timeout_secs: 3600, // a client that sends just as its idle connection is closed would get a reset
  client_head_timeout_secs: 3600, // a starved machine must reach neither of these two, since no fault does
  connect_timeout_secs: 3600,
  pool_idle_timeout_secs: 1,
  drain_timeout_secs: 1,
  drain_settle_secs: 0.2,
  max_tree_size: '256KiB',
  listed_sessions: 32,
  dashboard_window_secs: 3600, // the audit compares `vinectl top` with all requests of a node
});

// What a reload may change.
export const CHANGES = [
  { policy: 'cache_aware' },
  { policy: 'power_of_two' },
  { max_concurrent_requests: 8 },
  { model_split: ['split=large:10', 'split=paired:90', ...HYBRID] },
  { model_alias: ['alias=large', 'moving=small'] },
  { tenant_token_limit: ['*=1000000000', 'thrifty=20000'] },
  { tenant_cache_salt: false },
  { ttft_target_secs: 0.001 },
  { stream_usage: 'all' },
  { tenant_models: [...LISTS, 'thrifty=*'] },
  { provider_token_limit: ['paid=20000'] },
  { provider_daily_token_limit: ['paid=50000'] },
];
