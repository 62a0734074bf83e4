// The figures of the whole cluster, each with a chart of up to an hour. One cursor, moved by pointer or keys, reads all.
import { byId, element, note, patch, setText } from './elements.js';
import { age, amount, clock, percent, sum, time } from './format.js';

const HOUR_MS = 3600e3;
const SPANS_MS = [2, 10, 30, 60].map((minutes) => minutes * 60e3); // the shortest that holds all points is shown
const REACH_MS = 10000; // of the page's own points: those that are further apart are not joined
const WIDTH = 1000;
const HEIGHT = 100;

const shortTime = (ms) => (ms < 1000 ? `${amount(ms)} ms` : `${amount(ms / 1000)} s`);

const longest = ({ all_waiting, longest_wait_ms }) => (all_waiting && longest_wait_ms ? `; up to ${age(longest_wait_ms / 1000)}` : '');

const median = ({ most_wait: most, first_token_p50_ms }) =>
  (most ? `${most.queued} of ${most.open} are queued; median of all ${time(first_token_p50_ms)}` : 'median');

const withEstimate = (text, share) => (share ? `${text}; ${percent(share)} estimated` : text);

// `lines` are fields of a point: the second is dotted. The scale reaches `least` at least.
const CHARTS = [
  { title: 'Time to first token (TTFT)', lines: ['first_token_p50_ms', 'first_token_p95_ms'], format: time, tick: shortTime, least: 10,
    headline: ({ most_wait }) => most_wait && `> ${time(most_wait.p50_ms)}`,
    detail: (point) => `${median(point)}; ┄ p95 ${time(point.first_token_p95_ms)}` },
  { title: 'Inter-token latency (ITL)', lines: ['between_tokens_p50_ms', 'between_tokens_p95_ms'], format: time, tick: shortTime, least: 10,
    detail: (point) => `median; ┄ p95 ${time(point.between_tokens_p95_ms)}` },
  { title: 'In flight', lines: ['in_flight'], format: amount, least: 2, detail: () => 'at engines' },
  { title: 'Queued', lines: ['all_waiting', 'waiting'], format: amount, least: 2,
    detail: (point) => `┄ ${amount(point.waiting)} at nodes${longest(point)}` },
  { title: 'KV cache usage', lines: ['kv_usage'], format: percent, least: 1, detail: () => 'by running requests' },
  { title: 'Requests', lines: ['requests_per_s'], format: amount, least: 1, detail: () => 'per second' },
  { title: 'Failed', lines: ['failed_share'], format: percent, least: 0.02, detail: () => 'errors and truncated streams',
    isBad: (point) => point.failed_share >= 0.01 },
  { title: 'Cache hit rate', lines: ['hit_rate'], format: percent, least: 1,
    detail: (point) => (point.isPredicted ? 'as the nodes predict' : withEstimate('of prompt tokens', point.estimated?.hit_rate)) },
  { title: 'Input tokens', lines: ['input_tokens_per_s'], format: amount, least: 2,
    detail: (point) => withEstimate('per second', point.estimated?.input_tokens_per_s) },
  { title: 'Output tokens', lines: ['output_tokens_per_s'], format: amount, least: 2,
    detail: (point) => withEstimate('per second', point.estimated?.output_tokens_per_s) },
];

let points = []; // oldest first; the last one is the present
let spanMs;
let cursorAtMs; // undefined while the present is shown

const completed = (point) => ({
  ...point,
  all_waiting: point.waiting + (point.engine_waiting ?? 0),
  hit_rate: point.hit_rate ?? point.predicted_hit_rate,
  isPredicted: !('hit_rate' in point) && 'predicted_hit_rate' in point,
});

// At the start, and after a time in which the page did not ask or got no answer.
export const lacksHistory = () => !(Date.now() - points.at(-1)?.atMs <= REACH_MS);

// What the page has seen itself is finer than the history, and outlives nodes, so the history only fills its gaps.
function addHistory({ step_ms, points: past }, nowMs) {
  const added = past.map((point) => ({ ...completed(point), atMs: nowMs - point.age_ms, reachMs: 1.5 * step_ms }))
    .filter(({ atMs }) => !points.some((point) => Math.abs(point.atMs - atMs) < step_ms / 2));
  points = [...points, ...added].sort((a, b) => a.atMs - b.atMs);
}

function pointOf({ traffic = {}, nodes, groups, admission, most_wait, atMs }) {
  // A request at a prefill worker is at a decode worker, too.
  const answering = groups.filter(({ pool }) => pool !== 'prefill').flatMap(({ workers }) => workers);
  return completed({
    ...traffic,
    most_wait,
    atMs,
    reachMs: REACH_MS,
    in_flight: sum(answering, (worker) => worker.in_flight),
    waiting: sum(nodes, (node) => node.waiting) + (admission?.waiting ?? 0),
    engine_waiting: sum(groups, (group) => group.engine_waiting),
    kv_usage: Math.max(...groups.map((group) => group.kv_usage).filter(Number.isFinite)),
  });
}

// The next round number whose half is round, too.
function roundUp(value) {
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * [1, 2, 4, 6, 8, 10].find((factor) => factor * unit >= value * (1 - 1e-9));
}

const xOf = (atMs) => (WIDTH * (1 - (points.at(-1).atMs - atMs) / spanMs)).toFixed(1);

// Each stretch begins with a line of no length, so that a single point is a dot.
const pathOf = (field, top) => points.map((point, i) => {
  if (!Number.isFinite(point[field])) return '';
  const place = `${xOf(point.atMs)} ${(HEIGHT * (1 - point[field] / top)).toFixed(1)}`;
  const isJoined = Number.isFinite(points[i - 1]?.[field]) && point.atMs - points[i - 1].atMs <= Math.max(point.reachMs, points[i - 1].reachMs);
  return isJoined ? `L${place}` : `M${place}h0`;
}).join('');

const nearest = (atMs) =>
  points.reduce((best, point) => (Math.abs(point.atMs - atMs) < Math.abs(best.atMs - atMs) ? point : best));

// In a gap, the cursor has a time and no figures.
function pointAtCursor() {
  if (cursorAtMs === undefined) return points.at(-1);
  const point = nearest(cursorAtMs);
  return Math.abs(point.atMs - cursorAtMs) <= point.reachMs / 2 ? point : { atMs: cursorAtMs };
}

function tile({ title, lines, format, tick = format, least, headline, detail, isBad }, point) {
  const top = roundUp(Math.max(least, ...lines.flatMap((field) => points.map((each) => each[field]).filter(Number.isFinite))));
  const labels = (kind, texts) => element('div', { class: kind }, texts.map((text) => element('span', {}, text)));
  const endMs = points.at(-1).atMs;
  const value = headline?.(point) ?? format(point[lines[0]]);
  return element('div', {}, element('dt', {}, title), element('dd', {},
    element('strong', { class: isBad?.(point) ? 'bad' : '' }, value), ' ',
    note(`${cursorAtMs === undefined ? '' : `at ${clock(point.atMs)}: `}${detail(point)}`),
    element('div', {
      class: 'chart', role: 'slider', tabindex: 0, 'aria-label': `${title} over time`,
      'aria-valuemin': -spanMs / 1000, 'aria-valuemax': 0, 'aria-valuenow': Math.round((point.atMs - endMs) / 1000),
      'aria-valuetext': `${clock(point.atMs)}: ${value} ${detail(point)}`,
    },
    labels('scale', [tick(top), tick(top / 2), '0']),
    element('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', 'aria-hidden': true },
      element('path', { class: 'grid', d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join('') }),
      lines.map((field, i) => element('path', { class: i === 0 ? 'first' : 'second', d: pathOf(field, top) })),
      cursorAtMs !== undefined && element('path', { class: 'cursor', d: `M${xOf(point.atMs)} 0V${HEIGHT}` })),
    labels('times', [1, 0.5, 0].map((back) => clock(endMs - back * spanMs).slice(0, 5))))));
}

let presentText = '';

function draw() {
  if (cursorAtMs < points.at(-1).atMs - spanMs) cursorAtMs = points[0].atMs;
  const point = pointAtCursor();
  setText('window', cursorAtMs === undefined ? presentText : `at ${clock(point.atMs)}`);
  patch(byId('traffic'), CHARTS.map((chart) => tile(chart, point)));
}

export function showCharts(overview) {
  const { nodes, window_s, atMs } = overview;
  const reporting = nodes.filter((node) => node.traffic).length;
  presentText = `last ${age(window_s)}, ${reporting < nodes.length ? `${reporting} of ${nodes.length}` : 'all'} nodes`;
  if (overview.history) addHistory(overview.history, atMs);
  points = [...points.filter((point) => point.atMs >= atMs - HOUR_MS && point.atMs < atMs), pointOf(overview)];
  spanMs = SPANS_MS.find((span) => span >= atMs - points[0].atMs);
  draw();
}

function moveCursor(atMs) {
  if (atMs === cursorAtMs) return;
  cursorAtMs = atMs;
  draw();
}

function onPointer({ target, clientX }) {
  const box = target.closest('.chart')?.querySelector('svg').getBoundingClientRect();
  moveCursor(box && points.at(-1).atMs - spanMs * Math.min(1, Math.max(0, (box.right - clientX) / box.width)));
}

function onKey(event) {
  const step = { ArrowLeft: -1, ArrowRight: 1, PageDown: -10, PageUp: 10, Home: -Infinity, End: Infinity, Escape: Infinity }[event.key];
  if (!step || event.altKey || event.metaKey) return;
  event.preventDefault();
  moveCursor(points[Math.max(0, points.indexOf(nearest(cursorAtMs ?? points.at(-1).atMs)) + step)]?.atMs);
}

const traffic = byId('traffic');
traffic.addEventListener('pointermove', onPointer);
traffic.addEventListener('pointerdown', onPointer);
traffic.addEventListener('keydown', onKey);
// The browser has taken the touch for a scroll.
traffic.addEventListener('pointercancel', () => moveCursor(undefined));
// A finger leaves as soon as it is lifted; its cursor stays until the focus moves on.
traffic.addEventListener('pointerleave', ({ pointerType }) => pointerType === 'touch' || moveCursor(undefined));
traffic.addEventListener('focusout', ({ relatedTarget }) => traffic.contains(relatedTarget) || moveCursor(undefined));
