// Engines that sample as real ones do: the words of a response follow from its seed and from their position in that
// engine's own output. So a response that another engine resumes in the middle differs from an undisturbed one.
import { setTimeout as sleep } from 'node:timers/promises';
import { answerProbe, listen, sendJson } from './servers.js';

export const WORDS = 12;
const event = (value) => `data: ${JSON.stringify(value)}\n\n`;

const chunk = (choice) => event({ id: 'a', created: 1, model: 'mock-model', choices: [{ index: 0, finish_reason: null, ...choice }] });
const generated = (ids, count, isLast) => `data: {"text": "${ids.map((id) => ` w${id}`).join('')}", "output_ids": [${ids.join(', ')}], ` +
  `"meta_info": {"id": "a", "finish_reason": ${isLast ? '{"type": "stop"}' : null}, "prompt_tokens": 1, "completion_tokens": ${count}}}\n\n`;
const textOf = (ids) => ids.map((id) => ` w${id}`).join('');

// Of each API: the request for a seed, the event with the words `from` to `to` of `ids`, and the text in all events.
export const APIS = {
  chat: {
    path: '/v1/chat/completions',
    body: (seed) => ({ messages: [{ role: 'user', content: 'a' }], seed }),
    write: (ids, from, to) => chunk({ delta: { content: textOf(ids.slice(from, to)) }, finish_reason: to === ids.length ? 'stop' : null }),
    read: (events) => events.map(({ choices }) => choices?.[0].delta.content ?? '').join(''),
  },
  completions: {
    path: '/v1/completions',
    body: (seed) => ({ prompt: 'a', max_tokens: 99, seed }),
    write: (ids, from, to) => chunk({ text: textOf(ids.slice(from, to)), finish_reason: to === ids.length ? 'stop' : null }),
    read: (events) => events.map(({ choices }) => choices?.[0].text ?? '').join(''),
  },
  'generate with deltas': {
    path: '/generate',
    body: (seed) => ({ text: 'a', sampling_params: { sampling_seed: seed } }),
    write: (ids, from, to) => generated(ids.slice(from, to), to, to === ids.length),
    read: (events) => events.map(({ text, output_ids: ids }) => (text === textOf(ids ?? []) ? text : text ? '?' : '')).join(''),
  },
  'generate with whole texts': {
    path: '/generate',
    body: (seed) => ({ text: 'a', sampling_params: { sampling_seed: seed } }),
    write: (ids, from, to) => generated(ids.slice(0, to), to, to === ids.length),
    read: (events) => events.findLast(({ text }) => text).text,
  },
};

// The ways in which an engine ends a stream early.
export const ENDS = {
  close: (response) => response.socket.end(),
  error: (response) => response.end(`${event({ error: { message: 'EngineCore encountered an issue.', code: 500 } })}data: [DONE]\n\n`),
  nothing: (response) => response.end(),
};

// Set `api`, and `plans` for the next requests, whichever engines get them. A plan may have `after`, the words before it
// calls `end`, `step`, the words in an event, `drift`, which changes the sampled words, and `pause`, which it awaits after
// each event. `asked` has the URLs of the engines that got a request.
export const startSamplingEngines = async (t, count, owner = 'sglang') => {
  const fleet = { api: APIS.chat, plans: [], asked: [] };
  const answer = async (url, request, response) => {
    const text = Buffer.concat(await request.toArray().catch(() => [])).toString();
    if (request.method !== 'POST') return answerProbe(request, response, { id: 'mock-model', owned_by: owner });
    if (request.url !== fleet.api.path) return sendJson(response, 404, {});
    const body = JSON.parse(text);
    const { after, end, step = 1, drift = 0, pause } = fleet.plans.shift() ?? {};
    const seed = body.seed ?? body.sampling_params?.sampling_seed ?? 0;
    const ids = Array.from({ length: WORDS - (text.match(/ w\d/g) ?? []).length }, (_, i) => (seed + 2) * 100 + i + drift);
    fleet.asked.push(url);
    response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders();
    for (let from = 0; from < Math.min(after ?? Infinity, ids.length) && !response.destroyed; from += step) {
      response.write(fleet.api.write(ids, from, Math.min(from + step, ids.length)));
      await pause?.(url);
    }
    await sleep(0);
    return end ? end(response) : response.end('data: [DONE]\n\n');
  };
  fleet.urls = await Promise.all(Array.from({ length: count }, async () => {
    const url = await listen(t, (request, response) => answer(url, request, response));
    return url;
  }));
  return fleet;
};

// Streams a response from `node` while the engines follow `plans`. `error` is the message of an error event.
export const sample = async (node, fleet, seed, ...plans) => {
  Object.assign(fleet, { plans, asked: [] });
  const body = JSON.stringify({ model: 'mock-model', stream: true, ...fleet.api.body(seed) });
  const response = await fetch(node.url + fleet.api.path, { method: 'POST', body });
  let raw = '';
  for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
    raw += text;
    if (/"error".*\n\n/.test(raw)) break;
  }
  const events = [...raw.matchAll(/^data: (\{.*)$/gm)].map(([, json]) => JSON.parse(json));
  return { text: fleet.api.read(events), error: events.at(-1).error?.message, hasStopped: raw.includes('"stop"') };
};
