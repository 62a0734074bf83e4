// Nodes give vLLM's KV connectors what these need: transfer ids, the engine id of a rank, and each rank's ports.
// The stand-ins follow the sources of vLLM 0.36.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { describe, test } from 'node:test';
import { startEngine, startNode, startReadyNode } from './cluster.js';
import { makeFile } from './files.js';
import { freePort } from './ports.js';
import { STREAM_PATHS, send, sendChat } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { prose } from './sessions.js';
import { until } from './until.js';
import { awaitWorkers, read, statsOf, workersOf } from './views.js';
import { vinectlAt } from './vinectl.js';

const QUIET = ['--kv-events', 'off', '--stream-continuation', 'off', '--pd-skip-prefill-tokens', '0'];
const mock = (t, ...flags) => startEngine(t, '--speed', '0', '--kind', 'vllm', '--exact-tokens', ...flags);
const expectOk = async (sent) => {
  const response = await sent;
  assert.equal(response.status, 200, await response.text());
};

// Gives the mock engine at `url` a connector: `returned` maps the kv_transfer_params of a request to those of its
// response. `seen` has those of all requests, and `page` may rewrite the responses to probes.
const withConnector = async (t, { url }, returned = () => undefined) => {
  const engine = { seen: [], returned, page: (text) => text };
  engine.url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString() || undefined;
    const params = body && JSON.parse(body).kv_transfer_params;
    const headers = Object.entries(request.headers).filter(([name]) => name.startsWith('x-'));
    const answer = await fetch(url + request.url, { method: request.method, headers, body }).catch(() => null);
    if (!answer) return response.destroy();
    const text = await answer.text();
    if (params !== undefined) engine.seen.push(params);
    if (params && answer.ok) return sendJson(response, 200, { ...JSON.parse(text), kv_transfer_params: engine.returned(params) });
    return response.writeHead(answer.status, { 'content-type': answer.headers.get('content-type') ?? 'text/plain' }).end(engine.page(text));
  });
  return engine;
};

describe('transfer ids', { concurrency: true }, () => {
  const remote = { do_remote_prefill: true, do_remote_decode: false, remote_engine_id: 'p' };
  const push = (params) => (params.transfer_id ? { ...remote, transfer_mode: 'push' } : null);
  const startPair = async (t, returned, ...flags) => {
    const [prefill, decode] = await Promise.all([withConnector(t, await mock(t), returned), withConnector(t, await mock(t))]);
    const node = await startReadyNode(t, '--prefill', prefill.url, '--decode', decode.url, ...QUIET, ...flags);
    return { prefill, decode, node };
  };
  const idsAt = ({ seen }) => seen.map((params) => params?.transfer_id).filter(Boolean).sort();

  for (const protocol of ['auto', 'vllm']) {
    test(`the NixlPushConnector gets a new one on both legs of each request: ${protocol}`, async (t) => {
      const { prefill, decode, node } = await startPair(t, push, '--pd-protocol', protocol);
      await Promise.all(STREAM_PATHS.flatMap((path) => [1, 2, 3].map(() => expectOk(send(node, path)))));
      assert.equal(new Set(idsAt(prefill)).size, 3 * STREAM_PATHS.length);
      assert.deepEqual(idsAt(decode), idsAt(prefill));
      assert.ok(decode.seen.every((params) => params.remote_engine_id === 'p'));
      await vinectlAt(node, 'doctor');
      assert.ok(idsAt(prefill).length > 3 * STREAM_PATHS.length, 'the doctor sends them too');
      assert.deepEqual(idsAt(decode), idsAt(prefill));
    });
  }

  test('one response without parameters does not end them', async (t) => {
    const { prefill, decode, node } = await startPair(t, push);
    for (const returned of [push, () => null, push]) {
      prefill.returned = returned;
      await expectOk(sendChat(node, 'hello'));
    }
    assert.equal(idsAt(decode).length, 2);
  });

  test('a MooncakeConnector under the wrong protocol keeps one prompt, and a restart ends that verdict', async (t) => {
    const { prefill, decode, node } = await startPair(t, () => null, '--health-check-interval-secs', '0.1');
    for (let i = 0; i < 10; i++) await expectOk(sendChat(node, `hello ${i}`));
    assert.equal(idsAt(prefill).length, 1);
    prefill.returned = push;
    const restarted = Date.now() / 1000 + 2;
    prefill.page = (text) => text.replace(/^(process_start_time_seconds|vllm:prompt_tokens_created\S*) .*/gm, `$1 ${restarted}`);
    await until('a transfer', async () => {
      await expectOk(sendChat(node, 'hello'));
      return idsAt(decode).length > 0;
    });
  });

  test('a store gets none', async (t) => {
    const { prefill, node } = await startPair(t, () => null, '--pd-protocol', 'vllm-store');
    await expectOk(sendChat(node, 'hello'));
    assert.deepEqual([prefill.seen.length, idsAt(prefill)], [1, []]);
  });
});

describe('Mooncake with a prefill engine of four ranks', { concurrency: true }, () => {
  const startPair = async (t, engineFlags, ...flags) => {
    const engine = await mock(t, '--dp-size', '4', ...engineFlags);
    const [prefill, decode] = await Promise.all([withConnector(t, engine), withConnector(t, await mock(t))]);
    const ids = Object.fromEntries([0, 1, 2, 3].map((rank) => [rank, { engine_id: `e_dp${rank}` }]));
    const service = await listen(t, (_, response) => sendJson(response, 200, ids));
    const node = await startReadyNode(t, '--pd-protocol', 'vllm-mooncake', '--prefill', prefill.url, new URL(service).port,
      '--decode', decode.url, ...QUIET, ...flags);
    // Returns the engine id of the rank that has prefilled, and the one that decode got.
    const ask = async (number) => {
      const before = (await statsOf(engine)).rank_requests;
      await expectOk(sendChat(node, prose(number, 2000)));
      const rank = (await statsOf(engine)).rank_requests.findIndex((count, i) => count > before[i]);
      return [`e_dp${rank}`, decode.seen.at(-1)?.remote_engine_id];
    };
    return { prefill, decode, node, ask };
  };

  for (const flags of [...['round_robin', 'random', 'power_of_two', 'prefix_hash', 'cache_aware', 'prefix_cost']
    .map((policy) => ['--prefill-policy', policy]), ['--policy', 'round_robin', '--dp-aware']]) {
    test(`decode gets the engine id of the rank that has prefilled: ${flags.join(' ')}`, async (t) => {
      const { node, ask } = await startPair(t, [], ...flags);
      if (flags.includes('--dp-aware')) await awaitWorkers(node, 5);
      const used = new Set();
      for (let i = 0; i < 24; i++) {
        const [real, told] = await ask(i);
        assert.equal(told, real);
        used.add(real);
      }
      assert.ok(used.size > 1);
    });
  }

  for (const [name, kept, engineFlags, flags] of [['--rank-routing off', 0, [], ['--rank-routing', 'off']],
    ['an engine without metrics', 1, ['--disable-log-stats'], []]]) {
    test(`no id is guessed, and prefill is not left with the blocks: ${name}`, async (t) => {
      const { prefill, node, ask } = await startPair(t, engineFlags, ...flags);
      for (let i = 0; i < 8; i++) assert.equal((await ask(i))[1], undefined);
      assert.equal(prefill.seen.filter((params) => params.transfer_id).length, kept);
      await node.logged(/pair.lost_prefill.*data-parallel ranks/);
    });
  }

  test('the doctor names a rank also when it examines decode', async (t) => {
    const { decode, node } = await startPair(t, []);
    assert.doesNotMatch((await vinectlAt(node, 'doctor')).out, /bootstrap|\/query/);
    assert.ok(decode.seen.length > 0 && decode.seen.every((params) => params.remote_engine_id));
  });
});

// Servers on `count` ports in a row, which count their connections.
const listenInRow = async (t, count) => {
  let ports = [];
  while (ports.length < count) {
    const port = await freePort();
    ports = ports.at(-1) === port - 1 ? [...ports, port] : [port];
  }
  const [base] = ports;
  const servers = Array.from({ length: count }, (_, i) => {
    const server = createServer((socket) => { server.calls += 1; socket.on('error', () => {}).unref(); });
    t.after(() => server.close());
    return Object.assign(server.listen(base + i, '127.0.0.1'), { calls: 0 });
  });
  await Promise.all(servers.map((server) => once(server, 'listening')));
  return { base, servers };
};

test('ranks with their own HTTP addresses are each asked for events at their own port', async (t) => {
  const { base, servers } = await listenInRow(t, 4);
  const urls = await Promise.all([0, 1, 2, 3].map((rank) => listen(t, (request, response) => {
    if (request.url !== '/metrics') return answerProbe(request, response, { id: 'mock-model', owned_by: 'vllm' });
    return response.end(`vllm:cache_config_info{block_size="16",engine="${rank}",num_gpu_blocks="1000"} 1.0\n`);
  })));
  await startReadyNode(t, '--kv-events', `${base}`, '--worker-urls', ...urls);
  await until('four subscriptions', () => servers.reduce((sum, { calls }) => sum + calls, 0) >= 4);
  assert.deepEqual(servers.map(({ calls }) => calls), [1, 1, 1, 1]);
});

test('engines on one host with the same port for pulls are no source, but pull from others', async (t) => {
  const { urls } = await mock(t, '--count', '3', '--host-tokens', '100000', '--peer-port', '5710');
  const engines = await Promise.all(urls.map((url) => withConnector(t, { url })));
  const workers = engines.map(({ url }, i) => ({ url, labels: i === 2 ? { kv_pulls: '5712' } : {} }));
  const node = await startNode(t, '--kv-pulls', '5710', '--discovery-file', makeFile(JSON.stringify({ workers })));
  await until('three peers', async () => (await read(node, 'workers')).workers.filter((worker) => worker.kv_store?.kind === 'peers').length === 3);
  // Each engine in turn computes a prompt, and is drained before the prompt comes back.
  for (const [i, { url }] of engines.entries()) {
    for (const drained of [engines.filter((_, other) => other !== i), [{ url }]]) {
      for (const engine of drained) await vinectlAt(node, 'workers', 'drain', engine.url);
      await expectOk(sendChat(node, prose(i, 8000)));
      for (const engine of drained) await vinectlAt(node, 'workers', 'undrain', engine.url);
      await until('all are ready', async () => (await workersOf(node)).every((worker) => worker.is_healthy));
    }
  }
  const [first, second, third] = engines.map(({ seen }) => seen.map((params) => params.remote_kv_source.remote_port));
  assert.deepEqual([new Set([...first, ...second]), third], [new Set([5712]), []]);
});
