// A cluster that answered nothing but errors would pass most checks. So a soak goes on until each feature has been seen
// to work.
import { MANNERS, PROTOCOLS } from '../clients.js';
import { CALLERS } from '../features.js';
import { APIS, CODINGS } from '../requests.js';

const isExact = ({ verdict }) => verdict?.ending === 'exact';
const exactAnd = (condition) => (exchange, line) => isExact(exchange) && condition(exchange, line);
const each = (names, featureOf) => Object.fromEntries(names.map(featureOf));

// A later engine had a part of the answer in its prompt, and made more than the one token of a node's question.
const isContinued = ({ verdict, jobs }) => jobs.some((job) => job.prompt_tokens > verdict.usage.prompt && job.output_tokens > 1);

const FEATURES = {
  ...each(Object.keys(APIS), (api) => [api, exactAnd(({ request }) => request.api === api)]),
  ...each(Object.keys(PROTOCOLS), (name) => [name, exactAnd(({ request }) => request.protocol === name)]),
  ...each(Object.keys(CODINGS), (name) => [name, exactAnd(({ request }) => request.coding === name)]),
  ...each(Object.keys(MANNERS), (name) => [name, ({ request }) => request.manner === name]),
  ...each(['chat', 'messages', 'responses'], (api) =>
    [`continued ${api}`, exactAnd((exchange) => exchange.request.api === api && isContinued(exchange))]),
  'retried': exactAnd((exchange, line) => line.retries > 0 && !isContinued(exchange)),
  'pair': exactAnd((exchange, line) => line.prefill),
  'regular side': exactAnd((exchange, line) => line.key === 'regular::mixed'),
  'paired side': exactAnd((exchange, line) => line.key === 'decode::mixed'),
  'loaded from the store': exactAnd(({ jobs }) => jobs.some((job) => job.loaded_tokens > 0)),
  ...each(['regular', 'prefill'], (role) => [`cached at a chosen ${role} rank`,
    exactAnd(({ jobs }) => jobs.some((job) => job.role === role && job.rank > 0 && job.cached_tokens > 0))]),
  'alias': exactAnd(({ request }) => request.name === 'alias'),
  'split': exactAnd(({ request }, line) => request.name === 'split' && line.model === 'paired'),
  'fallback': exactAnd(({ request }) => request.name === 'absent'),
  'provider': exactAnd((exchange, line) => line.model === 'cloud'),
  'fallback to the provider': exactAnd(({ request }, line) => request.name === 'absent' && line.model === 'cloud'),
  'fallback past the provider': exactAnd(({ request }) => request.name === 'absent' && !CALLERS[request.caller].mayLeave),
  ...each(['throttles', 'hangs'], (mode) =>
    [`served at home when the provider ${mode}`, exactAnd(({ atProvider }, line) => atProvider.includes(mode) && line.model !== 'cloud')]),
  'hidden model': ({ request, verdict }) => request.mistake === 'none' && verdict?.ending === 'model_not_found',
  'waited for room': exactAnd((exchange, line) => line.queue_reason),
  ...each(['met', 'missed'], (result) => [`TTFT target ${result}`, exactAnd((exchange, line) => line.ttft_result === result)]),
  'limited': ({ verdict }) => verdict?.ending === 'tenant_rate_limited',
  'billed': (exchange, line) => line.prompt_tokens > 0,
  'billed exactly, though the client asked for no counts':
    exactAnd(({ verdict }, line) => !verdict.toldUsage.prompt && line.tenant && !line.estimated),
  'billed by estimate': (exchange, line) => line.estimated,
};

export const featuresOf = (exchange) => Object.keys(FEATURES).filter((name) => FEATURES[name](exchange, exchange.lines[0] ?? {}));

// No client can tell that its request had two attempts at once, so the node's counters show which of them has won.
export const migrationsOf = async (node) => [...(await node.admin('GET', '/metrics'))
  .matchAll(/^gv_request_migrations_total\{.*outcome="(\w+)"/gm)].map(([, outcome]) => `migration ${outcome}`);

export const unseenOf = (counts = {}) => [...Object.keys(FEATURES), 'migration moved'].filter((name) => !counts[name]);
