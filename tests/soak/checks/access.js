// Each request has one access line, which says what its client saw.
import assert from 'node:assert/strict';
import { CALLERS } from '../features.js';

// A node may have no line for a request that it cannot have read, and loses its last lines when it is killed.
export const needsLine = ({ result, run, jobs }) =>
  run.endedBy !== 'SIGKILL' && (Boolean(result.status) || jobs.length > 0 || (result.isSent && !run.endedBy));

export const checkLine = (exchange) => {
  const { request, result, verdict, lines } = exchange;
  assert.ok(lines.length === 1 || (lines.length === 0 && !needsLine(exchange)), `it has ${lines.length} access lines`);
  if (lines.length === 0) return;
  const [line] = lines;
  assert.equal(line.path, request.path);
  if (request.mistake !== 'key') assert.equal(line.tenant ?? '', CALLERS[request.caller].tenant);
  if (result.status) assert.equal(line.status, result.status);
  if (verdict?.model) assert.equal(line.model, verdict.model);
  // vLLM's fingerprint comes with the counts, so an engine that breaks off just before them leaves an estimate.
  assert.ok(!verdict?.showsBreak || line.retries > 0 || line.estimated === 'both',
    'the answer has other counts or lacks its fingerprint, though no engine broke off');
  // A client that leaves cannot know how far the node had come.
  if (verdict && !result.hasLeft && !result.failure) {
    assert.equal(line.outcome === 'ok', verdict.ending === 'exact', `${verdict.ending} is logged as ${line.outcome}`);
  }
};
