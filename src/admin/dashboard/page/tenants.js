// Who uses the cluster, and under which names of models.
import { CACHED_COLUMN, badge, bar, byId, column, element, figure, filled, note, remark, row, showTable } from './elements.js';
import { UNKNOWN, amount, naturally, percent, sum, time } from './format.js';

const NAME_ROWS = 50;
const NEAR_LIMIT_SHARE = 0.8; // the use of a tenant that is being refused swings below its limit

// ---- tenants ----

const usedShare = ({ tokens_per_min, token_limit }) => tokens_per_min / token_limit;
const isNearLimit = (tenant) => usedShare(tenant) >= NEAR_LIMIT_SHARE;
const estimatedShare = (tenant) => tenant.estimated_tokens / (tenant.prompt_tokens + tenant.output_tokens);

const tokens = (title, field) => column('number', title, (tenant) => `${tenant.estimated_tokens > 0 ? '≈ ' : ''}${amount(tenant[field])}`);

const TENANT_COLUMNS = [
  column('text', 'Tenant', (tenant) => [element('bdi', {}, tenant.name), ' ', isNearLimit(tenant) && badge('near its limit', 'warning'),
    ' ', tenant.waste && badge('wastes prefill', 'warning'), note(tenant.waste?.finding)]),
  tokens('Tokens/min', 'tokens_per_min'),
  figure('Limit/min', (tenant) => tenant.token_limit, amount),
  { ...figure('Of its limit', usedShare, percent),
    cell: (tenant) => (tenant.token_limit ? [bar(usedShare(tenant)), element('span', { class: 'load' }, percent(usedShare(tenant)))] : UNKNOWN) },
  figure('Requests', (tenant) => tenant.requests, amount),
  figure('Rate limited', (tenant) => tenant.limited, amount),
  tokens('Prompt', 'prompt_tokens'),
  CACHED_COLUMN,
  tokens('Output', 'output_tokens'),
  figure('Estimated', estimatedShare, percent),
];

export function showTenants({ tenants = [], has_more_tenants, prefill }) {
  const marked = tenants.map((tenant) =>
    ({ ...tenant, waste: prefill?.senders?.find((sender) => sender.is_wasteful && sender.tenant === tenant.name) }));
  const columns = filled(TENANT_COLUMNS, tenants);
  byId('spending').hidden = tenants.length === 0;
  showTable('tenants', columns, marked.map((tenant) => row(columns, tenant, isNearLimit(tenant) || tenant.waste ? 'warning' : '')),
    has_more_tenants && remark(columns, 'These use the most; “vinectl tenants” lists all.'));
}

// ---- model names ----

function targetsOf({ name, targets = [] }) {
  const total = sum(targets, ({ weight }) => weight);
  return (targets.length > 0 ? targets : [{ model: name, weight: 1 }]).map((target) => {
    const share = total > 0 ? target.weight / total : 1;
    return element('div', {}, bar(share), element('span', { class: 'load number' }, percent(share)), ' ', element('bdi', {}, target.model));
  });
}

const isFaulty = ({ fault, unknown_target }) => Boolean(fault || unknown_target);

const NAME_COLUMNS = [
  column('text', 'Name', ({ name, fault, unknown_target }) =>
    [name, note(fault), note(unknown_target && `no worker serves ${unknown_target}`)]),
  column('text', 'Goes to', targetsOf),
  column('text', 'Fallback', ({ fallbacks = [], fallback_wait_ms }) => (fallbacks.length === 0 ? UNKNOWN : [fallbacks.join(', then '),
    note(`as a fallback, when there is no worker${fallback_wait_ms > 0 ? ` or the queue time exceeds ${time(fallback_wait_ms)}` : ''}`)])),
];

export function showNames({ names = [] }) {
  byId('naming').hidden = names.length === 0;
  showTable('names', NAME_COLUMNS,
    [...names].sort((a, b) => isFaulty(b) - isFaulty(a) || naturally(a.name, b.name)).slice(0, NAME_ROWS)
      .map((name) => row(NAME_COLUMNS, name, isFaulty(name) ? 'warning' : '')),
    names.length > NAME_ROWS && remark(NAME_COLUMNS, `${names.length - NAME_ROWS} more; “vinectl models” lists all.`));
}
