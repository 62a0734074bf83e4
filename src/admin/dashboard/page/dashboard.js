// The dashboard: asks its node for the overview of the cluster every two seconds, and shows it.
//
// Names of workers, models and requests may come from anybody. They enter the page as text nodes only; the page's
// content security policy makes any use of HTML strings an error.

const INTERVAL_MS = 2000;
const LATE_MS = 6000; // until the figures are marked as old
const TIMEOUT_MS = 60000;
const TREND_POINTS = 150;
const GROUP_ROWS = 50; // workers that are listed for one pool and model
const UNKNOWN = '–';

const TONES = {
  healthy: 'good', ready: 'good',
  degraded: 'warning', warning: 'warning', pending: 'warning', suspect: 'warning',
  down: 'bad', critical: 'bad', dead: 'bad', not_ready: 'bad', failed: 'bad', failing: 'bad',
};

// ---- numbers ----

const known = (format) => (value) => (Number.isFinite(value) ? format(value) : UNKNOWN);
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const amount = known((value) => compact.format(value < 10 ? value.toPrecision(2) : value));
const percent = known((share) => (share > 0 && share < 0.01 ? '<1%' : `${Math.round(100 * share)}%`));
const time = known((ms) => (ms < 999.5 ? `${ms.toFixed(ms < 10 ? 1 : 0)} ms` : `${(ms / 1000).toFixed(1)} s`));
const age = known((seconds) => {
  const [size, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([least]) => seconds >= 2 * least) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${unit}`;
});
const sum = (items, valueOf) => items.reduce((total, item) => total + (valueOf(item) ?? 0), 0);
const address = (url) => String(url).replace(/^http:\/\//, '');

// ---- elements ----

const byId = (id) => document.getElementById(id);

function element(tag, attributes, ...children) {
  const isSvg = ['svg', 'rect', 'polyline', 'polygon'].includes(tag);
  const made = isSvg ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.flat().filter(Boolean));
  return made;
}

// Changes only what differs, so that a selection and the position of a screen reader survive an update.
function patch(parent, children) {
  children.forEach((wanted, i) => {
    const present = parent.childNodes[i];
    if (!present) {
      parent.append(wanted);
    } else if (!present.cloneNode().isEqualNode(wanted.cloneNode())) {
      present.replaceWith(wanted);
    } else if (!present.isEqualNode(wanted)) {
      patch(present, [...wanted.childNodes]);
    }
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const setText = (id, text) => patch(byId(id), [new Text(text)]);
const note = (text) => text && element('small', {}, text);
const badge = (word, tone = TONES[word] ?? 'neutral') =>
  element('span', { class: `badge ${tone}` }, word.replace('_', ' '));
const bar = (share) => element('svg', { class: 'bar', 'aria-hidden': true },
  element('rect', { x: `${100 - 100 * share}%`, width: `${100 * share}%`, height: '100%' }));

function trend(history) {
  const highest = Math.max(...history.filter(Number.isFinite)) || 1;
  const points = history.flatMap((value, i) => (Number.isFinite(value) ? [[i, 1 - value / highest]] : []));
  const ground = points.length > 0 ? [[points.at(-1)[0], 1], [points[0][0], 1]] : [];
  const viewBox = `0 0 ${Math.max(history.length - 1, 1)} 1`;
  return element('svg', { class: 'trend', viewBox, preserveAspectRatio: 'none', 'aria-hidden': true },
    element('polygon', { points: [...points, ...ground].join(' ') }),
    element('polyline', { points: points.join(' ') }));
}

// ---- tables ----

// `kind` is a class of the style sheet; `cell` gives the content for an item. The first column names the row.
const column = (kind, title, cell, shortTitle = title) => ({ kind, title, cell, shortTitle });

const head = (columns) => element('thead', {},
  element('tr', {}, columns.map(({ kind, title }) => element('th', { scope: 'col', class: kind }, title))));

function row(columns, item, rowClass = '') {
  return element('tr', { class: rowClass }, columns.map(({ kind, cell, shortTitle }, i) => {
    const content = cell(item);
    if (i === 0) return element('th', { scope: rowClass === 'group' ? 'rowgroup' : 'row', class: kind }, content);
    return element('td', { class: content === UNKNOWN ? `${kind} empty` : kind, 'data-title': shortTitle }, content);
  }));
}

const remark = (columns, text) => element('tr', {}, element('td', { class: 'remark', colspan: columns.length }, text));
const troubleOf = ({ state }) => (state === 'ready' ? '' : TONES[state] ?? '');

const TRAFFIC_COLUMNS = [
  column('number', 'Requests/s', ({ traffic }) => amount(traffic?.requests_per_s)),
  column('number', 'Failed', ({ traffic }) => percent(traffic?.failed_share)),
  column('number', 'Cache hits', ({ traffic }) => percent(traffic?.hit_rate)),
  column('number', 'First token', ({ traffic }) => time(traffic?.first_token_p50_ms)),
  column('number', 'First token p95', ({ traffic }) => time(traffic?.first_token_p95_ms), 'p95'),
];

// ---- the parts of the page ----

function showVerdict(tone, state, summary, alarms = []) {
  document.title = `${state} · Grapevine`;
  byId('verdict').className = tone;
  setText('state', state);
  setText('summary', summary);
  patch(byId('alarms'), alarms.map(({ level, text, count }) =>
    element('li', {}, badge(level), ` ${text}`, count > 1 && ` (and ${count - 1} more)`)));
}

const histories = new Map(); // the values of each tile since the page was opened

function showTraffic({ traffic, nodes, groups, window_s, admission }) {
  const tile = (title, value, format, detail, tone = '') => {
    histories.set(title, [...histories.get(title) ?? [value], value].slice(-TREND_POINTS));
    return element('div', {}, element('dt', {}, title),
      element('dd', {}, element('strong', { class: tone }, format(value)), note(detail), trend(histories.get(title))));
  };
  // A request at a prefill worker is at a decode worker, too.
  const answering = groups.filter(({ pool }) => pool !== 'prefill').flatMap(({ workers }) => workers);
  const isPredicted = !('hit_rate' in traffic) && 'predicted_hit_rate' in traffic;
  const reporting = nodes.filter((node) => node.traffic).length;
  setText('window', `last ${age(window_s)}, ${reporting < nodes.length ? `${reporting} of ${nodes.length}` : 'all'} nodes`);
  patch(byId('traffic'), [
    tile('Requests', traffic.requests_per_s, amount, 'per second'),
    tile('Failed', traffic.failed_share, percent, 'answered with 5xx', traffic.failed_share >= 0.01 ? 'bad' : ''),
    tile('First token', traffic.first_token_p50_ms, time, `median; p95 ${time(traffic.first_token_p95_ms)}`),
    tile('Cache hits', traffic.hit_rate ?? traffic.predicted_hit_rate, percent,
      isPredicted ? 'as the routers predict' : 'of prompt tokens'),
    tile('In flight', sum(answering, (worker) => worker.in_flight), amount,
      `${amount(sum(nodes, (node) => node.waiting) + (admission?.waiting ?? 0))} wait at routers`),
    tile('Output tokens', traffic.output_tokens_per_s, amount, `per s; input ${amount(traffic.input_tokens_per_s)}`),
  ]);
}

const classesOf = ({ classes }) =>
  Object.entries(classes).filter(([, count]) => count > 0).map(([name, count]) => `${count} ${name}`).join(', ');

const QUEUE_COLUMNS = [
  column('text', 'Queue and tenant', (item) => item.key ?? (item.tenant || 'No tenant')),
  column('text', 'Class', (item) => (item.key ? classesOf(item) : item.class)),
  column('number', 'Waiting', (item) => amount(item.waiting)),
  column('number', 'Longest wait', (item) => time(item.longest_wait_ms)),
  column('number', 'Weight', (item) => amount(item.weight)),
  column('number', 'Recent tokens', (item) => amount(item.served_tokens)),
  column('text', 'The first waits for', ({ reason, why }) => (reason ? [reason, note(why)] : UNKNOWN)),
];

// Behind a load balancer the overview may come from an older node, which has no admission.
function showQueues({ admission: { note: text = '', queues = [] } = {} }) {
  byId('waiting').hidden = !text && queues.length === 0;
  byId('queues-frame').hidden = queues.length === 0;
  setText('admission', text);
  patch(byId('queues'), [head(QUEUE_COLUMNS), ...queues.map((queue) => element('tbody', {},
    row(QUEUE_COLUMNS, queue, 'group'), queue.tenants.map((tenant) => row(QUEUE_COLUMNS, tenant))))]);
}

function workerColumns(highestLoad) {
  const engineOf = ({ engine }) => (engine?.stale ? undefined : engine);
  return [
    column('text', 'Model and worker', (item) => (item.workers
      ? [item.model || 'Model not known', ' ', element('span', { class: 'pool' }, `${item.pool} pool`)]
      : [address(item.url), note(item.reason), note(item.model_count > 1 && `serves ${item.model_count} models`),
        note(item.listed_only_by && `listed only by ${item.listed_only_by}`)])),
    column('state', 'State', ({ workers, state }) => (workers
      ? `${workers.filter((worker) => worker.state === 'ready').length}/${workers.length} ready` : badge(state))),
    column('number', 'In flight', ({ in_flight }) =>
      [bar(in_flight / highestLoad), element('span', { class: 'load' }, amount(in_flight))]),
    ...TRAFFIC_COLUMNS,
    column('number', 'Engine queue', (item) => amount(engineOf(item)?.waiting), 'Queue'),
    column('number', 'KV in use', (item) => percent(engineOf(item)?.token_usage)),
    column('number', 'Working set', (item) => percent(item.working_set_share)),
  ];
}

function showWorkers({ groups }) {
  const words = byId('filter').value.toLowerCase().split(/\s+/);
  const loads = groups.flatMap(({ workers }) => workers.map((worker) => worker.in_flight));
  const columns = workerColumns(Math.max(1, ...loads));
  const bodies = groups.flatMap((group) => {
    const matches = ({ url, state }) =>
      words.every((word) => `${url} ${state} ${group.model} ${group.pool}`.toLowerCase().includes(word));
    const found = group.workers.filter(matches).sort((a, b) => (a.state === 'ready') - (b.state === 'ready'));
    return found.length === 0 ? [] : element('tbody', {},
      row(columns, { ...group, in_flight: sum(group.workers, (worker) => worker.in_flight) }, 'group'),
      found.slice(0, GROUP_ROWS).map((worker) => row(columns, worker, troubleOf(worker))),
      found.length > GROUP_ROWS && remark(columns, `${found.length - GROUP_ROWS} more; find them with the filter.`));
  });
  if (bodies.length === 0) {
    bodies.push(element('tbody', {}, remark(columns, groups.length ? 'No worker matches the filter.' : 'No workers.')));
  }
  patch(byId('workers'), [head(columns), ...bodies]);
}

const NODE_COLUMNS = [
  column('text', 'Node', (node) => [node.name, note(node.reason), note(node.no_report && `no figures: ${node.no_report}`)]),
  column('state', 'State', (node) => badge(node.state)),
  column('number', 'In flight', (node) => amount(node.in_flight)),
  column('number', 'Waiting', (node) => amount(node.queued)),
  ...TRAFFIC_COLUMNS,
  column('number', 'Up', (node) => age(node.uptime_s)),
  column('number', 'Version', (node) => node.version),
  column('text', 'Address', (node) => address(node.url)),
];

const showNodes = ({ nodes }) => patch(byId('nodes'),
  [head(NODE_COLUMNS), element('tbody', {}, nodes.map((node) => row(NODE_COLUMNS, node, troubleOf(node))))]);

function reasonOf({ rule, depth, blocks, load, eligible, retries, queue_ms, queue_reason }) {
  if (!rule) return UNKNOWN;
  const facts = [
    blocks > 0 && `had ${percent(depth / blocks)} of the prompt`,
    `${load} in flight`,
    queue_reason && `waited ${time(queue_ms)} for ${queue_reason}`,
    retries > 0 && `attempt ${retries + 1}`,
  ];
  return [facts.filter(Boolean).join(', '), note(`rule “${rule}”; ${eligible} eligible`)];
}

const DECISION_COLUMNS = [
  column('text', 'Sent to', ({ prefill, worker, model }) =>
    [[prefill, worker].filter(Boolean).map(address).join(' → ') || 'no worker', note(model)]),
  column('state', 'Answer', ({ status, outcome, hasFailed }) => [
    badge(String(status), hasFailed ? 'bad' : outcome === 'ok' ? 'good' : 'neutral'),
    note(outcome !== 'ok' && String(outcome).replaceAll('_', ' ')),
  ]),
  column('text', 'Why this worker', reasonOf),
  column('number', 'First token', (request) => time(request.first_token_ms)),
  column('number', 'Total', (request) => time(request.total_ms)),
  column('number', 'Ended', (request) => `${age(request.age_ms / 1000)} ago`),
  column('text', 'Node and request', (request) => [request.node, note(request.request_id)]),
];

function showDecisions({ decisions, failures }) {
  const onlyFailures = byId('only-failures').checked;
  const requests = [...onlyFailures ? [] : decisions, ...failures.map((request) => ({ ...request, hasFailed: true }))]
    .sort((a, b) => a.age_ms - b.age_ms);
  patch(byId('decisions'), [head(DECISION_COLUMNS), element('tbody', {},
    requests.map((request) => row(DECISION_COLUMNS, request)),
    requests.length === 0 && remark(DECISION_COLUMNS, `No ${onlyFailures ? 'failures' : 'requests'} are recorded.`))]);
  const rules = new Map(requests.filter(({ rule }) => rule).map(({ rule, why }) => [rule, why]));
  patch(byId('rules'), [...rules].sort().flatMap(([rule, why]) =>
    [element('dt', {}, `Rule “${rule}”`), element('dd', {}, why)]));
}

// ---- updates ----

let overview; // the last one
let shownAt = ''; // its time of day
let key = '';
let isPaused = false;
let isAsking = false;
let timer;

function showOverview() {
  const { state, summary, alarms, cluster_id, node } = overview;
  shownAt = new Date().toLocaleTimeString('en-GB');
  byId('login').hidden = true;
  byId('cluster').hidden = byId('pause').hidden = false;
  byId('cluster').className = '';
  setText('source', `Cluster ${cluster_id}, seen from ${node} at ${shownAt}`);
  showVerdict(TONES[state], state[0].toUpperCase() + state.slice(1), summary, alarms);
  for (const show of [showTraffic, showQueues, showWorkers, showNodes, showDecisions]) show(overview);
}

function showNoAnswer(what) {
  if (isPaused) return;
  byId('cluster').className = 'stale';
  showVerdict('bad', 'No answer',
    `${location.host} ${what}. Trying again; other nodes have this page, too.${shownAt && ` The figures are of ${shownAt}.`}`);
}

function showLogin() {
  showVerdict(key ? 'bad' : 'neutral', 'Key needed', key ? 'This key was not accepted.' : 'This node has API keys.');
  byId('cluster').hidden = byId('pause').hidden = true;
  byId('login').hidden = false;
  byId('key').focus();
}

// A header is bytes; keys are UTF-8.
const authorization = () => (key ? { authorization: `Bearer ${String.fromCharCode(...new TextEncoder().encode(key))}` } : {});

// Status 0: there was no complete answer.
async function ask() {
  const late = setTimeout(showNoAnswer, LATE_MS, 'is slow to answer');
  try {
    const response = await fetch(new URL('v1/overview', location.origin + location.pathname),
      { headers: authorization(), cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS) });
    return { status: response.status, body: response.ok && await response.json() };
  } catch {
    return { status: 0 };
  } finally {
    clearTimeout(late);
  }
}

async function update() {
  clearTimeout(timer);
  if (isAsking || isPaused || (document.hidden && overview)) return;
  const askedWith = key;
  isAsking = true;
  const { status, body } = await ask();
  isAsking = false;
  if (key !== askedWith || isPaused) return update();
  if (status === 401 || status === 403) return showLogin();
  timer = setTimeout(update, INTERVAL_MS);
  if (!body) return showNoAnswer(status ? `answers with status ${status}` : 'cannot be reached');
  overview = body;
  showOverview();
}

byId('pause').addEventListener('click', () => {
  isPaused = !isPaused;
  setText('pause', isPaused ? 'Resume' : 'Pause');
  if (isPaused) showVerdict('neutral', 'Paused', `At ${shownAt}: ${overview.summary}`, overview.alarms);
  update();
});
byId('login').addEventListener('submit', (event) => {
  event.preventDefault();
  key = byId('key').value.trim();
  byId('key').value = '';
  update();
});
byId('filter').addEventListener('input', () => showWorkers(overview));
byId('only-failures').addEventListener('change', () => showDecisions(overview));
document.addEventListener('visibilitychange', update);
update();
