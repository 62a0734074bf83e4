// Where the prefill goes: for each model and its senders, the computed prompt tokens by cause, and what would save them.
import { badge, byId, column, element, figure, head, note, patch, remark, row, setText } from './elements.js';
import { UNKNOWN, age, amount, percent, sentence, sum } from './format.js';
import { withCode } from './verdict.js';

const MODEL_ROWS = 10;
const SENDER_ROWS = 6; // of each model

// By the beginning of the names of their causes, which is also their class in the style sheet.
const PARTS = Object.entries({
  new: 'new', changed: 'changed by the client', evicted: 'evicted', elsewhere: 'sent elsewhere', unexplained: 'unexplained',
  partial: 'in partial blocks',
});

const partsOf = ({ causes = {} }) => PARTS
  .map(([kind, label]) => ({ kind, label, tokens: sum(Object.keys(causes).filter((cause) => cause.startsWith(kind)), (cause) => causes[cause]) }))
  .filter(({ tokens }) => tokens > 0);

// The full width is all prefill of the model, so the bars of its senders add up to its own.
function picture(item) {
  const parts = partsOf(item);
  const width = (some) => `${100 * sum(some, ({ tokens }) => tokens) / item.whole}%`;
  return [
    element('svg', { class: 'stack', 'aria-hidden': true }, parts.map((part, i) =>
      element('rect', { class: part.kind, x: width(parts.slice(0, i)), width: width([part]), height: '100%' }))),
    note(parts.map(({ label, tokens }) => `${percent(tokens / item.computed_tokens)} ${label}`).join(', ')),
  ];
}

function withMemory({ hits_with_memory: hits, cached_tokens, prompt_tokens }) {
  if (!hits) return undefined;
  const factors = Object.keys(hits).sort((a, b) => a - b);
  if (hits[factors.at(-1)] - cached_tokens / prompt_tokens < 0.01) return 'More cache memory would add no hits';
  return `Hits with more cache memory: ${factors.map((factor) => `${percent(hits[factor])} at ${factor}×`).join(', ')}`;
}

const isChange = ({ cause }) => String(cause).startsWith('changed');

// A change is described in the row of its sender. Other causes, and any advice, stand only in the first row that has them.
function adviceOf(item) {
  const isSaid = item.finding && (item.name === undefined ? !isChange(item) : isChange(item) || !item.isRepeated);
  const parts = [isSaid && sentence(item.finding), note(isSaid && !item.isRepeated && item.advice && withCode(sentence(item.advice))),
    note(withMemory(item))];
  return parts.some(Boolean) ? parts : UNKNOWN;
}

const mark = (item) => (item.estimated_tokens > 0 || item.predicted_tokens > 0 ? '≈ ' : '');

const COLUMNS = [
  column('text', 'Model and sender', (item) => [element('bdi', {}, item.name ?? item.model), ' ',
    item.is_wasteful && badge('wastes prefill', 'warning'), note(item.client !== item.name && item.client)]),
  figure('Requests', (item) => item.requests, amount),
  // A model's hit rate stands only in the table of models, whose window differs a little from this one.
  column('number', 'Cached', (item) => [item.name !== undefined && mark(item) + percent(item.cached_tokens / item.prompt_tokens),
    note(item.loaded_tokens > 0 && `${amount(item.loaded_tokens)} loaded`)]),
  column('number', 'Computed', (item) => mark(item) + amount(item.computed_tokens)),
  column('text picture', 'Cause', picture),
  column('text', 'What to do', adviceOf),
];

function bodyOf(model, senders) {
  const whole = model.computed_tokens || 1;
  const above = (i) => [...isChange(model) ? [] : [model], ...senders.slice(0, i)];
  const shown = senders.slice(0, SENDER_ROWS)
    .map((sender, i) => ({ ...sender, whole, isRepeated: above(i).some(({ advice }) => advice === sender.advice) }));
  return element('tbody', {}, row(COLUMNS, { ...model, whole }, 'group'),
    shown.map((sender) => row(COLUMNS, sender, sender.is_wasteful ? 'warning' : '')),
    senders.length > SENDER_ROWS && remark(COLUMNS, 'These lose the most; “vinectl cache” lists more.'));
}

export function showPrefill({ prefill: { window_secs, models = [], senders = [] } = {} }) {
  byId('computing').hidden = models.length === 0;
  setText('prefill-window', `Prompt tokens of the last ${age(window_secs)}, and a fading part of those before; ≈ marks estimates.`);
  patch(byId('legend'), PARTS.map(([kind, label]) => element('li', { class: kind }, label)));
  patch(byId('prefill'), [head(COLUMNS),
    ...models.slice(0, MODEL_ROWS).map((model) => bodyOf(model, senders.filter((sender) => sender.model === model.model))),
    element('tbody', {}, models.length > MODEL_ROWS && remark(COLUMNS, '“vinectl cache” lists more models.'))]);
}
