// What a page can ask for with `<!-- given: SCENE -->`. A scene returns when its nodes show what it has done.
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { stop } from '../programs.js';
import { longChat } from '../queues.js';
import { addWorker, chat } from '../requests.js';
import { until } from '../until.js';
import { metricsOf, read } from '../views.js';
import { ROOT } from './commands.js';
import { blocksOf, missingFrom } from './page.js';

// Engines that run 25 times as fast as real ones.
const DEMO_ENGINE = ['--capacity-tokens', '1050000', '--prefill-tps', '12000', '--decode-ms', '30', '--speed', '25'];

// Three nodes and four engines, as in the demo, and a fifth engine that no node lists.
const demo = async (stage) => {
  await stage.startEngines(4, ...DEMO_ENGINE);
  await stage.startNodes(3);
  await stage.startEngines(1, ...DEMO_ENGINE);
};

const STREAM = { stream: true, stream_options: { include_usage: true } };

const post = (node, body, headers) => fetch(`${node.url}/v1/chat/completions`, { method: 'POST', body, headers });

// The page reads this node's log as grapevine.log.
const showLog = (stage, node) => writeFileSync(`${stage.home}/grapevine.log`, node.log);

// The faults of docs/monitor/troubleshooting.md.
const FAULTS = {
  async 'dead-engines'(stage) {
    const engines = await stage.startEngines(2, ...DEMO_ENGINE);
    await stage.startNodes(3, '--health-check-interval-secs', '1');
    await Promise.all(engines.map((engine) => stop(engine, 'SIGKILL')));
    // "0 of 2 workers" is not enough: a node says so once any node avoids both. Its own probes must have failed.
    await stage.everyNodeSays(/^(?=.*0 of 3 nodes)(.*"state":"not_ready","reason":"health probe: connect){2}/s);
    await stage.vinectl('wait', '--for', 'converged');
  },

  async 'missing-flag'(stage) {
    const flags = [...DEMO_ENGINE, '--kind', 'vllm', '--exact-tokens', '--enable-prompt-tokens-details', '--kv-events', '0'];
    await stage.startEngines(3, ...flags, '--enable-prompt-token-ids');
    await stage.startEngines(1, ...flags);
    await stage.startNodes(3);
  },

  async 'spent-tokens'(stage) {
    await stage.startEngines(2, ...DEMO_ENGINE);
    const [node] = await stage.startNodes(1, '--trust-tenant-header', '--tenant-token-limit', 'acme=1000');
    await until('429', async () => (await chat(node, { headers: { 'x-smg-tenant-id': 'acme' } })).status === 429);
    await node.logged(/status=429/);
  },

  // 24 streams that last for minutes, at engines with 8 places in all.
  async 'full-engines'(stage) {
    await stage.startEngines(2, '--max-running', '4', '--decode-ms', '100');
    const [node] = await stage.startNodes(1, '--load-monitor-interval', '1', '--scaling-window-secs', '1');
    for (let i = 0; i < 24; i++) chat(node, { ...STREAM, content: `${i}`, max_tokens: 4000 }).catch(() => {});
    await stage.everyNodeSays(/Requests queue: [^"]* to the 2\./);
  },

  // The engine never ends its prefill of the first prompt.
  async 'long-prompts'(stage) {
    await stage.startEngines(1, '--prefill-tps', '1', '--batch-tokens', '16', '--capacity-tokens', '2000000');
    const [node] = await stage.startNodes(1);
    await until('the size of the cache', async () => (await read(node, 'workers')).workers[0].horizon_ms >= 0);
    for (let i = 0; i < 4; i++) post(node, longChat()).catch(() => {});
    await until('three that wait', async () => (await read(node, 'queues')).waiting === 3);
  },

  // Each prompt is repeated at once: misses of older prompts would only show that the cache is small.
  // The engine with a cache is added last, since it would get every request if it seemed faster.
  async 'no-cache'(stage) {
    await stage.startEngines(1, ...DEMO_ENGINE, '--capacity-tokens', '0');
    const [node] = await stage.startNodes(1);
    // The verdict takes about six prompts, however long a busy machine needs for them.
    for (let prompts = 0; ; prompts++) {
      const [worker] = (await read(node, 'workers')).workers;
      if (worker.prefix_caching === false) break;
      assert.ok(prompts < 100, `prefix caching is not found to be off: ${JSON.stringify(worker)}`);
      for (let i = 0; i < 8; i++) await chat(node, { content: `${prompts} vine `.repeat(400) });
    }
    const [engine] = await stage.startEngines(1, ...DEMO_ENGINE);
    await addWorker(node, engine);
    await until('its cache is known', async () =>
      (await read(node, 'workers')).workers.some((worker) => worker.url === engine.url && worker.status === 'ready' &&
        worker.estimates.cache_size.source === 'engine'));
  },

  async 'other-key'(stage) {
    const [engine] = await stage.startEngines(1, ...DEMO_ENGINE);
    await stage.startNodes(2);
    await stage.vinectl('keys', 'generate', `${stage.folder}/other.keys`);
    const node = await stage.startNode(['--worker-urls', engine.url, '--mesh-sync-timeout-secs', '1'], `${stage.folder}/other.keys`);
    await node.logged(/mesh\.refused.*\n/);
    await node.logged(/mesh\.alone.*\n/);
    showLog(stage, node);
  },

  async 'sick-engine'(stage) {
    await stage.startEngines(1, ...DEMO_ENGINE);
    const [sick] = await stage.startEngines(1);
    await fetch(`${sick.url}/_mock/fault`, { method: 'POST', body: '{"kind": "health_down", "count": 0}' });
    await stage.startNode(['--worker-urls', ...stage.engines.map(({ url }) => url)]);
    await stage.everyNodeSays(/^(?=.*1 of 2 workers).*health probe: status 503/s);
  },

  // The engine is killed in a stream with log-probabilities, which no other one can continue.
  async 'cut-stream'(stage) {
    const engines = await stage.startEngines(2, '--decode-ms', '100');
    const [node] = await stage.startNodes(1);
    const response = await post(node, JSON.stringify({ model: 'mock-model', stream: true, logprobs: true, max_tokens: 4000,
      messages: [{ role: 'user', content: 'Sing.' }] }));
    const stream = response.body.getReader();
    await stream.read();
    await stop(engines.find(({ url }) => url === response.headers.get('x-grapevine-worker')), 'SIGKILL');
    await node.logged(/outcome=cut.*\n/);
    showLog(stage, node);
  },
};

export const SCENES = {
  ...FAULTS,
  demo,

  // The README starts its own nodes.
  engines: (stage) => stage.startEngines(2, ...DEMO_ENGINE),

  async keyring(stage) {
    await demo(stage);
    copyFileSync(stage.keyring, `${stage.home}/mesh.keys`);
  },

  // The gauges for scaling appear with the first sample after a request.
  async demand(stage) {
    await demo(stage);
    const [node] = stage.nodes;
    assert.equal((await chat(node)).status, 200);
    await until('the need for an engine', async () =>
      /^gv_model_engines_needed.* 1$/m.test(await metricsOf(node)));
  },

  // The node of docs/serve/tenants.md and rate-limits.md. One prompt has exceeded the limit, so the tenant is refused for minutes.
  async tenants(stage) {
    const [engine] = await stage.startEngines(1, ...DEMO_ENGINE);
    const [keys, log] = ['tenant.keys', 'access.log'].map((name) => `${stage.home}/${name}`);
    const key = 'sk-4f1c9a7e5b2d8c3a6e0f';
    writeFileSync(keys, `acme@ci:${key}\n`, { mode: 0o600 });
    const node = await stage.startNode(['--worker-urls', engine.url, '--tenant-api-keys-file', keys,
      '--tenant-token-limit', 'acme=1000', '--access-log', log, '--log-json']);
    await stage.vinectl('workers', 'wait', engine.url, '--for', 'ready');
    assert.equal((await chat(node, { content: 'vine '.repeat(2400), headers: { authorization: `Bearer ${key}` } })).status, 200);
    await until('the access line', () => readFileSync(log, 'utf8').includes('"tenant":"acme"'));
  },

  // Nodes with the access of the service. mesh.keys is a copy of their ring.
  async operators(stage) {
    const [engine] = await stage.startEngines(1, ...DEMO_ENGINE);
    while (stage.nodes.length < 3) await stage.startNode(['--worker-urls', engine.url, '--admin-access', 'operators']);
    await stage.vinectl('wait', '--for', 'ready', '--nodes', '3');
    copyFileSync(stage.keyring, `${stage.home}/mesh.keys`);
  },

  // Since the start, each node's file got another timeout, and that of the first an option that needs a restart.
  async 'edited-files'(stage) {
    const [engine] = await stage.startEngines(1, ...DEMO_ENGINE);
    const files = [0, 1, 2].map((i) => `${stage.folder}/${i}.yaml`);
    for (const file of files) {
      writeFileSync(file, 'request_timeout_secs: 600\n');
      await stage.startNode(['--worker-urls', engine.url, '--config', file]);
    }
    await stage.vinectl('wait', '--for', 'ready', '--nodes', '3');
    files.forEach((file, i) => writeFileSync(file, `request_timeout_secs: 900\n${i === 0 ? 'block_bytes: 128\n' : ''}`));
  },

  // The tutorial's first terminal. That block cannot run with the others, since it never ends.
  async 'vinectl-demo'(stage) {
    const block = blocksOf(readFileSync(`${ROOT}/docs/start/quickstart.md`, 'utf8')).find(({ text }) => text === 'vinectl demo\n');
    assert.deepEqual(missingFrom(await stage.startVinectlDemo(), block.expected), []);
  },

  // Eight prompts, each sent to every node.
  async traffic(stage) {
    await demo(stage);
    for (const node of stage.nodes) {
      for (let i = 0; i < 8; i++) assert.equal((await chat(node, { content: `${i} vine `.repeat(400), stream: true })).status, 200);
      await stage.vinectl('wait', '--for', 'converged');
    }
  },
};
