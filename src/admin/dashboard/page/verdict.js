// The top of the page: the verdict, a card for each of the worst findings, and a line for each other one.
import { badge, byId, element, note, patch, setText, toneOf } from './elements.js';
import { sentence, since } from './format.js';

const CARDS = 3; // more would push the other alarms out of the first screen

// Commands stand between backticks; flags are known by their dashes.
export const withCode = (text) => String(text).split(/(`[^`]+`|(?<= )--[a-z][a-z-]+)/)
  .map((part, i) => (i % 2 ? element('code', {}, part.replaceAll('`', '')) : part));

const fact = (title, text, kind) => (text ? [element('dt', {}, title), element('dd', { class: kind }, withCode(text))] : []);
const more = (count) => count > 1 && ` (and ${count - 1} more)`;

const card = ({ level, title, count, since_ms, evidence, culprit, remedy }, atMs) => element('li', { class: toneOf(level) },
  element('h2', {}, title, more(count)), ' ', element('span', { class: 'since' }, since(since_ms, atMs)),
  element('dl', {}, fact('Why', evidence, 'evidence'), fact('Who', culprit, 'culprit'), fact('What to do', remedy, 'remedy')));

const line = ({ level, title, count, evidence, culprit, remedy }) => element('li', {}, badge(level), ` ${title}`, more(count),
  note(remedy && withCode([evidence, culprit, remedy].filter(Boolean).join(' '))));

export function showVerdict(tone, state, summary, { alarms = [], atMs } = {}) {
  const cards = alarms.filter(({ level, remedy }) => remedy && level !== 'notice').slice(0, CARDS);
  document.title = `${state} · Grapevine`;
  byId('verdict').className = tone;
  setText('state', state);
  setText('summary', summary);
  patch(byId('findings'), cards.map((alarm) => card(alarm, atMs)));
  patch(byId('alarms'), alarms.filter((alarm) => !cards.includes(alarm)).map(line));
}

export function showState(overview) {
  const verdict = overview.verdict;
  const silent = overview.nodes.filter(({ traffic }) => !traffic).length;
  const gap = silent > 0 ? `; incomplete: no figures from ${silent} of ${overview.nodes.length} nodes` : '';
  showVerdict(overview.failing ? 'bad' : toneOf(verdict), sentence(verdict), overview.summary + gap, overview);
}
