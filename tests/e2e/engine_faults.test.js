// A failure of an engine is passed on neither as the client's fault nor as a whole answer, and a pause is no failure.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNode } from './cluster.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { answerProbe, listen } from './servers.js';
import { APIS, PATHS, control, essenceOf, eventsOf, isError, post, question, stream } from './turns.js';
import { until } from './until.js';
import { bearer, sharedKey, statsOf, workersOf } from './views.js';

const RARE_PROBES = ['--health-check-interval-secs', '3600'];
const untilReady = (router, count, key) => until('ready workers', async () =>
  (await workersOf(router, key)).filter((worker) => worker.is_healthy).length === count);
const drain = async (router, method = 'PUT') => {
  const [{ id }] = await workersOf(router);
  const response = await fetch(`${router.url}/grapevine/v1/drained/${id}`, { method });
  assert.ok(response.ok, await response.text());
};

// A server of the test `t` that answers with `answer`, and otherwise as an engine with one model.
const serve = (t, answer, owner = 'vllm') => listen(t, async (request, response) => {
  if (!await answer(request, response)) answerProbe(request, response, { id: 'mock-model', owned_by: owner });
});

describe('engines that have got another key', { concurrency: true }, () => {
  const bodies = { ...Object.fromEntries(APIS.map((api) => [PATHS[api], question(api)])),
    '/v1/completions': { model: 'mock-model', prompt: 'a' }, '/v1/embeddings': { model: 'mock-model', input: 'a' } };
  const ask = async (router, path, key) => {
    const headers = { ...bearer(key), 'content-type': 'application/json' };
    const response = await fetch(router.url + path, { method: 'POST', headers, body: JSON.stringify(bodies[path]) });
    return { status: response.status, text: await response.text() };
  };
  // It refuses with `lock.status` once that is set, and never drops a connection. A request must be the first to meet
  // the lock: after a refused probe, the node would send it none.
  const lockable = (t, lock) => serve(t, (request, response) => {
    lock.isMet ||= lock.status && request.method === 'POST';
    return lock.isMet && request.url.startsWith('/v1') && response.writeHead(lock.status).end('{"error":"Unauthorized"}');
  });
  const setups = {
    '--worker-api-key, 401': { status: 401, flags: ['--worker-api-key', 'old'] },
    '--worker-api-key, 403': { status: 403, flags: ['--worker-api-key', 'old'] },
    'the one --api-key': { status: 401, key: 'old', flags: [...sharedKey('old')] },
    'a tenant, whose key is not forwarded':
      { status: 401, key: 'sk-a', admin: 'old', flags: [...sharedKey('old'), '--tenant-api-keys', 'a:sk-a'] },
  };

  for (const [name, { status, key, admin = key, flags }] of Object.entries(setups)) {
    test(`are left for the one that has not: ${name}`, async (t) => {
      const lock = {};
      const urls = [await lockable(t, lock), await lockable(t, lock), (await startEngine(t, '--speed', '0')).url];
      const router = await startNode(t, '--worker-urls', ...urls, '--policy', 'round_robin', ...RARE_PROBES, ...flags);
      await untilReady(router, 3, admin);
      lock.status = status;
      const paths = Object.keys(bodies).flatMap((path) => Array(8).fill(path));
      for (const answer of await Promise.all(paths.map((path) => ask(router, path, key)))) {
        assert.equal(answer.status, 200, answer.text);
      }
      await untilReady(router, 1, admin);
      const page = await (await fetch(`${router.metrics}/metrics`, { headers: bearer(admin) })).text();
      assert.match(page, /^gv_upstream_errors_total\{.*cause="key"\} [1-9]/m);
    });
  }

  test('give an error of the server if no other is left', async (t) => {
    const lock = {};
    const router = await startNode(t, '--worker-urls', await lockable(t, lock), '--worker-api-key', 'old', ...RARE_PROBES);
    await untilReady(router, 1);
    lock.status = 401;
    const { status, text } = await ask(router, PATHS.chat);
    assert.deepEqual([status, JSON.parse(text).error.code], [502, 'upstream_key_refused']);
  });

  test('still tell a client that its own key is wrong', async (t) => {
    const lock = {};
    const router = await startNode(t, '--worker-urls', await lockable(t, lock), ...RARE_PROBES);
    await untilReady(router, 1);
    lock.status = 401;
    assert.deepEqual(await ask(router, PATHS.chat, 'its-own'), { status: 401, text: '{"error":"Unauthorized"}' });
  });
});

describe('a failure that SGLang wraps in the status 400 at /v1/responses', { concurrency: true }, () => {
  const failing = (t, message) => serve(t, (request, response) => request.url === PATHS.responses &&
    response.writeHead(400).end(JSON.stringify({ error: { message, type: 'invalid_request_error', code: 400 } })), 'sglang');
  const statusesAt = async (t, urls, ...flags) => {
    const router = await startNode(t, '--worker-urls', ...urls, '--policy', 'round_robin', '--retry-max-backoff-ms', '1',
      '--retry-initial-backoff-ms', '1', ...flags);
    await untilReady(router, urls.length);
    const ask = async () => (await post(router.url + PATHS.responses, question('responses', { stream: false }))).status;
    return [await ask(), await ask()];
  };
  for (const message of ['500: KV transfer has failed.', '503: The request queue is full.', '503: Another reason.']) {
    test(`is retried, or else has its true status: ${message}`, async (t) => {
      const [url, status] = [await failing(t, message), parseInt(message, 10)];
      assert.deepEqual(await statusesAt(t, [url, (await startEngine(t, '--speed', '0')).url]), [200, 200]);
      assert.deepEqual(await statusesAt(t, [url]), [status, status]);
      assert.deepEqual(await statusesAt(t, [url], '--disable-retries'), [status, status]);
    });
  }

  test('is told from a fault of the request that begins with a number', async (t) => {
    for (const message of ['5000: too many', '500 tokens are too many', '5']) {
      assert.deepEqual(await statusesAt(t, [await failing(t, message)]), [400, 400]);
    }
  });
});

// A tick of the health checks may see the drain, which hides the fault. So there are several rounds.
test('a worker that is drained and undrained during its health check keeps its kind', async (t) => {
  let held;
  let isHolding = false;
  const url = await serve(t, (request, response) => isHolding && request.url === '/kv_event_sources' && (held = response));
  const router = await startNode(t, '--worker-urls', url, '--health-check-interval-secs', '1', '--health-success-threshold', '1');
  await untilReady(router, 1);
  for (let round = 0; round < 4; round++) {
    [held, isHolding] = [undefined, true];
    await until('the last question of a health check', () => held);
    isHolding = false;
    await drain(router);
    await drain(router, 'DELETE');
    await until('the undrain', async () => (await workersOf(router))[0].status === 'pending' || held.destroyed);
    held.writeHead(404).end();
    await untilReady(router, 1);
    assert.equal((await workersOf(router))[0].runtime_type, 'vllm');
  }
});

describe('an engine that is restarted before the node reads its abort', { concurrency: true }, () => {
  const text = 'word '.repeat(60).trim();
  const startVllm = async (t, port, ...flags) => {
    const engine = await startEngine(t, '--kind', 'vllm', '--enable-prompt-token-ids', '--dev-mode', '--port', `${port}`, ...flags);
    await control(engine, 'turns', { turns: [{ text, calls: [{ name: 'f', arguments: { path: 'a' } }] }] });
    return engine;
  };
  // The answer begins at an engine that would take minutes for it. `disturb` acts while the node is paused.
  const disturbed = async (t, api, more, disturb) => {
    const port = await freePort();
    const slow = await startVllm(t, port, '--prefill-tps', '0', '--decode-ms', '1000');
    const fast = await startVllm(t, 0, '--speed', '0');
    const router = await startNode(t, '--worker-urls', slow.url, ...RARE_PROBES, '--worker-silence-timeout-secs', '0');
    await untilReady(router, 1);
    await until('an engine that is older than the error of its clock', async () =>
      Date.now() > 1100 + 1000 * /^process_start_time_seconds (\S+)/m.exec(await (await fetch(`${slow.url}/metrics`)).text())[1]);
    const answer = post(router.url + PATHS[api], question(api, more));
    await (more.stream ? answer : until('the request', async () => (await statsOf(slow)).in_flight === 1));
    assert.ok((await post(`${router.url}/workers`, { url: fast.url })).ok);
    await untilReady(router, 2);
    router.child.kill('SIGSTOP');
    await disturb(t, slow, port);
    router.child.kill('SIGCONT');
    return { response: await answer, fast };
  };
  const restart = async (t, engine, port) => {
    await stop(engine);
    await startVllm(t, port, '--speed', '0');
  };

  for (const api of APIS) {
    test(`has shut down, and the stream goes on: ${api}`, async (t) => {
      const { response, fast } = await disturbed(t, api, { stream: true }, restart);
      assert.deepEqual(essenceOf((await eventsOf(response)).events), essenceOf((await stream(fast.url, api)).events));
    });

    test(`has shut down, and the request is repeated: ${api}`, async (t) => {
      const { response } = await disturbed(t, api, { stream: false, stream_options: undefined }, restart);
      assert.match(await response.text(), new RegExp(text));
    });
  }

  test('is not taken for one whose operator has aborted the answer', async (t) => {
    const { response } = await disturbed(t, 'chat', { stream: true }, (_, engine) => post(`${engine.url}/abort_requests`, {}));
    assert.ok((await eventsOf(response)).events.some((event) => event.choices?.[0]?.finish_reason === 'abort'));
  });
});

describe('streams that cannot move stay at a live engine beyond the idle timeout', { concurrency: true }, () => {
  const chunk = (delta, reason) => `data: ${JSON.stringify({ id: 'a', object: 'chat.completion.chunk', created: 1,
    model: 'mock-model', choices: [{ index: 0, delta, finish_reason: reason }] })}\n\n`;
  const setups = {
    'with the default timeout for silence': {},
    'without that timeout': { flags: ['--worker-silence-timeout-secs', '0'] },
    'while it is drained': { act: drain },
    'though the node stands still for longer than that': {
      act: async (router) => {
        router.child.kill('SIGSTOP');
        await new Promise((resolve) => setTimeout(resolve, 2500));
        router.child.kill('SIGCONT');
      },
    },
  };
  for (const [name, { flags = [], act }] of Object.entries(setups)) {
    test(name, async (t) => {
      const held = [];
      let questions = 0;
      const url = await serve(t, (request, response) => {
        questions += held.length > 0 && request.url === '/v1/models';
        if (request.url !== PATHS.chat) return false;
        response.writeHead(200, { 'content-type': 'text/event-stream' }).write(chunk({ content: 'a' }, null));
        return held.push(response);
      }, 'somebody');
      const router = await startNode(t, '--worker-urls', url, '--stream-idle-timeout-secs', '2', ...RARE_PROBES, ...flags);
      await untilReady(router, 1);
      const responses = await Promise.all([true, false].map((logprobs) => post(router.url + PATHS.chat, question('chat', { logprobs }))));
      await act?.(router);
      await until('more than the timeout', () => questions >= 3 || held.some((response) => response.destroyed));
      for (const response of held) response.end(`${chunk({}, 'stop')}data: [DONE]\n\n`);
      for (const response of responses) assert.deepEqual((await eventsOf(response)).events.filter(isError), []);
    });
  }

  test('and are cut at one that answers nothing', async (t) => {
    let isFrozen = false;
    const url = await serve(t, (request, response) => {
      if (request.url !== PATHS.chat) return isFrozen;
      response.writeHead(200, { 'content-type': 'text/event-stream' }).write(chunk({ content: 'a' }, null));
      return (isFrozen = true);
    }, 'somebody');
    const router = await startNode(t, '--worker-urls', url, '--stream-idle-timeout-secs', '1', ...RARE_PROBES);
    await untilReady(router, 1);
    assert.ok(isError((await stream(router.url, 'chat', { logprobs: true })).events.at(-1)));
  });
});
