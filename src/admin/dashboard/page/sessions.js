// The cluster's sessions by state.
import { byId, column, figure, row, setText, showTable } from './elements.js';
import { plural, sum, whole } from './format.js';

const STATES = Object.entries({ running: 'Running', queued: 'Queued', provider: 'At a provider', idle: 'Idle' });
const totalOf = (counts) => sum(STATES, ([state]) => counts[state]);

const COLUMNS = [
  column('text', 'In the last 10 minutes', (counts) => plural(totalOf(counts), 'session')),
  ...STATES.map(([state, title]) => figure(title, (counts) => counts[state], whole)),
];

export function showSessions({ sessions, nodes }) {
  byId('conversations').hidden = totalOf(sessions) === 0;
  setText('sessions-note', sessions.node_count < nodes.length ? `Counted at only ${sessions.node_count} of ${nodes.length} nodes. ` : '');
  showTable('sessions', COLUMNS, row(COLUMNS, sessions));
}
