// Numbers, times and names as the page writes them.

export const UNKNOWN = '–';

const known = (format) => (value) => (Number.isFinite(value) ? format(value) : UNKNOWN);
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
export const amount = known((value) => compact.format(value < 10 ? value.toPrecision(2) : value));
export const percent = known((share) => (share > 0 && share < 0.01 ? '<1%' : `${Math.round(100 * share)}%`));
export const time = known((ms) => (ms < 999.5 ? `${ms.toFixed(ms < 10 ? 1 : 0)} ms` : `${(ms / 1000).toFixed(1)} s`));
export const age = known((seconds) => {
  const [size, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([least]) => seconds >= 2 * least) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${unit}`;
});
export const sum = (items, valueOf) => items.reduce((total, item) => total + (valueOf(item) ?? 0), 0);
export const address = (url) => String(url).replace(/^http:\/\//, '');
export const whole = known((value) => Math.round(value).toLocaleString('en'));
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const plural = (count, noun) => `${whole(count)} ${noun}${count === 1 ? '' : 's'}`;

// Nodes give ages, and the page makes times of day of them, so that the clocks of nodes do not matter.
export const clock = (atMs) => new Date(atMs).toLocaleTimeString('en-GB');
export const since = (ageMs, nowMs) => (Number.isFinite(ageMs)
  ? `for ${age(ageMs / 1000)}${ageMs < 86400e3 ? `, since ${clock(nowMs - ageMs).slice(0, 5)}` : ''}` : '');

// "node-2" comes before "node-10".
export const naturally = new Intl.Collator('en', { numeric: true }).compare;

// The lists of items that have the same key, in the order of their first items.
export function grouped(items, keyOf) {
  const lists = new Map();
  for (const item of items) {
    const key = JSON.stringify(keyOf(item));
    if (!lists.has(key)) lists.set(key, []);
    lists.get(key).push(item);
  }
  return [...lists.values()];
}
