// Bills equal what the engines computed. README.md has the rules in words.
import assert from 'node:assert/strict';
import { usageOf } from './answers.js';

// An estimate may be off by a quarter, and by the few events that open and close the parts of an answer.
const ESTIMATE_SHARE = 0.25;
const FRAMING_TOKENS = 8;

const checkCount = (what, billed, isEstimate, least, most = least) => {
  const [from, to] = isEstimate
    ? [least * (1 - ESTIMATE_SHARE) - FRAMING_TOKENS, most * (1 + ESTIMATE_SHARE) + FRAMING_TOKENS]
    : [least, most];
  assert.ok(billed >= from && billed <= to,
    `${billed} ${what} tokens are billed${isEstimate ? ' as an estimate' : ''}, and ${least} to ${most} are due`);
};

const isEstimated = (line, part) => [part, 'both'].includes(line.estimated);

// An engine that breaks off between its last token and its counts leaves a whole answer, which needs no retry. The
// ledger shows that: the job is marked, or has no end since its engine was killed. Or the soak has interrupted it.
const isDisturbed = ({ jobs, sentAt, endedAt }, line) => line.retries > 0 || jobs.some((job) => job.role !== 'prefill'
  && (job.broken || job.event !== 'end' || job.interruptions.some((at) => at >= sentAt && at <= endedAt)));

const checkWholeAnswer = (exchange, line, usage, computed) => {
  const { verdict } = exchange;
  const billed = { prompt: line.prompt_tokens, output: line.output_tokens };
  assert.ok(computed >= usage.output, `the engines have computed only ${computed} of ${usage.output} tokens`);
  if (verdict.ending === 'exact' && verdict.toldUsage.prompt) assert.deepEqual(billed, verdict.toldUsage);
  assert.ok(!line.tenant || !line.estimated || isDisturbed(exchange, line), 'a tenant has an estimate for an undisturbed answer');
  if (isEstimated(line, 'output')) {
    // It counts events, and the tags around reasoning and tool calls have none.
    checkCount('output', billed.output, true, verdict.pieceCount, usage.output);
  } else {
    // What a continuation has added to the estimate of the prompt is missing from the output.
    checkCount('prompt and output', billed.prompt + billed.output, false, usage.prompt + usage.output);
  }
};

export const checkBill = async (soak, exchange) => {
  const { request, verdict, jobs, lines: [line] } = exchange;
  if (!line || !verdict) return;
  if (!line.prompt_tokens && !line.output_tokens) {
    assert.ok(line.outcome !== 'ok' && verdict.pieceCount === 0, 'an answer is not billed');
    return;
  }
  assert.ok(line.status === 200 || line.outcome === 'client_gone', `a request that got ${line.status} is billed`);

  const usage = verdict.usage ?? await usageOf(soak, request, line.model);
  const computed = jobs.filter((job) => job.role !== 'prefill').reduce((sum, job) => sum + job.output_tokens, 0);
  checkCount('prompt', line.prompt_tokens, isEstimated(line, 'prompt'), usage.prompt);
  if (line.outcome === 'ok') {
    checkWholeAnswer(exchange, line, usage, computed);
  } else if (request.body.stream) {
    checkCount('output', line.output_tokens, Boolean(line.estimated), verdict.pieceCount, Math.min(computed, usage.output));
  } else {
    checkCount('output', line.output_tokens, false, 0, computed);
  }
};

// What a node tells of its tenants is the sum of its access lines.
export const addToBills = (bills, line) => {
  if (!line.prompt_tokens) return;
  const tenant = line.tenant || '(none)';
  bills[tenant] = (bills[tenant] ?? 0) + line.prompt_tokens + line.output_tokens;
};

export const checkTallies = async (node) => {
  const tallies = {};
  for (const row of (await node.admin('GET', '/grapevine/v1/tenants')).models) addToBills(tallies, row);
  assert.deepEqual(tallies, node.run.bills, `the tokens of tenants at ${node.name}, and in its access log`);
};
