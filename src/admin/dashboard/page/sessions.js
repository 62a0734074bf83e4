// The cluster's sessions by state.
import { bar, byId, column, element, row, setText, showTable } from './elements.js';
import { sum, whole } from './format.js';

const STATES = [
  ['running', 'Running', 'A turn is at a worker.'],
  ['queued', 'Queued', 'A turn waits in a node.'],
  ['provider', 'At a provider', 'The latest turn went to a provider.'],
  ['idle', 'Idle', 'The latest turn ended less than 10 minutes ago.'],
];

const COLUMNS = [
  column('text', 'State', ({ title }) => title),
  column('text', 'Sessions', ({ count, share }) => [bar(share), element('span', { class: 'load number' }, whole(count))]),
  column('text', 'Meaning', ({ meaning }) => meaning),
];

// Behind a load balancer the overview may come from an older node, which counts no sessions.
export function showSessions({ sessions = {}, nodes }) {
  const total = sum(STATES, ([state]) => sessions[state]);
  const partial = sessions.node_count < nodes.length ? `Only ${sessions.node_count} of ${nodes.length} nodes are counted. ` : '';
  byId('conversing').hidden = total === 0;
  setText('sessions-note', partial);
  showTable('sessions', COLUMNS, STATES.map(([state, title, meaning]) =>
    row(COLUMNS, { title, meaning, count: sessions[state], share: sessions[state] / total })));
}
