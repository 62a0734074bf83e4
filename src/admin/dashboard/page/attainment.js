// The share of requests within their TTFT target, by model and tenant.
import { byId, column, element, figure, filled, row, showTable } from './elements.js';
import { time, whole } from './format.js';

// It is rounded down, so that 100% means that there was no miss.
const attained = ({ share, unknown }) => `${unknown > 0 ? '≤ ' : ''}${(Math.floor(1000 * share) / 10).toFixed(1)}%`;

const COLUMNS = [
  column('text', 'Model', ({ model }) => element('bdi', {}, model)),
  column('text', 'Tenant', ({ tenant = '(all)' }) => element('bdi', {}, tenant)),
  column('number', 'Target', ({ source, target_ms }) => (source === 'client' ? 'by header' : time(target_ms))),
  column('number', 'Attained', attained),
  figure('Requests', ({ requests }) => requests, whole),
  figure('Missed', ({ missed }) => missed, whole),
  figure('Unknown', ({ unknown }) => unknown || undefined, whole),
  figure('Longest miss', ({ late }) => late?.longest_ms, time),
  figure('Attainable', ({ estimate }) => estimate?.attainable_ms, time),
  figure('Engines for target', ({ estimate }) => estimate?.target_engines || undefined, whole),
];

// A model with a single tenant needs no row for the total.
const rowsOf = ({ tenants, ...total }) => (tenants.length === 1 ? [{ ...total, ...tenants[0] }]
  : [total, ...tenants.map((tenant) => ({ model: total.model, source: total.source, ...tenant }))]);

export function showAttainment({ attainment = [] }) {
  const items = attainment.flatMap(rowsOf);
  const columns = filled(COLUMNS, items);
  byId('attaining').hidden = items.length === 0;
  showTable('attainment', columns, items.map((item) => row(columns, item)));
}
