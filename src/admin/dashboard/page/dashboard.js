// The dashboard: asks its node for the overview of the cluster every two seconds, and hands it to the parts of the page.
import { showDecisions, showEvents, showNodes, showQueues } from './activity.js';
import { showAttainment } from './attainment.js';
import { lacksHistory, showCharts } from './charts.js';
import { byId, setText } from './elements.js';
import { clock } from './format.js';
import { showOverflow } from './overflow.js';
import { showPrefill } from './prefill.js';
import { showSessions } from './sessions.js';
import { showNames, showTenants } from './tenants.js';
import { showState, showVerdict } from './verdict.js';
import { showModels, showWorkers } from './workers.js';

const INTERVAL_MS = 2000;
const LATE_MS = 6000; // until the figures are marked as old
const TIMEOUT_MS = 60000;
const PARTS = [showState, showCharts, showModels, showAttainment, showPrefill, showSessions, showQueues, showOverflow,
  showEvents, showTenants, showNames, showWorkers, showNodes, showDecisions];

let overview; // the last one
let shownAt = ''; // its time of day
let key = '';
let isPaused = false;
let isAsking = false;
let timer;

function showOverview() {
  const { cluster_id, node } = overview;
  shownAt = clock(overview.atMs);
  byId('login').hidden = true;
  byId('cluster').hidden = byId('pause').hidden = false;
  byId('cluster').className = '';
  setText('source', `Cluster ${cluster_id}, seen from ${node} at ${shownAt}`);
  for (const show of PARTS) show(overview);
}

function showNoAnswer(what) {
  if (isPaused) return;
  byId('cluster').className = 'stale';
  showVerdict('bad', 'No response',
    `${location.host} ${what}. Retrying; other nodes serve this page, too.${shownAt && ` The data is from ${shownAt}.`}`);
}

function showLogin() {
  showVerdict(key ? 'bad' : 'neutral', 'Key needed', key ? 'This key was not accepted.' : 'This node needs the key of an operator.');
  byId('cluster').hidden = byId('pause').hidden = true;
  byId('login').hidden = false;
  byId('key').focus();
}

// A header is bytes; keys are UTF-8.
const authorization = () => (key ? { authorization: `Bearer ${String.fromCharCode(...new TextEncoder().encode(key))}` } : {});

// Status 0: there was no complete answer.
async function ask() {
  const late = setTimeout(showNoAnswer, LATE_MS, 'is slow to respond');
  try {
    const response = await fetch(new URL(`v1/overview${lacksHistory() ? '?history=1' : ''}`, location.origin + location.pathname),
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
  if (!body) return showNoAnswer(status ? `responds with status ${status}` : 'cannot be reached');
  overview = { ...body, atMs: Date.now() };
  showOverview();
}

byId('pause').addEventListener('click', () => {
  isPaused = !isPaused;
  setText('pause', isPaused ? 'Resume' : 'Pause');
  if (isPaused) showVerdict('neutral', 'Paused', `At ${shownAt}: ${overview.summary}`, overview);
  update();
});
byId('login').addEventListener('submit', (event) => {
  event.preventDefault();
  key = byId('key').value.trim();
  byId('key').value = '';
  update();
});
byId('only-failures').addEventListener('change', () => showDecisions(overview));
document.addEventListener('visibilitychange', update);
update();
