// The top of the page: the state of the cluster, which models are saturated and why, and the other alarms.
import { badge, byId, element, patch, setText, toneOf } from './elements.js';
import { plural, since } from './format.js';

const CARDS = 3; // more would push the other alarms out of the first screen

const CAUSES = new Map(Object.entries({
  queue: 'requests queue up', kv_memory: 'KV memory is full', slow_worker: 'a worker is slow', cache_misses: 'prompts miss the cache',
}));
export const causeOf = ({ cause }) => CAUSES.get(cause) ?? String(cause);

const sentence = (text) => text[0].toUpperCase() + text.slice(1);
const fact = (title, text, kind) => (text ? [element('dt', {}, title), element('dd', { class: kind }, sentence(text))] : []);

const card = ({ model, pool, saturation }, atMs) => element('li', {},
  element('h2', {}, element('bdi', {}, model || 'A model'), pool !== 'regular' && ` (${pool})`, ' is saturated: ',
    element('em', {}, causeOf(saturation))),
  ' ', element('span', { class: 'since' }, since(saturation.since_ms, atMs)),
  element('dl', {}, fact('Why', saturation.evidence, 'evidence'), fact('What helps', saturation.remedy, 'remedy')));

export function showVerdict(tone, state, summary, { alarms = [], groups = [], atMs } = {}) {
  // The oldest come first, so that a card keeps its place while it is read.
  const saturated = groups.filter(({ saturation }) => saturation)
    .sort((a, b) => Math.round((b.saturation.since_ms - a.saturation.since_ms) / 1000));
  const others = alarms.filter(({ kind }) => kind !== 'saturation' || saturated.length === 0);
  document.title = `${state} · Grapevine`;
  byId('verdict').className = tone;
  setText('state', state);
  setText('summary', summary);
  patch(byId('saturated'), [...saturated.slice(0, CARDS).map((group) => card(group, atMs)),
    saturated.length > CARDS && element('li', {}, `The table of models has ${plural(saturated.length - CARDS, 'more saturated model')}.`),
  ].filter(Boolean));
  patch(byId('alarms'), others.map(({ level, text, count }) =>
    element('li', {}, badge(level), ` ${text}`, count > 1 && ` (and ${count - 1} more)`)));
}

export function showState(overview) {
  const state = overview.saturated && overview.state === 'healthy' ? 'saturated' : overview.state;
  showVerdict(toneOf(state), sentence(state), overview.summary, overview);
}
