// What fallbacks have served and why, and the state of the providers.
import { CACHED_COLUMN, badge, bar, byId, column, element, figure, filled, note, row, showTable } from './elements.js';
import { amount, time } from './format.js';

const hasLeft = ({ model, served_by }) => model !== served_by;
const tokens = (title, value, format) => figure(title, (pair) => (hasLeft(pair) ? value(pair) : undefined), format);

const reasonsOf = ({ reasons, requests }) => reasons.map((reason) => element('div', {},
  bar(reason.requests / requests), element('span', { class: 'load number' }, amount(reason.requests)), ' × ', reason.why));

const PAIR_COLUMNS = [
  column('text', 'Model', ({ model }) => element('bdi', {}, model)),
  column('text', 'Went to', (pair) => (hasLeft(pair) ? element('bdi', {}, pair.served_by) : 'no fallback')),
  column('text', 'Requests, and why', reasonsOf),
  tokens('Prompt', (pair) => pair.prompt_tokens, amount),
  CACHED_COLUMN,
  tokens('Output', (pair) => pair.output_tokens, amount),
];

const toneOf = ({ state }) => (state === 'ready' ? 'good' : 'warning');

const PROVIDER_COLUMNS = [
  column('text', 'Model', ({ name }) => element('bdi', {}, name)),
  column('text', 'Provider', ({ provider, remote_name }) => [provider, note(`as ${remote_name}`)]),
  column('text', 'State', (model) => [badge(model.state, toneOf(model)), note(model.advice)]),
  figure('In flight', (model) => model.in_flight, amount),
  figure('Paused for', (model) => model.resumes_in_secs * 1000 || undefined, time),
  figure('Queue time', (model) => (model.expected_wait_secs ?? NaN) * 1000, time),
];

export function showOverflow({ overflow = [], providers = [] }) {
  const models = providers.flatMap((provider) => provider.models.map((model) => ({ ...model, provider: provider.name })));
  const columns = filled(PROVIDER_COLUMNS, models);
  byId('overflowing').hidden = overflow.length === 0;
  byId('providing').hidden = models.length === 0;
  showTable('overflow', PAIR_COLUMNS, overflow.map((pair) => row(PAIR_COLUMNS, pair)));
  showTable('providers', columns, models.map((model) => row(columns, model, model.state === 'ready' ? '' : 'warning')));
}
