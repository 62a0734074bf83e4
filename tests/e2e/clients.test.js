// A client that works at an engine works through a node, with its default settings. These are the quick tests of what
// tests/agents shows with the real clients; the headers here are theirs.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { describe, test } from 'node:test';
import Anthropic from '@anthropic-ai/sdk';
import { BIN, startEngine, startNodeFor } from './cluster.js';
import { run, stop } from './programs.js';
import { REQUESTS, STREAM_PATHS, addWorker, follow, send, textOfFailed } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { APIS, PATHS, control, question } from './turns.js';
import { until } from './until.js';
import { OPERATOR_KEY, awaitKnownModel, sharedKey, sumOf } from './views.js';

const MODEL = 'mock-model';
const GO = { 'x-stainless-lang': 'go' };
const VERCEL = { 'user-agent': 'ai/6.0.347 ai-sdk/provider-utils/4.0.0 runtime/node.js/20' };
const KEYS = [...sharedKey(OPERATOR_KEY), '--tenant-api-key', 'team:key'];
const LANGCHAIN_CHUNK_TIMEOUT_S = 120;
const COMMENT_PATHS = STREAM_PATHS.filter((path) => path !== '/v1/messages');

const startMock = (t) => startEngine(t, '--kind', 'vllm', '--speed', '0');
const eventsAt = async (engine, path, body) => (await (await send(engine, path, body)).text()).match(/.*?\n\n/gs);
const beginStream = (response) => response.writeHead(200, { 'content-type': 'text/event-stream' });

// Every request waits here until its time is up, or until the test adds a worker.
const startEmptyNode = async (t, ...flags) => {
  const node = await startNodeFor(t, [], '--known-model', MODEL, '--worker-wait-secs', '600', ...flags);
  await awaitKnownModel(node, MODEL);
  return node;
};

describe('a long tool call', { concurrency: true }, () => {
  test('is by default held for less time than LangChain waits for an event', async () => {
    const { out } = await run(`${BIN}/grapevine`, ['--print-config']);
    const seconds = Number(/^max_held_tool_call_secs: (\S+)/m.exec(out)[1]);
    assert.ok(seconds > 0 && seconds <= LANGCHAIN_CHUNK_TIMEOUT_S - 30, `${seconds} s`);
  });

  for (const api of APIS) {
    test(`of ${api} reaches the client while it is written, once that time is up`, async (t) => {
      const mock = await startMock(t);
      await control(mock, 'turns', { turns: [{ calls: [{ name: 'f', arguments: { text: 'vine '.repeat(20) } }] }] });
      const events = await eventsAt(mock, PATHS[api], question(api, { max_tokens: 500, max_output_tokens: 500 }));
      const piece = events.findIndex((event) => event.includes('vine'));
      const engine = await startOwnEngine(t, MODEL, (request, response) => {
        beginStream(response).write(events.slice(0, piece).join(''));
        const writing = setInterval(() => response.write(events[piece]), 20);
        response.on('close', () => clearInterval(writing));
      });
      const node = await startNodeFor(t, [engine], '--max-held-tool-call-secs', '0.2');
      const client = follow(await send(node, PATHS[api], question(api)));
      await until('a piece of the call', () => client.text.includes('vine'));
    });
  }
});

describe('a keep-alive', { concurrency: true }, () => {
  const keptAlive = async (node, path, headers) => {
    const client = follow(await send(node, path, { stream: true }, { headers }));
    await until('two keep-alives', () => client.text.split('keep-alive').length > 2);
    return client;
  };
  const emptyEventsIn = (text) => text.match(/.*?\n\n/gs).filter((event) => !/^data:/m.test(event));

  test('is no empty event for openai-go, and stands apart from the next event for others', async (t) => {
    const node = await startEmptyNode(t, '--sse-keepalive-secs', '0.05');
    const go = await Promise.all(COMMENT_PATHS.map((path) => keptAlive(node, path, GO)));
    const others = await Promise.all(COMMENT_PATHS.map((path) => keptAlive(node, path)));
    await addWorker(node, await startMock(t));
    for (const client of [...go, ...others]) {
      assert.ok(await client.ended);
      assert.match(client.text, /"finish_reason": ?"|response\.(in)?complete/);
    }
    for (const { text } of go) assert.deepEqual(emptyEventsIn(text), []);
    for (const { text } of others) assert.doesNotMatch(text, /keep-alive\n[^\n]/);
  });

  test('for openai-go can follow output, and be followed by an error event', async (t) => {
    const mock = await startMock(t);
    for (const path of COMMENT_PATHS) {
      const events = await eventsAt(mock, path, { stream: true });
      let answer;
      const engine = await startOwnEngine(t, MODEL, (request, response) => {
        answer = beginStream(response);
        answer.write(events.slice(0, -2).join(''));
      });
      const node = await startNodeFor(t, [engine], '--sse-keepalive-secs', '0.05', '--stream-continuation', 'off');
      const client = follow(await send(node, path, { stream: true }, { headers: GO }));
      await until('two keep-alives behind output', () => /data:.*keep-alive.*keep-alive/s.test(client.text));
      answer.destroy();
      assert.equal(await client.ended, false, path);
      assert.match(client.text, /The response is incomplete/);
      assert.deepEqual(emptyEventsIn(client.text), []);
    }
  });
});

describe('an error of the node', { concurrency: true }, () => {
  test('has the form and the request id that the clients of Messages read', async (t) => {
    const node = await startNodeFor(t, [], '--known-model', MODEL, '--max-payload-size', '2048',
      ...KEYS, '--tenant-rate-limit', 'team=0.001');
    const refusals = [[401, 'wrong', {}], [413, 'key', { system: 'x'.repeat(4096) }], [503, 'key', {}], [429, 'key', {}]];
    const open = await startNodeFor(t, []);
    for (const [status, apiKey, members, target = node] of [...refusals, [400, 'key', { model: 1 }, open]]) {
      const client = new Anthropic({ baseURL: target.url, apiKey, maxRetries: 0 });
      const error = await client.messages.create({ model: MODEL, ...REQUESTS['/v1/messages'], ...members }).catch((e) => e);
      assert.equal(error.status, status, error.message);
      assert.equal(error.error.type, 'error', error.message);
      assert.deepEqual(Object.keys(error.error.error), ['message', 'type', 'code', 'param']);
      assert.equal(error.requestID, error.headers.get('x-request-id'));
    }
  });

  test('has that id at other paths of the SDK, as an answer has, and only once', async (t) => {
    const engine = await startOwnEngine(t, MODEL, (request, response) =>
      sendJson(response.setHeader('request-id', 'of-the-engine'), 200, { input_tokens: 1 }));
    const node = await startNodeFor(t, [engine]);
    const client = new Anthropic({ baseURL: node.url, apiKey: 'key', defaultHeaders: { 'x-request-id': 'mine' } });
    assert.equal((await client.models.retrieve('unknown').catch((error) => error)).requestID, 'mine');
    assert.equal((await client.messages.countTokens({ model: MODEL, messages: [] }))._request_id, 'mine');
    assert.equal((await send(node, '/tokenize')).headers.get('request-id'), 'of-the-engine');
  });

  test("names a wait below a minute, since Vercel's SDK ignores a longer one", async (t) => {
    const mock = await startMock(t);
    for (const limit of [['--tenant-rate-limit', 'team=0.001'], ['--tenant-token-limit', 'team=10']]) {
      const node = await startNodeFor(t, [mock], ...KEYS, ...limit);
      const waitsOf = async () => {
        const response = await send(node, '/v1/completions', { prompt: 'vine '.repeat(200) },
          { headers: { authorization: 'Bearer key' } });
        await response.text();
        const seconds = Number(response.headers.get('retry-after'));
        return response.status === 429 && [seconds, Number(response.headers.get('retry-after-ms') ?? seconds * 1000)];
      };
      const [seconds, ms] = await until('a refusal', waitsOf);
      assert.ok(seconds > 0 && seconds < 60 && ms < 60000, `${limit}: ${seconds} s, ${ms} ms`);
    }
  });

  test("behind a keep-alive is of the one type that Vercel's SDK retries", async (t) => {
    const node = await startEmptyNode(t, '--sse-keepalive-secs', '0.001');
    const typeFor = async (client) => {
      const headers = { 'x-llm-d-inference-ttl': '1s', ...client };
      const text = await textOfFailed(await send(node, '/v1/messages', { stream: true }, { headers }));
      return JSON.parse(/^event: error\ndata: (.*)/m.exec(text)[1]).error.type;
    };
    assert.deepEqual(await Promise.all([typeFor(VERCEL), typeFor({})]), ['overloaded_error', 'rate_limit_error']);
  });
});

describe('a stream whose engine lingers behind the last event', { concurrency: true }, () => {
  // With `lacking`, the engine keeps back that many events as well.
  const startLingering = async (t, flags = [], lacking = 0) => {
    const mock = await startMock(t);
    const streams = {};
    for (const path of STREAM_PATHS) {
      const events = await eventsAt(mock, path, { stream: true });
      streams[path] = events.slice(0, events.length - lacking).join('');
    }
    const engine = await startOwnEngine(t, MODEL, (request, response) => beginStream(response).write(streams[request.url]));
    const node = await startNodeFor(t, [engine], ...flags);
    const readAll = async (path, signal) => {
      const client = follow(await send(node, path, { stream: true }, { signal }));
      await until(`the events of ${path}`, () => client.text.length >= streams[path].length);
      return client;
    };
    return { node, streams, readAll };
  };
  const failuresAfter = async (node, count) => {
    const countOf = (api) => sumOf(node, `gv_http_requests_total{endpoint="${api}"`);
    await until('all requests are counted', async () =>
      (await Promise.all([...APIS, 'completions'].map(countOf))).reduce((a, b) => a + b) === count);
    return sumOf(node, 'gv_http_failures_total');
  };
  const leaveAll = async (readAll) => {
    for (const path of STREAM_PATHS) {
      const client = new AbortController();
      await readAll(path, client.signal);
      client.abort();
    }
  };

  test('is no failure if its client leaves then, in HTTP/1.1 or HTTP/2', async (t) => {
    const { node, streams, readAll } = await startLingering(t);
    await leaveAll(readAll);
    for (const path of STREAM_PATHS) {
      const session = connect(node.url);
      const request = session.request({ ':method': 'POST', ':path': path });
      request.end(JSON.stringify({ model: MODEL, stream: true, ...REQUESTS[path] }));
      let text = '';
      request.on('data', (bytes) => { text += bytes; });
      await until('all events', () => text === streams[path]);
      await once(session.destroy() ?? session, 'close');
    }
    assert.equal(await failuresAfter(node, 2 * STREAM_PATHS.length), 0);
  });

  test('is one if its client leaves an event earlier', async (t) => {
    const { node, readAll } = await startLingering(t, ['--stream-continuation', 'off'], 1);
    await leaveAll(readAll);
    assert.equal(await failuresAfter(node, STREAM_PATHS.length), STREAM_PATHS.length);
  });

  const expectWhole = async (clients, streams) => {
    let ended = 0;
    for (const client of clients) client.ended.then(() => { ended += 1; });
    await until('the ends of the responses', () => ended === clients.length);
    for (const [i, path] of STREAM_PATHS.entries()) {
      assert.deepEqual([await clients[i].ended, clients[i].text.replace(/^(: keep-alive|event: ping\n.*)\n\n/gm, '')],
        [true, streams[path]]);
      assert.ok(clients[i].text.endsWith(streams[path].slice(-40)), 'nothing follows the last event');
    }
  };

  test('ends in good order if its client stays', async (t) => {
    const { node, streams, readAll } = await startLingering(t, ['--sse-keepalive-secs', '0.2']);
    await expectWhole(await Promise.all(STREAM_PATHS.map((path) => readAll(path))), streams);
    assert.equal(await failuresAfter(node, STREAM_PATHS.length), 0);
  });

  test('gets no error when the node shuts down', async (t) => {
    const { node, streams, readAll } = await startLingering(t, ['--shutdown-grace-period-secs', '0']);
    const clients = await Promise.all(STREAM_PATHS.map((path) => readAll(path)));
    await stop(node);
    await expectWhole(clients, streams);
  });
});
