// The result of a request for its TTFT target agrees with its times and its end, and the metric with the access log.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { where } from './audit/entries.js';
import { countersOf, totalOf } from './audit/figures.js';

// A request that is to leave a stalled worker waits in the queue while that worker still has it. If it stays after all,
// its first token may have been computed during the queue time.
const hasStayed = (line, nodes) => new RegExp(`"request\\.stayed".*"request_id":"${line.request_id}"`)
  .test(readFileSync(`${nodes.find(({ name }) => name === line.node).path}.log`, 'utf8'));

export const checkTarget = ({ request, lines: [line] }, nodes) => {
  if (!line) return;
  const { ttft_result: result, ttft_target_ms: targetMs } = line;
  const said = `the result is '${result}' for a target of ${targetMs} ms`;
  if (result === 'met') assert.ok(line.status === 200 && line.ttft_ms > 0 && line.ttft_ms <= targetMs, said);
  if (result === 'unknown') assert.ok(!request.body.stream && line.total_ms >= targetMs, said);
  if (line.outcome !== 'ok' || line.status !== 200 || !line.prompt_tokens) return;
  assert.ok(result && targetMs === (request.targetMs ?? targetMs), said);
  if (line.ttft_ms < targetMs) assert.equal(result, 'met', said);
  if (line.queue_ms > targetMs) assert.ok(result === 'missed' || (result === 'unknown' && hasStayed(line, nodes)), said);
};

// The access log has the result for the client's target, if the request has one.
export const checkAttainment = async (node) => {
  const counters = await countersOf(node);
  for (const result of ['met', 'missed', 'unknown']) {
    assert.equal(totalOf(counters, 'ttft_target_requests', { source: 'client', result }),
      where(node.run.entries, { hasOwnTarget: true, ttftResult: result }).length, `${node.name}: targets of clients, ${result}`);
  }
};
