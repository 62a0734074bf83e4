// Clusters that followed the manual of 0.7.0 are upgraded under load by the changelog's steps, and lose no request and
// no state. The nodes get what a user gives them, and no setting that keeps an old behavior.
import assert from 'node:assert/strict';
import { appendFileSync, copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, answerTo, assertWhole, startClients } from './answers.js';
import { BIN, needsRelease, releaseOf, startEngine, startNode } from './cluster.js';
import { makeFile, makeFolder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { ENVIRONMENT, run, stop } from './programs.js';
import { startProvider } from './providers.js';
import { NODES, answerOfAny } from './restarts.js';
import { sendJson } from './servers.js';
import { prose } from './sessions.js';
import { runStages } from './shared_state.js';
import { readUntil, until } from './until.js';
import { bearer, read, statsOf } from './views.js';

const OLD = releaseOf('0.7.0');
const PROVIDER_TOKENS = 1000; // of each response
const DAY_MS = 86_400_000;

// The engines are listed, drained, and added by an operator.
const prepare = async (t, ...engineFlags) => {
  await until('the day is not about to end', () => Date.now() % DAY_MS < DAY_MS - 600_000, 610);
  const [listed, drained, added] = await Promise.all(NODES.map(() => startEngine(t, '--decode-ms', '2', ...engineFlags)));
  const provider = await startProvider(t);
  provider.answer = (request, response) => sendJson(response, 200, { usage: { prompt_tokens: PROVIDER_TOKENS, completion_tokens: 0 } });
  const ports = [];
  for (const i of NODES) ports[i] = { http: await freePort(), mesh: await freePort(), metrics: await freePort() };
  return { t, listed, drained, added, provider, ports, env: { XDG_STATE_HOME: makeFolder() }, nodes: [], requestCount: 0,
    models: ['mock-model', 'coder'] };
};

const start = async (cluster, programs, i, ...flags) => {
  const { http, mesh, metrics } = cluster.ports[i];
  const node = await startNode(cluster.t, { programs, env: cluster.env, isRingless: true }, '--port', http, '--mesh-port', mesh,
    '--prometheus-port', metrics, '--drain-settle-secs', '1', ...cluster.flagsOf(i), ...flags);
  await until(`${node.name} is ready`, async () => (await fetch(`${node.metrics}/readiness`)).ok);
  cluster.nodes[i] = Object.assign(node, { programs });
};

// Runs the vinectl of a node's own release, with the key that operators have at the time.
const vinectlAt = async (cluster, i, ...words) => {
  const { url, programs } = cluster.nodes[i];
  const key = cluster.adminKey ? ['--api-key-file', makeFile(cluster.adminKey)] : [];
  const { code, out, err } = await run(`${programs}/vinectl`, ['--endpoint', url, '--timeout', '60', ...key, ...words], { env: ENVIRONMENT });
  assert.equal(code, 0, `vinectl ${words.join(' ')}\n${out}${err}`);
  return out;
};
const awaitThree = (cluster, i) => vinectlAt(cluster, i, 'wait', '--for', 'ready', '--nodes', '3');

const askProvider = async (cluster, i) => {
  const { status, text } = await answerTo(cluster.nodes[i].url, { model: 'cloud', agent: false, headers: bearer(cluster.callers[0]) });
  assert.equal(status, 200, text);
};

const writeState = async (cluster, ...fields) => {
  await vinectlAt(cluster, 0, 'workers', 'add', cluster.added.url, ...fields);
  await vinectlAt(cluster, 1, 'workers', 'drain', cluster.drained.url);
  await vinectlAt(cluster, 2, 'models', 'alias', 'coder', 'mock-model');
  for (const i of NODES) await askProvider(cluster, i);
};

const expectState = async (cluster) => {
  const { listed, drained, added, provider, models, nodes, adminKey } = cluster;
  const wanted = JSON.stringify({
    workers: [`${listed.url} ready`, `${drained.url} draining`, `${added.url} ready`].sort(),
    rules: models.slice(1),
    tokens: provider.got.filter(({ method }) => method === 'POST').length * PROVIDER_TOKENS,
  });
  for (const node of nodes) {
    await readUntil(async () => JSON.stringify({
      workers: (await read(node, 'workers', adminKey)).workers.map(({ url, status }) => `${url} ${status}`).sort(),
      rules: (await read(node, 'models', adminKey)).rules.map(({ name }) => name).sort(),
      tokens: (await read(node, 'tenants', adminKey)).providers[0].tokens_today,
    }), (found) => found === wanted);
  }
};

// Each caller asks in all APIs, by the model's name and by its alias. A scraper reads the metrics of the nodes that run.
const underLoad = async (cluster, work) => {
  const { callers, models, ports } = cluster;
  const clients = startClients(6, async (number) => {
    const asked = { ...KINDS[number % KINDS.length], model: models[Math.floor(number / 7) % models.length],
      prompt: prose(`${cluster.requestCount++}`, 2000), headers: bearer(callers[Math.floor(number / NODES.length) % callers.length]) };
    assertWhole(await answerOfAny(cluster, number, asked));
    await sleep(50);
  });
  const scraper = startClients(1, async (number) => {
    const response = await fetch(`http://127.0.0.1:${ports[number % NODES.length].metrics}/metrics`, { headers: bearer(cluster.readerKey) })
      .catch(() => null);
    await response?.text().catch(() => '');
    assert.ok(response?.ok ?? true, `a scrape has got ${response?.status}`);
    await sleep(300);
  });
  await work().finally(() => Promise.all([clients.end(), scraper.end()]));
  assert.deepEqual([...new Set([...clients.errors, ...scraper.errors])], []);
};

// Tokens are spent at the next node while one is away, and at the new one when it is back.
const roll = (cluster, { flags = [], staysWhole = true } = {}) => underLoad(cluster, async () => {
  for (const i of NODES) {
    assert.equal(await stop(cluster.nodes[i]), 0);
    await askProvider(cluster, (i + 1) % NODES.length);
    await start(cluster, BIN, i, ...flags);
    await askProvider(cluster, i);
    if (staysWhole || i === NODES.at(-1)) {
      await awaitThree(cluster, i);
      await expectState(cluster);
    }
  }
});

const restartAll = async (cluster) => {
  assert.deepEqual(await Promise.all(cluster.nodes.map((node) => stop(node))), [0, 0, 0]);
  await Promise.all(NODES.map((i) => start(cluster, BIN, i)));
  await awaitThree(cluster, 0);
  await expectState(cluster);
  await vinectlAt(cluster, 0, 'status');
  for (const node of cluster.nodes) assert.match(node.log, /routing\.restored/);
  assert.equal((await statsOf(cluster.drained)).requests, 0);
  assert.ok((await statsOf(cluster.added)).requests > 0);
  cluster.t.diagnostic(`${cluster.requestCount} requests`);
};

const upgradeWithKeys = async (t) => {
  const cluster = await prepare(t, '--worker-api-key', 'key-of-engines');
  const folder = makeFolder();
  const workerKey = makeFile('key-of-engines\n');
  const config = makeFile(Object.entries({
    worker_urls: [cluster.listed.url, cluster.drained.url],
    seeds: cluster.ports.map(({ mesh }) => `127.0.0.1:${mesh}`),
    api_key_file: makeFile('key-of-client\n'),
    tenant_api_keys_file: makeFile('acme:key-of-acme\nlab:key-of-lab\n'),
    worker_api_key_file: workerKey,
    tenant_models: ['acme=*,cloud'],
    tenant_token_limit: ['acme=100000000'],
    provider: [`paid=${cluster.provider.url}`],
    provider_model: ['cloud=paid:theirs'],
    provider_daily_token_limit: ['paid=1000000'],
  }).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`).join(''));
  cluster.flagsOf = (i) => ['--config', config, '--state-dir', `${folder}/${i}`, '--mesh-keyring', `${folder}/${i}/mesh.keys`];
  Object.assign(cluster, { callers: ['key-of-acme', 'key-of-lab', 'key-of-client'], adminKey: 'key-of-client' });
  assert.equal((await run(`${OLD}/vinectl`, ['keys', 'generate', `${folder}/mesh.keys`])).code, 0);
  for (const i of NODES) {
    mkdirSync(`${folder}/${i}`);
    copyFileSync(`${folder}/mesh.keys`, `${folder}/${i}/mesh.keys`);
  }
  await Promise.all(NODES.map((i) => start(cluster, OLD, i)));
  await awaitThree(cluster, 0);
  await writeState(cluster, `key-file=${workerKey}`);
  await expectState(cluster);

  const reloadEach = async () => {
    for (const node of cluster.nodes) {
      const count = node.log.split('reload.done').length;
      node.child.kill('SIGHUP');
      await until('the node has reloaded', () => node.log.split('reload.done').length > count);
    }
  };
  await runStages(t, [
    ['on 0.7.0, operators and scrapers get keys of their own', () => underLoad(cluster, async () => {
      appendFileSync(config, `control_plane_api_keys_file: ${makeFile('1:ops:admin:key-of-admin\n2:scraper:user:key-of-reader\n')}\n`);
      await reloadEach();
      Object.assign(cluster, { adminKey: 'key-of-admin', readerKey: 'key-of-reader' });
    })],
    ['on 0.7.0, tenants without a list of models get one', () => underLoad(cluster, async () => {
      replaceFile(config, readFileSync(config, 'utf8').replace('"acme=*,cloud"', '"acme=*,cloud", "*=*"'));
      await vinectlAt(cluster, 0, 'reload', '--all-nodes');
    })],
    ['on 0.7.0, a name that no engine lists gets an alias, and tenants their salt', () => underLoad(cluster, async () => {
      appendFileSync(config, 'model_alias: ["gpt-4o=mock-model"]\ntenant_cache_salt: true\n');
      await vinectlAt(cluster, 0, 'reload', '--all-nodes');
      cluster.models.push('gpt-4o');
    })],
    ['the new binary accepts the configuration', async () => {
      const { code, err } = await run(`${BIN}/grapevine`, ['--config-test', ...cluster.flagsOf(0)]);
      assert.equal(code, 0, err);
      assert.doesNotMatch(err, /WARN/);
    }],
    ['the nodes are replaced one by one', () => roll(cluster)],
    ['the new nodes keep all over a restart at once', () => restartAll(cluster)]]);
};

// The README's nodes have neither a key ring nor a state directory, so all their state is in their memory.
const upgradeWithoutRing = async (t) => {
  const cluster = await prepare(t);
  cluster.callers = [undefined];
  cluster.flagsOf = () => ['--seeds', `127.0.0.1:${cluster.ports[0].mesh}`, '--worker-urls', cluster.listed.url, cluster.drained.url,
    '--provider', `paid=${cluster.provider.url}`, '--provider-model', 'cloud=paid:theirs', '--allow-providers-without-tenant',
    '--provider-daily-token-limit', 'paid=1000000'];
  await Promise.all(NODES.map((i) => start(cluster, OLD, i)));
  await awaitThree(cluster, 0);
  await writeState(cluster);
  await expectState(cluster);

  await runStages(t, [
    ['the nodes are replaced one by one, still without a ring', () => roll(cluster, { flags: ['--mesh-insecure', '--mesh-host', '127.0.0.1',
      '--seeds', ...cluster.ports.map(({ mesh }) => `127.0.0.1:${mesh}`)] })],
    ["they restart one by one with the README's flags, and form a cluster with the user's ring", async () => {
      await roll(cluster, { staysWhole: false });
      for (const node of cluster.nodes) assert.match(node.log, /routing\.restored[^]*encrypted=true/);
    }],
    ['they keep all over a restart at once', () => restartAll(cluster)]]);
};

describe('a cluster of 0.7.0 is upgraded', { concurrency: true, ...needsRelease('0.7.0') }, () => {
  test('with keys of clients, tenants and workers, and a key ring', upgradeWithKeys);
  test('as the README has started it', upgradeWithoutRing);
});
