// `vinectl doctor` names what is missing, and nothing else. tests/engines has the same cases with real engines.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { describe, test } from 'node:test';
import { promisify } from 'node:util';
import { BIN, MESH, startEngine, startNode } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { startBehindName } from './named_cluster.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { send } from './requests.js';
import { listen, sendJson, startOwnEngine } from './servers.js';
import { until } from './until.js';
import { bearer, metricsOf, sharedKey } from './views.js';
import { expectRun, vinectl } from './vinectl.js';

const NO_EVENTS = ['--kv-events', 'off'];
const VLLM = ['--kind', 'vllm', '--enable-prompt-tokens-details', '--enable-prompt-token-ids'];

const get = async (url) => (await fetch(url, { headers: bearer('sesame') })).json();
const post = (url, body) => fetch(url, { method: 'POST', body: JSON.stringify(body) });
const workersOf = async (node) => (await get(`${node.url}/grapevine/v1/workers`)).workers;
const fault = (url, kind, more) => post(`${url}/_mock/fault`, { kind, count: 0, ...more });

const mock = (t, ...flags) => startEngine(t, '--speed', '0', '--exact-tokens', ...flags);

// A node that has judged `count` workers.
const startJudged = async (t, count, ...flags) => {
  const node = await startNode(t, ...flags);
  await until(`${count} workers`, async () =>
    (await workersOf(node)).filter((worker) => worker.is_healthy || worker.reason?.match(/API key|refuses/)).length === count);
  return node;
};
const nodeFor = (t, urls, ...flags) => startJudged(t, urls.length, ...flags, '--worker-urls', ...urls);

const doctor = (node, ...words) => vinectl(['--endpoint', node.url, 'doctor', '-o', 'json', '--timeout', '240', ...words]);

// "SUBJECT CHECK FLAG" of each place of each finding, once.
const linesOf = (findings) => [...new Set(findings.flatMap(({ check, flag, where }) =>
  where.map(({ subject }) => `${subject} ${check} ${flag}`)))].sort();

const expectFindings = (run, lines) => {
  assert.deepEqual(linesOf(run.json.findings), [...lines].sort(), run.all);
  assert.deepEqual(run.json.untried, []);
  assert.equal(run.code, lines.length > 0 ? 1 : 0);
  run.json.findings.forEach(({ lost, remedy, flag }) => assert.ok(lost && remedy.includes(flag ?? ''), remedy));
};

// Passes requests on to `url`, unless `answers` has dealt with them.
const startProxy = (t, url, answers) => listen(t, async (request, response) => {
  const body = Buffer.concat(await request.toArray().catch(() => []));
  if (answers(request, response, `${body}`)) return;
  await fetch(`${url}${request.url}`, { method: request.method, body: body.length > 0 ? body : undefined })
    .then(async (answer) => response.writeHead(answer.status).end(await answer.text())).catch(() => response.destroy());
});

// For each feature: the mock's flags with it and without it, and the findings without it.
const FEATURES = {
  vllm: {
    cache: [[], ['--capacity-tokens', '0'], 'prefix_cache --enable-prefix-caching'],
    usage: [['--enable-prompt-tokens-details'], [], 'cached_tokens --enable-prompt-tokens-details'],
    events: [['--kv-events', '0'], [], 'events --kv-events-config'],
    ids: [['--enable-prompt-token-ids'], [], 'continuation --enable-prompt-token-ids'],
    stats: [[], ['--disable-log-stats'], 'size --disable-log-stats', 'load --disable-log-stats'],
  },
  sglang: {
    cache: [[], ['--capacity-tokens', '0'], 'prefix_cache --disable-radix-cache'],
    usage: [[], ['--hide-cached-tokens'], 'cached_tokens --enable-cache-report'],
    events: [['--kv-events', '0'], [], 'events --kv-events-config'],
  },
  llamacpp: {
    cache: [[], ['--capacity-tokens', '0'], 'prefix_cache --no-cache-prompt'],
    load: [[], ['--no-slots'], 'load --metrics'],
  },
};
const CONTINUED = {
  vllm: ['chat', 'completions', 'responses', 'messages'],
  sglang: ['chat', 'completions', 'generate'],
  llamacpp: ['chat', 'completions'],
};

const subsetsOf = (names) => names.reduce((sets, name) => sets.flatMap((set) => [set, [...set, name]]), [[]]);

describe('engines', { concurrency: 4 }, () => {
  for (const [kind, features] of Object.entries(FEATURES)) {
    test(`of ${kind} with every combination of flags are each told what they lack`, async (t) => {
      const [urls, wanted] = [[], []];
      // Without its statistics, vLLM does not say that its cache is off.
      for (const lacks of subsetsOf(Object.keys(features)).filter((set) => !(set.includes('cache') && set.includes('stats')))) {
        const { url } = await mock(t, '--kind', kind, '--kv-tokens', '16384',
          ...Object.entries(features).flatMap(([name, flags]) => flags[lacks.includes(name) ? 1 : 0]));
        const visible = lacks.filter((name) => !(lacks.includes('cache') && ['usage', 'events'].includes(name)));
        wanted.push(...visible.flatMap((name) => features[name].slice(2)).map((line) => `${url} ${line}`));
        urls.push(url);
      }
      const node = await nodeFor(t, urls);
      const run = await doctor(node);
      const isNote = (line) => line.includes(' events ');
      expectFindings(run, wanted.filter((line) => !isNote(line)));
      assert.deepEqual(linesOf(run.json.notes), wanted.filter(isNote).sort());
      const good = await doctor(node, urls[0]);
      expectFindings(good, []);
      const [{ continues }] = good.json.engines;
      assert.deepEqual(Object.keys(continues).filter((api) => continues[api]), CONTINUED[kind]);
    });
  }

  test('that lack nothing have no finding, whatever their kind, blocks, context, model or answers', async (t) => {
    replaceFile(`${folder}/turns.json`, JSON.stringify({ turns: [{ reasoning: 'Is it so or not?', text: 'It is.' }], newlines: true }));
    const engines = await Promise.all([
      ...['1', '128', '2096'].map((tokens) => [...VLLM, '--block-tokens', tokens]),
      ...['openai', 'trtllm', 'ollama'].map((kind) => ['--kind', kind]),
      [...VLLM, '--turns', `${folder}/turns.json`], ['--turns', `${folder}/turns.json`], ['--context-tokens', '256'],
      ['--kind', 'vllm', '--older-vllm', '--enable-prompt-tokens-details'], [...VLLM, '--model', 'größer/x y,adapter'],
    ].map((flags) => mock(t, ...flags)));
    const embedder = await startOwnEngine(t, 'embedder', (_, response) => sendJson(response, 404, {}));
    const run = await doctor(await nodeFor(t, [...engines, embedder].map(({ url }) => url), ...NO_EVENTS));
    expectFindings(run, []);
    for (const { checks, continues } of run.json.engines.filter(({ kind }) => kind in FEATURES)) {
      assert.ok(checks.prefix_cache && checks.cached_tokens && continues.chat, run.all);
    }
    assert.equal((await get(`${engines[5].url}/_mock/stats`)).prompt_tokens, 0, 'Ollama would load a model');
  });

  test('that send their events to another host are told to listen', async (t) => {
    const { url } = await mock(t, ...VLLM);
    const sources = { 0: { publisher: 'zmq', endpoint: `tcp://localhost:${await freePort()}` } };
    const proxy = await startProxy(t, url, (request, response) => request.url === '/kv_event_sources' && (sendJson(response, 200, sources), true));
    const run = await doctor(await nodeFor(t, [proxy]));
    expectFindings(run, []);
    assert.deepEqual(linesOf(run.json.notes), [`${proxy} events --kv-events-config`]);
    assert.match(run.all, /it connects to its endpoint/);
  });

  test('with ranks are tried once, and need no flag', async (t) => {
    const urls = [(await mock(t, '--dp-size', '4')).url, (await mock(t, ...VLLM, '--dp-size', '4')).url];
    for (const [count, ...flags] of [[2], [8, '--dp-aware']]) {
      const run = await doctor(await startJudged(t, count, ...flags, ...NO_EVENTS, '--worker-urls', ...urls));
      expectFindings(run, []);
      assert.deepEqual([run.json.engines.length, run.json.notes], [2, []]);
    }
  });

  test('are shown the key that requests would have, which is never printed', async (t) => {
    const { url } = await mock(t, '--worker-api-key', 'sesame');
    await Promise.all([[true, '--worker-api-key', 'sesame'], [true, ...sharedKey('sesame')],
      [false, ...sharedKey('sesame'), '--api-key', 'second'],
      [false, '--worker-api-key', 'sesame-2'], [false], [false, '--disable-health-check']].map(async ([isGood, ...flags]) => {
      const run = await doctor(await nodeFor(t, [url], ...NO_EVENTS, ...flags));
      expectFindings(run, isGood ? [] : [`${url} key --worker-api-key-file`]);
      assert.doesNotMatch(run.all, /sesame/);
    }));
  });

  test('that pass their health checks but refuse the key, fail, or lack the tokenizer are named', async (t) => {
    const { urls } = await mock(t, ...VLLM, '--count', '3');
    await fault(urls[0], 'error', { status: 401 });
    await fault(urls[1], 'error', { status: 500 });
    urls[2] = await startProxy(t, urls[2], (request, response) => request.url === '/tokenize' && response.writeHead(404).end());
    expectFindings(await doctor(await nodeFor(t, urls, ...NO_EVENTS)),
      [`${urls[0]} key --worker-api-key-file`, `${urls[1]} answer null`, `${urls[2]} continuation null`]);
  });

  test('whose token counts contradict their tokenizer are told both numbers', async (t) => {
    const [byBytes, withIds] = await Promise.all([startEngine(t, '--speed', '0'), mock(t, ...VLLM)]);
    const node = await nodeFor(t, [byBytes.url, withIds.url], ...NO_EVENTS);
    const { json: { notes }, all } = await doctor(node, byBytes.url);
    assert.match(notes[0].where[0].detail, /counted \d+ tokens in the resumed prompt, but .* have \d+$/, all);
    const run = await doctor(node, withIds.url);
    expectFindings(run, []);
    assert.deepEqual(run.json.notes, []);
  });

  test('behind a proxy that hides their metrics are not told to change a flag', async (t) => {
    const url = await startProxy(t, (await mock(t, ...VLLM)).url, (request, response) => request.url === '/metrics' && response.writeHead(404).end());
    expectFindings(await doctor(await nodeFor(t, [url], ...NO_EVENTS)), [`${url} load null`]);
  });

  test('that are so full that they evict each prompt at once lack no flag', async (t) => {
    const uncached = { prompt_tokens: 99, prompt_tokens_details: { cached_tokens: 0 } };
    const urls = await Promise.all([
      [VLLM, uncached, '/metrics', 'vllm:num_requests_running 1\nvllm:num_requests_waiting 9\nvllm:cache_config_info{block_size="16",num_gpu_blocks="9"} 1\n'],
      [[], { prompt_tokens: 99 }, '/v1/loads', JSON.stringify({ loads: [{ num_waiting_reqs: 9 }] })],
      [['--kind', 'llamacpp', '--max-running', '4'], uncached, '/slots', JSON.stringify(Array(4).fill({ is_processing: true }))],
    ].map(async ([flags, usage, path, load]) => startProxy(t, (await mock(t, ...flags)).url, (request, response) =>
      request.method === 'POST' ? response.end(JSON.stringify({ usage })) : request.url.startsWith(path) && response.end(load))));
    const { json, code } = await doctor(await nodeFor(t, urls, ...NO_EVENTS, '--stream-continuation', 'off'));
    assert.deepEqual([json.findings, linesOf(json.untried), code], [[], urls.map((url) => `${url} engine null`).sort(), 4]);
  });

  test('that are asked for by URL get their finding while they are down or drained', async (t) => {
    const { url } = await mock(t, '--hide-cached-tokens');
    const down = `http://127.0.0.1:${await freePort()}`;
    const node = await nodeFor(t, [url, down], ...NO_EVENTS);
    expectFindings(await doctor(node, down), [`${down} ready null`]);
    const { id } = (await workersOf(node)).find((worker) => worker.url === url);
    await fetch(`${node.url}/grapevine/v1/drained/${id}`, { method: 'PUT' });
    await until('the drain', async () => (await get(`${node.url}/grapevine/v1/status`)).workers.regular.draining === 1);
    expectFindings(await doctor(node), [`${down} ready null`]);
    expectFindings(await doctor(node, new URL(url).host), [`${down} ready null`, `${url} cached_tokens --enable-cache-report`]);
  });

  test('that are slow and publish no events are healthy, and the wait is not silent', async (t) => {
    const { url } = await mock(t, ...VLLM);
    const node = await nodeFor(t, [url], '--worker-freeze-timeout-secs', '0');
    await post(`${url}/_mock/speed`, { percent: 0 });
    const running = promisify(execFile)(`${BIN}/vinectl`, ['--endpoint', node.url, 'doctor', '--timeout', '120']);
    running.child.stderr.once('data', () => post(`${url}/_mock/speed`, { percent: 100 }));
    const { stdout, stderr } = await running;
    assert.match(stderr, /still testing the engines after 5 s/);
    assert.match(stdout, /^note: The engine announces no KV cache events[^]*--kv-events-config[^]*^healthy: 0 findings/m);
  });

  test('whose events do not arrive are told from those that publish none', async (t) => {
    const { url } = await mock(t, '--kv-events', '0');
    const node = await nodeFor(t, [url], '--kv-events', `${await freePort()}`);
    await until('a subscription', async () => (await workersOf(node))[0].kv_events_state === 'silent');
    expectFindings(await doctor(node), [`${url} events --kv-events`]);
  });

  test('that are full or break at any one request are untried, and lack no flag', async (t) => {
    const engine = await mock(t, ...VLLM);
    const failures = [(response) => response.writeHead(429).end(), (response) => response.writeHead(503).end(), (response) => response.destroy()];
    let [count, failing] = [0, 0];
    const url = await startProxy(t, engine.url, (request, response) =>
      request.method === 'POST' && ++count === failing && failures[count % failures.length](response));
    const node = await nodeFor(t, [url], ...NO_EVENTS);
    expectFindings(await doctor(node), []);
    t.diagnostic(`${count} POSTs`);
    assert.ok(count <= 40);
    for (failing = count; failing > 0; failing--) {
      count = 0;
      const { findings } = await (await post(`${node.url}/grapevine/v1/doctor`, {})).json();
      // A request is sent again if a connection that was used before breaks.
      assert.deepEqual(findings.map(({ level }) => level), count > failing ? [] : ['untried'], `request ${failing}`);
    }
  });

  test('are all tried though there are more than go at once, and the output stays short', async (t) => {
    const urls = (await Promise.all([1, 2, 3, 4, 5].map(() => mock(t, '--count', '52', '--capacity-tokens', '1024')))).flatMap((engine) => engine.urls);
    const odd = await mock(t, '--hide-cached-tokens');
    const run = await doctor(await nodeFor(t, [...urls, odd.url], '--stream-continuation', 'off'), '-o', 'table');
    expectRun(run, 1, /mock-model +260 +yes +yes +yes/, /and 256 more/, /1 node and 261 engines/,
      /report cached tokens[^]*no KV cache events[^]*DEGRADED: 1 finding/,
      new RegExp(`cached tokens.\n  at: +${odd.url}\n  lost: .*\n  do: +Start the engine with --enable-cache-report`));
    assert.ok(run.out.split('\n').length < 25, run.out);
  });

  test('that hang end the run in time; a node has four runs at once, and stops during them', async (t) => {
    let waiting = 0;
    const { url } = await startOwnEngine(t, 'hung', () => { waiting += 1; });
    const [hasty, node] = await Promise.all([nodeFor(t, [(await startOwnEngine(t, 'hung', () => {})).url]),
      nodeFor(t, [url])]);
    expectRun(await doctor(hasty, '--timeout', '1', '-o', 'table'), 4, /untried: /, /PARTIAL: 0 findings/);
    const run = () => post(`${node.metrics}/grapevine/v1/doctor`, { timeout_ms: 1e300 });
    const runs = Promise.allSettled([1, 2, 3, 4].map(run));
    await until('four runs', () => waiting === 4);
    assert.equal((await run()).status, 503);
    assert.equal(await stop(node), 0);
    await runs;
  });

  test('are tried without a trace in tries, estimates, breakers and bills, and providers not at all', async (t) => {
    const { urls } = await mock(t, ...VLLM, '--count', '2');
    await fault(urls[1], 'error', { status: 500 });
    let asked = 0;
    const provider = await listen(t, (_, response) => { asked += 1; sendJson(response, 401, {}); });
    const node = await nodeFor(t, urls, ...NO_EVENTS, '--cb-failure-threshold', '1', '--provider', `paid=${provider}/v1`,
      '--provider-model', 'cloud=paid:large');
    const state = async () => [await get(`${node.url}/grapevine/v1/trees`).then(({ trees }) => trees),
      await get(`${node.url}/grapevine/v1/tenants`).then(({ tenants }) => tenants),
      (await workersOf(node)).map(({ breaker, blocks, trust, prefill_bytes_per_s: speed }) => [breaker, blocks, trust, speed]),
      (await metricsOf(node)).match(/^gv_(upstream_errors|stream_|\w*tokens_total).* [1-9]\d*$/gm)];
    const before = await state();
    expectFindings(await doctor(node), [`${urls[1]} answer null`]);
    expectRun(await doctor(node, 'cloud'), 2, /no worker has the URL or model 'cloud'/);
    assert.deepEqual(await state(), before);
    assert.equal(asked, 0);
    await (await send(node, '/v1/completions', { prompt: 'long '.repeat(999) })).text();
    assert.notDeepEqual(await state(), before);
  });
});

describe('pairs', { concurrency: true }, () => {
  const pairNode = (t, count, protocol, ...flags) => startJudged(t, count, '--pd-disaggregation', '--pd-protocol', protocol, ...NO_EVENTS, ...flags);

  test('of SGLang: only the prefill engine with a wrong bootstrap port or without a flag is named', async (t) => {
    const role = ['--role', 'prefill', '--bootstrap-port', '0', '--pd-timeout-ms', '60000'];
    const [good, closed, mute] = [await mock(t, ...role), await mock(t, ...role), await mock(t, ...role, '--hide-cached-tokens')];
    const decode = await mock(t, '--role', 'decode', '--capacity-tokens', '0', '--count', '3');
    const run = await doctor(await pairNode(t, 6, 'sglang', '--prefill', good.url, '--prefill', mute.url,
      '--prefill', closed.url, `${await freePort()}`, ...decode.urls.flatMap((url) => ['--decode', url])));
    expectFindings(run, [`${closed.url} handover null`, `${mute.url} cached_tokens --enable-cache-report`]);
    assert.equal(run.json.engines.filter(({ checks }) => checks.handover).length, 5);
  });

  test('of vLLM: a prefill engine without a connector is named, and one without a partner', async (t) => {
    const [prefill, decode] = await Promise.all(['prefill', 'decode'].map((role) => mock(t, ...VLLM, '--role', role, '--pd-protocol', 'vllm', '--bootstrap-port', '0')));
    const [plain, lonely] = [await mock(t, ...VLLM), await mock(t, ...VLLM, '--model', 'other')];
    const node = await pairNode(t, 4, 'vllm', '--decode', decode.url, ...[prefill, plain, lonely].flatMap(({ url }) => ['--prefill', url]));
    expectFindings(await doctor(node), [`${plain.url} handover --pd-protocol`, `${lonely.url} handover null`]);
  });

  test('are listed with prefill before decode, whatever their addresses', async (t) => {
    const [a, b] = (await mock(t, ...VLLM, '--count', '2')).urls;
    for (const [prefill, decode] of [[a, b], [b, a]]) {
      const node = await pairNode(t, 2, 'vllm', '--decode', decode, '--prefill', prefill);
      assert.match((await vinectl(['--endpoint', node.url, 'doctor', '--timeout', '240'])).all, /\nvllm +prefill .*\nvllm +decode /);
    }
  });

  test('of vLLM with a store must share it', async (t) => {
    const { urls: [sharing, apart] } = await mock(t, ...VLLM, '--count', '2');
    const decode = await startProxy(t, sharing, () => false);
    const node = await pairNode(t, 3, 'vllm-store', '--prefill', sharing, '--prefill', apart, '--decode', decode);
    expectFindings(await doctor(node), [`${apart} handover --pd-protocol`]);
  });

  test('of vLLM with Mooncake need the bootstrap service', async (t) => {
    const { urls: [good, closed] } = await mock(t, ...VLLM, '--count', '2');
    const { url: behind } = await mock(t, ...VLLM, '--role', 'decode');
    const service = await listen(t, (_, response) => sendJson(response, 200, { 0: { engine_id: 'first' } }));
    const ids = new Set();
    const decode = await startProxy(t, behind, (_, __, body) => { if (body) ids.add(JSON.parse(body).kv_transfer_params.remote_engine_id); });
    const node = await pairNode(t, 3, 'vllm-mooncake', '--prefill', good, new URL(service).port, '--prefill', closed, `${await freePort()}`, '--decode', decode);
    expectFindings(await doctor(node), [`${closed} handover null`]);
    assert.deepEqual([...ids], ['first']);
  });
});

describe('nodes', { concurrency: true }, () => {
  test('with limits that reach nobody, or a worker that is down, are named', async (t) => {
    const { url } = await mock(t);
    const limits = (...items) => items.flatMap((item) => ['--tenant-token-limit', `${item}=90000`]);
    const down = `http://127.0.0.1:${await freePort()}`;
    expectFindings(await doctor(await nodeFor(t, [url, down], ...NO_EVENTS, ...limits('*'))),
      ['tenant * limits --tenant-api-keys', `${down} ready null`]);
    const node = await nodeFor(t, [url], ...NO_EVENTS, ...sharedKey('sesame'), '--tenant-api-keys', 'acme:secret',
      ...limits('*', 'acme', 'acme:mock-model', 'acme:mock-*', 'acme:mock', 'acme:llama-*'));
    expectFindings(await doctor(node), ['mock', 'llama-*'].map((model) => `tenant acme, model ${model} limits --tenant-token-limit`));
    assert.equal((await fetch(`${node.url}/grapevine/v1/doctor`, { method: 'POST', body: '{}', headers: bearer('secret') })).ok, false);
  });

  test('that differ in an option are named, and each sees the events that one of them receives', async (t) => {
    const { url } = await mock(t, '--kv-events', '0');
    const cluster = await startBehindName(t, { options: (name) => [`worker_urls: [${url}]`, `retry_max_retries: ${name === 'c' ? 2 : 3}`] });
    expectRun(await cluster.byName('wait', '--for', 'ready', '--nodes', '3'), 0);
    for (const [name, node] of Object.entries(cluster.nodes)) {
      const run = await doctor(node);
      expectFindings(run, ['retry-max-retries options null']);
      assert.deepEqual(run.json.findings[0].where.map(({ detail }) => detail), ['3 on a, b', '2 on c']);
      assert.deepEqual([run.json.tried_from, run.json.engines[0].checks.events], [name, true]);
    }
  });

  test('whose seeds lead nowhere are named, unlike one that is its own only seed', async (t) => {
    const { url } = await mock(t);
    const port = await freePort();
    const first = await nodeFor(t, [url], ...NO_EVENTS, '--mesh-host', '127.0.0.1', '--mesh-port', `${port}`, '--seeds', `127.0.0.1:${port}`);
    const lost = await nodeFor(t, [url], ...NO_EVENTS, ...MESH, '--node-name', 'lost', '--seeds', `127.0.0.1:${await freePort()}`);
    await until('the alarm', async () => (await get(`${lost.url}/grapevine/v1/status`)).mesh.alarms.length > 0);
    expectFindings(await doctor(lost), ['lost seeds --seeds']);
    expectFindings(await doctor(first), []);
  });

  test('report a provider that has refused a client', async (t) => {
    const provider = await listen(t, (_, response) => sendJson(response, 401, {}));
    const node = await startJudged(t, 0, '--provider', `paid=${provider}/v1`, '--provider-model', 'cloud=paid:large', '--allow-providers-without-tenant');
    expectFindings(await doctor(node), []);
    await (await send(node, '/v1/chat/completions', { model: 'cloud' })).text();
    expectFindings(await doctor(node), ['cloud provider null']);
  });

  test('that lack the route, or fail during the run, leave the engines untried', async (t) => {
    const node = await nodeFor(t, [(await mock(t)).url]);
    const through = async (refuses) => doctor({ url: await startProxy(t, node.url, (request, response) =>
      request.url.includes('/doctor') && refuses(request, response)) }, '-o', 'table');
    expectRun(await through((_, response) => response.writeHead(404).end()), 4, /No node has tested/, /--enable-cache-report/);
    expectRun(await through(({ method }, response) => method === 'POST' && response.writeHead(504).end()), 4, /did not finish/, /504/);
  });

  test('refuse a request that makes no sense', async (t) => {
    const node = await startJudged(t, 0, '--node-name', 'empty');
    for (const body of [[], { timeout_ms: 0 }, { timeout_ms: 'soon' }, { only: 3 }]) {
      assert.equal((await post(`${node.url}/grapevine/v1/doctor`, body)).status, 400);
    }
    expectRun(await doctor(node, 'one', 'two'), 2, /at most one argument/);
    expectFindings(await doctor(node), ['empty ready --worker-urls']);
  });
});
