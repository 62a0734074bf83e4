// The dashboard: asks its node for the overview of the cluster every two seconds, and hands it to the parts of the page.
import { showDecisions, showEvents, showNodes, showQueues } from './activity.js';
import { showAttainment } from './attainment.js';
import { lacksHistory, showCharts } from './charts.js';
import { byId, element, patch, setText } from './elements.js';
import { age, clock } from './format.js';
import { showOverflow } from './overflow.js';
import { showPrefill } from './prefill.js';
import { showSessions } from './sessions.js';
import { showNames, showTenants } from './tenants.js';
import { showState, showVerdict } from './verdict.js';
import { showModels, showWorkers } from './workers.js';

const INTERVAL_MS = 2000;
const BACKGROUND_MS = 10000; // a hidden or paused page still asks, for its title and to notice that its node is gone
const LATE_MS = 6000; // until the figures are marked as old
const TIMEOUT_MS = 60000;
const LINKS = 5; // to other nodes
const PARTS = [showState, showCharts, showModels, showAttainment, showPrefill, showSessions, showQueues, showOverflow,
  showEvents, showTenants, showNames, showWorkers, showNodes, showDecisions];

let overview; // the one that is shown
let silence = ''; // why the node has not given a newer one
let isPaused = false;
let isAsking = false;
let timer;

// ---- the key ----

// Behind a proxy, several clusters may share an origin. Browsers that block storage throw.
const KEY_ITEM = `key ${location.pathname}`;
function withStorage(use) {
  try {
    return use(sessionStorage);
  } catch {
    return null;
  }
}

let key = withStorage((storage) => storage.getItem(KEY_ITEM)) ?? '';

// A header is bytes; keys are UTF-8.
const authorization = () => (key ? { authorization: `Bearer ${String.fromCharCode(...new TextEncoder().encode(key))}` } : {});

function showLogin() {
  withStorage((storage) => storage.removeItem(KEY_ITEM));
  showVerdict(key ? 'bad' : 'neutral', 'Key needed', key ? 'This key was not accepted.' : 'This node needs the key of an operator.');
  overview = undefined;
  isPaused = false;
  setText('pause', 'Pause');
  for (const id of ['cluster', 'pause', 'sign-out', 'outdated']) byId(id).hidden = true;
  byId('login').hidden = false;
  byId('key').focus();
}

// ---- how current the page is ----

const otherDashboards = ({ node, nodes }) => nodes
  .filter(({ name, dashboard_url = '' }) => name !== node && /^https?:\/\//.test(dashboard_url)).slice(0, LINKS)
  .map(({ name, dashboard_url }) => element('a', { href: dashboard_url }, name));

// The notice stays in view wherever the page is scrolled to, and the ages of events go on counting.
function showAge() {
  if (!overview || document.hidden) return;
  const lagMs = Date.now() - overview.atMs;
  const isOld = Boolean(silence) || isPaused || lagMs > LATE_MS;
  const links = silence ? otherDashboards(overview) : [];
  byId('cluster').className = isOld ? 'stale' : '';
  byId('outdated').hidden = !isOld;
  if (!isOld) return;
  byId('outdated').className = silence ? 'bad' : 'warning';
  patch(byId('outdated'), [
    element('strong', {}, `${isPaused ? 'Paused: this' : 'This'} data is ${age(lagMs / 1000)} old.`),
    new Text(` ${silence}${links.length > 0 ? ' Other nodes:' : ''}`), ...links]);
  showEvents(overview, lagMs);
  showDecisions(overview, lagMs);
}

function showPaused() {
  showVerdict('neutral', 'Paused', `At ${clock(overview.atMs)}: ${overview.summary}`, overview);
}

function showNoAnswer(what) {
  silence = `${location.host} ${what}.`;
  showVerdict('bad', 'No response',
    `${silence} Retrying; other nodes serve this page, too.${overview ? ` The data is from ${clock(overview.atMs)}.` : ''}`);
  showAge();
}

function showOverview(fresh) {
  silence = '';
  if (isPaused) {
    showPaused();
  } else if (document.hidden && overview) {
    showState(fresh);
  } else {
    overview = fresh;
    byId('login').hidden = true;
    byId('cluster').hidden = byId('pause').hidden = false;
    byId('sign-out').hidden = !key;
    setText('source', `Cluster ${overview.cluster_id}, seen from ${overview.node} at ${clock(overview.atMs)}`);
    for (const show of PARTS) show(overview);
  }
  showAge();
}

// ---- asking ----

const isInBackground = () => Boolean(overview) && (isPaused || document.hidden);

// Status 0: there was no complete answer.
async function ask() {
  const late = setTimeout(showNoAnswer, LATE_MS, 'is slow to respond');
  const query = lacksHistory() && !isInBackground() ? '?history=1' : '';
  try {
    const response = await fetch(new URL(`v1/overview${query}`, location.origin + location.pathname),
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
  if (isAsking) return;
  const askedWith = key;
  const wasInBackground = isInBackground();
  isAsking = true;
  const { status, body } = await ask();
  isAsking = false;
  // A response to the background lacks the history.
  if (key !== askedWith || (wasInBackground && !isInBackground())) return update();
  if (status === 401 || status === 403) return showLogin();
  timer = setTimeout(update, isInBackground() ? BACKGROUND_MS : INTERVAL_MS);
  if (!body) return showNoAnswer(status ? `responds with status ${status}` : 'cannot be reached');
  if (key) withStorage((storage) => storage.setItem(KEY_ITEM, key));
  showOverview({ ...body, atMs: Date.now() });
}

byId('pause').addEventListener('click', () => {
  isPaused = !isPaused;
  setText('pause', isPaused ? 'Resume' : 'Pause');
  if (isPaused && !silence) showPaused();
  showAge();
  if (!isPaused) update();
});
byId('sign-out').addEventListener('click', () => {
  withStorage((storage) => storage.removeItem(KEY_ITEM));
  key = '';
  location.reload();
});
byId('login').addEventListener('submit', (event) => {
  event.preventDefault();
  key = byId('key').value.trim();
  byId('key').value = '';
  update();
});
byId('only-failures').addEventListener('change', () => showDecisions(overview, Date.now() - overview.atMs));
document.addEventListener('visibilitychange', () => {
  showAge();
  if (!document.hidden && byId('login').hidden) update();
});
// A browser may stop a hidden tab altogether, and its title would then stay as it is.
document.addEventListener('freeze', () => { document.title = 'Grapevine'; });
setInterval(showAge, 1000);
update();
