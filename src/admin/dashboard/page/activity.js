// The queues, the nodes, and what has happened lately.
import { TRAFFIC_COLUMNS, badge, byId, column, element, filled, head, note, patch, remark, row, setText, showTable,
  stateOf, troubleOf } from './elements.js';
import { UNKNOWN, address, age, amount, clock, grouped, naturally, percent, time, whole } from './format.js';

const DECISION_ROWS = 12;
const LEFT_ROWS = 10; // each rollout may leave the names of all its old nodes behind

const classesOf = ({ classes }) =>
  Object.entries(classes).filter(([, count]) => count > 0).map(([name, count]) => `${count} ${name}`).join(', ');

const QUEUE_COLUMNS = [
  column('text', 'Queue and tenant', (item) => item.key ?? (item.tenant || 'No tenant')),
  column('text', 'Class', (item) => (item.key ? classesOf(item) : item.class)),
  column('number', 'Queued', (item) => amount(item.waiting)),
  column('number', 'Max queue time', (item) => time(item.longest_wait_ms)),
  column('number', 'Weight', (item) => amount(item.weight)),
  column('number', 'Recent tokens', (item) => amount(item.served_tokens)),
  column('text', 'Reason', ({ reason, why }) => (reason ? [reason, note(why)] : UNKNOWN)),
];

export function showQueues({ admission: { note: text = '', queues = [] } }) {
  byId('waiting').hidden = !text && queues.length === 0;
  byId('queues-frame').hidden = queues.length === 0;
  setText('admission', text);
  patch(byId('queues'), [head(QUEUE_COLUMNS), ...queues.map((queue) => element('tbody', {},
    row(QUEUE_COLUMNS, queue, 'group'), queue.tenants.map((tenant) => row(QUEUE_COLUMNS, tenant))))]);
}

// `lagMs` is the time since the overview came.
export function showEvents({ events = [], atMs }, lagMs = 0) {
  byId('happened').hidden = events.length === 0;
  patch(byId('events'), events.map(({ age_ms, level, text, count }) => element('li', {},
    element('span', { class: 'since' }, `${age_ms < 86400e3 ? `${clock(atMs - age_ms).slice(0, 5)}, ` : ''}${age((age_ms + lagMs) / 1000)} ago`),
    badge(level), element('span', {}, text, count > 1 && ` (and ${whole(count - 1)} more like it)`))));
}

const NODE_COLUMNS = [
  column('text', 'Node', (node) => [node.name, note(node.reason), note(node.no_report && `no figures: ${node.no_report}`)]),
  column('state', 'State', stateOf),
  column('number', 'In flight', (node) => amount(node.in_flight)),
  column('number', 'Queued', (node) => amount(node.queued)),
  ...TRAFFIC_COLUMNS,
  column('number', 'Up', (node) => age(node.uptime_s)),
  column('number', 'Version', (node) => node.version),
  column('text', 'Address', (node) => address(node.url)),
];

export function showNodes({ nodes, left_nodes = [] }) {
  const columns = filled(NODE_COLUMNS, nodes);
  const latest = left_nodes.toSorted((a, b) => (a.since_ms ?? Number.MAX_VALUE) - (b.since_ms ?? Number.MAX_VALUE)).slice(0, LEFT_ROWS);
  const byName = (a, b) => naturally(a.name, b.name);
  showTable('nodes', columns, nodes.toSorted(byName).map((node) => row(columns, node, troubleOf(node))),
    latest.sort(byName).map((node) => row(columns, { ...node, state: 'left' })),
    left_nodes.length > LEFT_ROWS && remark(columns, `${left_nodes.length - LEFT_ROWS} more have left; “vinectl nodes” lists all.`));
}

function reasonOf({ rule, depth, blocks, load, eligible, retries, queue_ms, queue_reason }) {
  if (!rule) return UNKNOWN;
  const facts = [
    blocks > 0 && `had ${percent(depth / blocks)} of the prompt`,
    `${load} in flight`,
    queue_reason && `queued ${time(queue_ms)} for ${queue_reason}`,
    retries > 0 && `attempt ${retries + 1}`,
  ];
  return [facts.filter(Boolean).join(', '), note(`rule “${rule}”; ${eligible} eligible`)];
}

const DECISION_COLUMNS = [
  column('text', 'Sent to', ({ prefill, worker, model }) =>
    [[prefill, worker].filter(Boolean).map(address).join(' → ') || 'no worker', note(model)]),
  column('state', 'Response', ({ status, outcome, hasFailed }) => [
    badge(String(status), hasFailed ? 'bad' : outcome === 'ok' ? 'good' : 'neutral'),
    note(outcome !== 'ok' && String(outcome).replaceAll('_', ' ')),
  ]),
  column('text', 'Why this worker', reasonOf),
  column('number', 'Requests', (request) => whole(request.count)),
  column('number', 'TTFT', (request) => time(request.first_token_ms)),
  column('number', 'Total', (request) => time(request.total_ms)),
  column('number', 'Ended', (request) => `${age(request.age_ms / 1000)} ago`),
  column('text', 'Node and request', (request) => [request.node, note(request.request_id)]),
];

// Requests are alike if the same rule sent them to the same worker, which held about as much, with the same result.
const likeness = ({ prefill, worker, model, status, outcome, rule, queue_reason, depth, blocks }) =>
  [prefill, worker, model, status, outcome, rule, queue_reason, Math.round(4 * depth / blocks)];

export function showDecisions({ decisions = [], failures = [] }, lagMs = 0) {
  const onlyFailures = byId('only-failures').checked;
  const requests = [...onlyFailures ? [] : decisions, ...failures.map((request) => ({ ...request, hasFailed: true }))]
    .sort((a, b) => a.age_ms - b.age_ms);
  const kinds = grouped(requests, likeness).map((alike) => ({ ...alike[0], age_ms: alike[0].age_ms + lagMs, count: alike.length }));
  const shown = kinds.slice(0, onlyFailures ? Infinity : DECISION_ROWS);
  showTable('decisions', DECISION_COLUMNS, shown.map((request) => row(DECISION_COLUMNS, request)),
    kinds.length > shown.length && remark(DECISION_COLUMNS, `${kinds.length - shown.length} older ones are not shown.`),
    kinds.length === 0 && remark(DECISION_COLUMNS, `No ${onlyFailures ? 'failures' : 'requests'} are recorded.`));
  const rules = new Map(shown.filter(({ rule }) => rule).map(({ rule, why }) => [rule, why]));
  patch(byId('rules'), [...rules].sort().flatMap(([rule, why]) =>
    [element('dt', {}, `Rule “${rule}”`), element('dd', {}, why)]));
}
