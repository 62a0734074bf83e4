// Load from the openai SDK, whose connections are kept between requests and whose own retries are off. The clients know
// all nodes and go to the next one when a port is closed, as a client does whose name has several addresses.
//
// The load has a thread of its own. The SDK drops an idle connection before a draining node would, but only
// if its event loop is not held up by other tests.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads';
import OpenAI from 'openai';
import { startClients } from './answers.js';

const CLIENTS = 8;

export const clientOf = (url, apiKey) => new OpenAI({ baseURL: `${url}/v1`, apiKey, maxRetries: 0 });

export const chatOf = (number, tokens, stream) => ({
  model: 'mock-model', max_tokens: tokens, ignore_eos: true, stream,
  messages: [{ role: 'user', content: `conversation ${number % 30} `.repeat(30) }],
});

// The SDK takes a stream that just ends for a whole one. The mock sends one token in a chunk.
export const readWhole = async (stream, tokens) => {
  const choices = [];
  for await (const chunk of stream) choices.push(...chunk.choices);
  assert.equal(choices.filter(({ delta }) => delta.content).length, tokens);
  assert.equal(choices.at(-1).finish_reason, 'length');
};

const isRefused = (error) => error instanceof OpenAI.APIConnectionError &&
  /ECONNREFUSED/.test(`${error.cause?.code} ${error.cause?.cause?.code}`);

const send = async (clients, number) => {
  const body = chatOf(number, 1 + (number % 20), number % 3 === 0);
  const first = Math.floor(number / 3); // Each node gets streams, too.
  for (const i of clients.keys()) {
    try {
      const answer = await clients[(first + i) % clients.length].chat.completions.create(body);
      if (body.stream) await readWhole(answer, body.max_tokens);
      return;
    } catch (error) {
      assert.ok(isRefused(error), `${error.constructor.name} ${error.message} ${error.cause} ${error.cause?.cause}`);
    }
  }
  assert.fail('all ports were closed');
};

const runThread = ({ urls, key, perSecond }) => {
  const clients = urls.map((url) => clientOf(url, key));
  let answers = 0;
  const load = startClients(CLIENTS, async (number) => {
    await Promise.all([send(clients, number), sleep(CLIENTS * 1000 / perSecond)]);
    answers += 1;
  });
  parentPort.on('message', async ({ isOver }) => {
    if (isOver) await load.end();
    parentPort.postMessage({ answers, errors: load.errors });
  });
};

// Sends up to `settings.perSecond` requests. Each method returns the `answers` and `errors` so far.
export const startSdkLoad = (t, settings) => {
  const thread = new Worker(new URL(import.meta.url), { workerData: settings });
  t.after(() => thread.terminate());
  const tell = async (message) => {
    thread.postMessage(message);
    return (await once(thread, 'message'))[0];
  };
  return { progress: () => tell({}), end: () => tell({ isOver: true }) };
};

if (!isMainThread) runThread(workerData);
