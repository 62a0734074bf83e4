// An entry is what one request must add to the views: its access line, once the engines' ledgers have confirmed it.
import assert from 'node:assert/strict';

export const PROVIDER_MODEL = 'cloud';

// Any job at the worker may have won, since attempts can overlap.
const jobsAt = ({ jobs }, line, url) => jobs.filter((job) => (line.model === PROVIDER_MODEL ? job.engine === PROVIDER_MODEL : job.url === url));

// checkBill() compares the counts with what was due. This compares them with the workers to which they are credited.
export const checkEntry = (exchange) => {
  const [line] = exchange.lines;
  if (!line?.prompt_tokens) return;
  const isWhole = line.outcome === 'ok';
  const isDirect = isWhole && line.retries === 0;
  if (line.prompt_cached_tokens >= 0) {
    // A pair reports the hits of its prefill engine, or those of decode if there was nothing to hand over.
    const jobs = isDirect ? [line.prefill, line.worker].flatMap((url) => jobsAt(exchange, line, url)) : exchange.jobs;
    // An engine that is killed does not write down its hits.
    assert.ok(jobs.some((job) => job.event !== 'end' || job.cached_tokens === line.prompt_cached_tokens),
      `${line.prompt_cached_tokens} tokens count as cached, and the engine had ${jobs.map((job) => job.cached_tokens)}`);
  }
  if (isWhole && !line.estimated) {
    const agrees = (job) => job.prompt_tokens === line.prompt_tokens && job.output_tokens >= line.output_tokens;
    assert.ok(jobsAt(exchange, line, line.worker).some((job) => !isDirect || agrees(job)), `${line.worker} has not computed this response`);
  }
};

export const entryOf = (line, exchange) => {
  const { prompt_tokens: prompt = 0, output_tokens: output = 0, prompt_cached_tokens: cached = -1 } = line;
  const estimated = (part, tokens) => ([part, 'both'].includes(line.estimated) ? tokens : 0);
  const promptWorker = line.prefill || line.worker;
  return {
    status: line.status,
    isWhole: line.outcome === 'ok',
    isDirect: line.outcome === 'ok' && line.retries === 0,
    hasKey: exchange.request.mistake !== 'key',
    hasOwnTarget: exchange.request.targetMs > 0,
    ttftResult: line.ttft_result,
    tenant: line.tenant || '(none)',
    model: line.model,
    worker: line.worker,
    promptWorker,
    jobUrls: exchange.jobs.map(({ url }) => url),
    requests: 1,
    prompt,
    output,
    estimatedPrompt: estimated('prompt', prompt),
    estimatedOutput: estimated('output', output),
    reported: cached >= 0 ? prompt : 0, // prompt tokens whose hits the response told
    cached: Math.max(cached, 0),
    ledgerCached: cached >= 0 ? cached : Math.min(prompt, jobsAt(exchange, line, promptWorker).at(-1)?.cached_tokens ?? 0),
  };
};

export const sum = (items, name) => items.reduce((total, item) => total + item[name], 0);
export const where = (items, wanted) => items.filter((item) => Object.entries(wanted).every(([name, value]) => item[name] === value));
export const valuesOf = (items, name) => [...new Set(items.map((item) => item[name]))];

// The tokens of workers are those of responses that have begun.
export const served = (entries) => where(entries, { status: 200 });
