// Not one byte of a caller that may not leave reaches the provider, and the nodes agree on what has.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { CALLERS, PROVIDER_KEY } from '../features.js';

// Every head must be that of a request that may leave, so a node's own questions count as findings too.
export const checkArrivals = ({ cluster: { provider }, exchanges }) => {
  const leaks = provider.leaks.splice(0);
  const strays = [];
  for (const { id, mode } of provider.arrivals.splice(0)) {
    const exchange = exchanges.get(id);
    exchange?.atProvider.push(mode);
    if (!CALLERS[exchange?.request.caller]?.mayLeave) strays.push(`${id} of ${exchange?.request.caller}`);
  }
  assert.ok(strays.length + leaks.length === 0, `the provider got ${strays.length} requests that may not leave, and a `
    + `private prompt or a key ${leaks.length} times:\n${[...strays.slice(0, 5), ...leaks.slice(0, 5)].join('\n')}`);
};

// The check before the first byte is the last of three, and should never have anything to do.
export const checkNodeLog = (node) => {
  const log = readFileSync(`${node.path}.log`, 'utf8');
  assert.ok(!log.includes('provider.request_stopped'), `${node.name} has routed a request to a provider that it may not use`);
  assert.ok(!log.includes(PROVIDER_KEY), `${node.name} has logged the provider's key`);
};

// Restarts lose nothing: the day's count has at least what was billed today by nodes that were not killed.
export const checkDailyCount = async ({ nodes }) => {
  const today = new Date().toISOString().slice(0, 10);
  const counts = await Promise.all(nodes.map(async (node) => (await node.admin('GET', '/grapevine/v1/tenants')).providers[0].tokens_today));
  const billed = nodes.flatMap(({ runs }) => runs).filter(({ endedBy }) => endedBy !== 'SIGKILL')
    .reduce((sum, run) => sum + (run.providerTokens[today] ?? 0), 0);
  assert.ok(new Set(counts).size === 1 && counts[0] >= billed, `the nodes count ${counts} tokens today, and have billed ${billed}`);
};

export const addToDailyCount = ({ run, sentAt, lines: [line] }) => {
  if (line?.model !== 'cloud' || !line.prompt_tokens) return;
  const day = sentAt.toISOString().slice(0, 10);
  run.providerTokens[day] = (run.providerTokens[day] ?? 0) + line.prompt_tokens + line.output_tokens;
};
