// The tables of models and of workers. Both have the worst first and a bounded number of rows.
import { TRAFFIC_COLUMNS, badge, bar, byId, column, element, figure, filled, note, patch, remark, row, setText, showTable,
  stateOf, toneOf, troubleOf } from './elements.js';
import { address, amount, grouped, naturally, percent, plural, sum, whole } from './format.js';

const ROWS = 50; // of each table
const RANK_ROWS = 8; // of a worker that is not unfolded
const LIKE_FAULTS = 3; // so many workers with the same fault share a row

const severity = ({ state }) => ['good', 'neutral', 'warning', 'bad'].indexOf(toneOf(state));
const modelName = ({ model, pool }) => `${model || 'Model not known'}${pool === 'regular' ? '' : ` (${pool})`}`;

// An engine stays ready while a rank of it is out of service, or while nothing else could take its requests.
const withFault = (worker) => (worker.state === 'ready' && worker.fault
  ? { ...worker, state: worker.fault === 'frozen' ? 'frozen' : 'degraded' } : worker);

// ---- models ----

function modelOf(group) {
  const ready = group.workers.filter(({ state }) => state === 'ready').length;
  const hasFault = group.workers.map(withFault).some(troubleOf);
  const state = ready === 0 ? (hasFault ? 'down' : 'no_workers') : group.saturation ? 'saturated' : hasFault ? 'degraded' : 'ready';
  return { ...group, ready, state, in_flight: sum(group.workers, (worker) => worker.in_flight) };
}

function meanWorkingSet(model) {
  const shares = model.workers.map((worker) => worker.working_set_share).filter(Number.isFinite);
  return sum(shares, Number) / shares.length;
}

const MODEL_COLUMNS = [
  column('text', 'Model', ({ model, pool }) =>
    [element('bdi', {}, model || 'Model not known'), ' ', element('span', { class: 'pool' }, `${pool} pool`)]),
  column('state', 'State', ({ state, saturation }) => [badge(state), note(saturation?.summary)]),
  column('number', 'Engines', ({ ready, workers }) => `${ready}/${workers.length} ready`),
  { ...figure('Engines needed', (model) => model.engines_needed, whole, 'Needed'),
    cell: ({ engines_needed, engines_needed_assumed, ready, hasWaste }) =>
      [element('span', { class: engines_needed > ready ? 'short' : '' }, whole(engines_needed)),
        note(engines_needed_assumed && 'assumed'), note(hasWaste && 'with the waste')] },
  figure('In flight', (model) => model.in_flight, amount),
  figure('Engine queue', (model) => model.engine_waiting, amount, 'Queue'),
  figure('Node queue', (model) => model.queued, amount, 'At nodes'),
  figure('KV cache usage', (model) => model.kv_usage, percent, 'KV cache'),
  figure('Working set', meanWorkingSet, percent),
  ...TRAFFIC_COLUMNS,
];

export function showModels({ groups, prefill }) {
  const hasWaste = ({ model }) => prefill?.senders?.some((sender) => sender.is_wasteful && sender.model === model);
  const models = groups.map((group) => ({ ...modelOf(group), hasWaste: hasWaste(group) })).sort((a, b) =>
    severity(b) - severity(a) || Boolean(b.saturation) - Boolean(a.saturation) || naturally(a.model, b.model));
  const columns = filled(MODEL_COLUMNS, models);
  showTable('models', columns, models.slice(0, ROWS).map((model) => row(columns, model, troubleOf(model))),
    models.length > ROWS && remark(columns, `${models.length - ROWS} more; the filter of workers has all models.`),
    models.length === 0 && remark(columns, 'No models.'));
}

// ---- workers ----

let workers = [];
const unfolded = new Set(); // the URLs of the workers whose ranks are all shown
let order = { title: 'State', sign: 1 }; // a sign of 1 is the column's own order: the worst or largest first

const engineOf = ({ engine }) => (engine?.stale ? undefined : engine);
const byAddress = (a, b) => naturally(a.url, b.url);

function nameOf({ url, alike, state, reason, model_count, listed_only_by, ranks, dp_rank }) {
  if (dp_rank !== undefined) return `rank ${dp_rank}`;
  if (alike) {
    return [element('button', { type: 'button', 'data-state': state }, `List ${plural(alike.length, 'worker')}`),
      note(`such as ${address(url)}`), note(reason)];
  }
  return [address(url), note(reason), note(model_count > 1 && `serves ${model_count} models`),
    note(listed_only_by && `listed only by ${listed_only_by}`),
    note(ranks && element('button', { type: 'button', 'data-ranks': url, 'aria-expanded': unfolded.has(url) }, plural(ranks.length, 'rank')))];
}

// Ranks that are out of service always have a row; the others come on request.
function ranksOf({ url, ranks = [] }) {
  return unfolded.has(url) ? ranks : ranks.filter(({ state }) => ['frozen', 'lost'].includes(state)).slice(0, RANK_ROWS);
}

const workerColumns = (highestLoad) => [
  { ...column('text', 'Worker', nameOf), compare: byAddress, ascends: true },
  // Not by load, which would move the rows at every update.
  { ...column('state', 'State', (worker) => [...stateOf(worker), note(worker.fault !== worker.state && worker.fault), note(worker.isSlow && 'slower than the others')]),
    compare: (a, b) => severity(b) - severity(a) || b.strain - a.strain },
  { ...column('text', 'Model', (worker) => worker.model), compare: (a, b) => naturally(a.model, b.model), ascends: true },
  { ...figure('In flight', (worker) => worker.in_flight, amount),
    cell: ({ in_flight }) => [bar(in_flight / highestLoad), element('span', { class: 'load' }, amount(in_flight))] },
  figure('Engine queue', (worker) => engineOf(worker)?.waiting, amount, 'Queue'),
  figure('KV cache usage', (worker) => engineOf(worker)?.token_usage, percent, 'KV cache'),
  // A worker's failures include those that a retry has hidden from the client.
  ...TRAFFIC_COLUMNS.map((plain) => (plain.title === 'Failed' ? figure('Failed attempts', plain.value, percent, 'Errors') : plain)),
  figure('Working set', (worker) => worker.working_set_share, percent),
];

// Workers that lack the figure come last in both directions.
function comparison({ compare, value }) {
  const lacks = (worker) => !Number.isFinite(value(worker));
  const own = compare ? (a, b) => order.sign * compare(a, b) : (a, b) => lacks(a) - lacks(b) || order.sign * (value(b) - value(a));
  return (a, b) => own(a, b) || byAddress(a, b);
}

// Reasons that differ only in addresses and numbers are alike.
const faultOf = ({ url, state, reason = '' }) =>
  [state, reason.replaceAll(url.replace(/^\w+:\/\//, ''), '').replace(/\S*\d\S*/g, '')];

const foldFaults = (found) => grouped(found, (worker) => (troubleOf(worker) ? faultOf(worker) : worker.url))
  .flatMap((alike) => {
    if (alike.length < LIKE_FAULTS) return alike;
    const [{ url, state, reason, model }] = alike;
    const models = new Set(alike.map((worker) => worker.model)).size;
    const since_ms = Math.max(...alike.map((worker) => worker.since_ms));
    return { url, state, reason, since_ms, alike, model: models > 1 ? plural(models, 'model') : model, in_flight: sum(alike, (each) => each.in_flight) };
  });

// The choice stays in the list when no worker has it any more.
function showChoices(id, all, field, label) {
  const select = byId(id);
  const chosen = select.value;
  const values = [...new Set([...workers.map((worker) => worker[field]), chosen])].filter(Boolean).sort(naturally);
  patch(select, [element('option', { value: '' }, all), ...values.map((value) => element('option', { value }, label(value)))]);
  if (select.value !== chosen) select.value = chosen;
  return (worker) => !chosen || worker[field] === chosen;
}

const orderingHead = (columns) => element('thead', {}, element('tr', {}, columns.map(({ kind, title, ascends = false }) =>
  element('th', { scope: 'col', class: kind, ...title === order.title && { 'aria-sort': ascends === order.sign > 0 ? 'ascending' : 'descending' } },
    element('button', { type: 'button', 'data-order': title }, title)))));

function draw() {
  const words = byId('filter').value.toLowerCase().split(/\s+/);
  const hasState = showChoices('filter-state', 'All states', 'state', (state) => state.replace('_', ' '));
  const hasModel = showChoices('filter-model', 'All models', 'model', String);
  const all = workerColumns(workers.reduce((highest, worker) => Math.max(highest, worker.in_flight || 0), 1));
  const present = filled(all, workers);
  const columns = all.filter((each) => present.includes(each) || each.title === order.title);
  const found = workers.filter((worker) => hasState(worker) && hasModel(worker) && words.every((word) => worker.text.includes(word)))
    .sort(comparison(columns.find(({ title }) => title === order.title)));
  const isFolded = order.title === 'State' && !byId('filter').value.trim() && !byId('filter-state').value;
  const rows = isFolded ? foldFaults(found) : found;
  const rest = sum(rows.slice(ROWS), ({ alike }) => alike?.length ?? 1);
  setText('found', found.length < workers.length ? `${whole(found.length)} of ${whole(workers.length)}` : whole(workers.length));
  patch(byId('workers'), [orderingHead(columns), element('tbody', {},
    rows.slice(0, ROWS).flatMap((worker) => [row(columns, worker, worker.isSlow ? 'warning' : troubleOf(worker)),
      ...ranksOf(worker).map((rank) => row(columns, rank, `rank ${troubleOf(rank)}`))]),
    rest > 0 && remark(columns, `${whole(rest)} more; find them with the filter or another order.`),
    rows.length === 0 && remark(columns, workers.length > 0 ? 'No worker matches the filter.' : 'No workers.'))]);
}

export function showWorkers({ groups }) {
  workers = groups.flatMap((group) => group.workers.map(withFault).map((worker) => {
    const isSlow = group.saturation?.cause === 'slow_worker' && group.saturation.worker === worker.url;
    const { url, state, reason = '' } = worker;
    const text = `${url} ${state} ${reason} ${group.model} ${group.pool}`.toLowerCase();
    return { ...worker, model: modelName(group), isSlow, strain: Boolean(group.saturation) + isSlow, text };
  }));
  draw();
}

byId('selection').addEventListener('input', draw);
byId('workers').addEventListener('click', ({ target: { dataset } }) => {
  if (dataset.order) {
    order = { title: dataset.order, sign: dataset.order === order.title ? -order.sign : 1 };
  } else if (dataset.ranks) {
    if (!unfolded.delete(dataset.ranks)) unfolded.add(dataset.ranks);
  } else if (dataset.state) {
    byId('filter-state').value = dataset.state;
    byId('filter-state').focus();
  } else {
    return;
  }
  draw();
});
