// Makes elements and tables, and brings the page up to date with them.
//
// Names of workers, models, tenants and requests may come from anybody. They enter the page as text nodes only; the
// page's content security policy makes any use of HTML strings an error.
import { UNKNOWN, age, amount, percent, time } from './format.js';

const TONES = new Map(Object.entries({
  healthy: 'good', ready: 'good', over: 'good',
  degraded: 'warning', warning: 'warning', pending: 'warning', suspect: 'warning', saturated: 'warning',
  down: 'bad', critical: 'bad', dead: 'bad', not_ready: 'bad', failed: 'bad', failing: 'bad', frozen: 'bad', lost: 'bad',
}));
export const toneOf = (word) => TONES.get(word) ?? 'neutral';
export const troubleOf = ({ state }) => (['warning', 'bad'].includes(toneOf(state)) ? toneOf(state) : '');

export const byId = (id) => document.getElementById(id);

export function element(tag, attributes, ...children) {
  const isSvg = ['svg', 'rect', 'path'].includes(tag);
  const made = isSvg ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.flat().filter(Boolean));
  return made;
}

// Changes only what differs, so that the focus, a selection and the position of a screen reader survive an update.
export function patch(parent, children) {
  children.forEach((wanted, i) => {
    const present = parent.childNodes[i];
    if (!present) {
      parent.append(wanted);
    } else if (present.isEqualNode(wanted)) {
      // It stays.
    } else if (present.nodeName !== wanted.nodeName || wanted instanceof Text) {
      present.replaceWith(wanted);
    } else {
      for (const name of present.getAttributeNames()) if (!wanted.hasAttribute(name)) present.removeAttribute(name);
      for (const { name, value } of wanted.attributes) if (present.getAttribute(name) !== value) present.setAttribute(name, value);
      patch(present, [...wanted.childNodes]);
    }
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

export const setText = (id, text) => patch(byId(id), [new Text(text)]);
export const note = (text) => text && element('small', {}, text);
export const badge = (word, tone = toneOf(word)) =>
  element('span', { class: `badge ${tone}` }, String(word).replace('_', ' '));
// A state that is no fault needs no age.
export const stateOf = (item) => [badge(item.state), note(item.state !== 'ready' && item.since_ms >= 0 && `for ${age(item.since_ms / 1000)}`)];
export const bar = (share) => element('svg', { class: 'bar', 'aria-hidden': true },
  element('rect', { width: `${100 * Math.min(share || 0, 1)}%`, height: '100%' }));

// ---- tables ----

// `kind` is a class of the style sheet; `cell` gives the content for an item. The first column names the row.
export const column = (kind, title, cell, shortTitle = title) => ({ kind, title, cell, shortTitle });

// A column of numbers, by which a table can be ordered.
export const figure = (title, value, format, shortTitle) =>
  ({ ...column('number', title, (item) => format(value(item)), shortTitle), value });

export const head = (columns) => element('thead', {},
  element('tr', {}, columns.map(({ kind, title }) => element('th', { scope: 'col', class: kind }, title))));

export function row(columns, item, rowClass = '') {
  return element('tr', { class: rowClass }, columns.map(({ kind, cell, shortTitle }, i) => {
    const content = cell(item);
    if (i === 0) return element('th', { scope: rowClass === 'group' ? 'rowgroup' : 'row', class: kind }, content);
    return element('td', { class: content === UNKNOWN ? `${kind} empty` : kind, 'data-title': shortTitle }, content);
  }));
}

export const remark = (columns, text) =>
  element('tr', {}, element('td', { class: 'remark', colspan: columns.length }, text));

export const showTable = (id, columns, ...rows) => patch(byId(id), [head(columns), element('tbody', {}, ...rows)]);

// Leaves out the columns of numbers that no item has, as when a node or an engine does not report them.
export const filled = (columns, items) =>
  columns.filter(({ value }) => !value || items.some((item) => Number.isFinite(value(item))));

// A column of figures in which those that include estimates begin with ≈.
const marked = (plain, isEstimate) =>
  ({ ...plain, cell: (item) => (isEstimate(item) && Number.isFinite(plain.value(item)) ? `≈ ${plain.cell(item)}` : plain.cell(item)) });

// The hit rate of billed tokens. Responses that did not report their hits are no misses.
export const CACHED_COLUMN = marked(
  figure('Cached', ({ cached_tokens, prompt_tokens, unreported_tokens = 0 }) => cached_tokens / (prompt_tokens - unreported_tokens), percent),
  ({ unreported_tokens }) => unreported_tokens > 0);

export const TRAFFIC_COLUMNS = [
  figure('Requests/s', ({ traffic }) => traffic?.requests_per_s, amount),
  figure('Failed', ({ traffic }) => traffic?.failed_share, percent),
  marked(figure('Cache hit rate', ({ traffic }) => traffic?.hit_rate, percent, 'Hit rate'), ({ traffic }) => traffic?.estimated?.hit_rate),
  figure('TTFT', ({ traffic }) => traffic?.first_token_p50_ms, time),
  figure('TTFT p95', ({ traffic }) => traffic?.first_token_p95_ms, time, 'p95'),
  figure('ITL', ({ traffic }) => traffic?.between_tokens_p50_ms, time),
];
