// The limits on a provider's tokens hold over nodes and restarts, and cost no request that an engine can serve.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { as, keysOf, providerOptions, startNodeWith, startRecorder } from './access.js';
import { startEngine } from './cluster.js';
import { folder } from './files.js';
import { stop } from './programs.js';
import { sendJson } from './servers.js';
import { until } from './until.js';
import { PARKED, sumOf } from './views.js';
import { expectRun, vinectl } from './vinectl.js';

const EACH = 1010; // the tokens that a recorder reports for a request
const DAY_MS = 86400000;
const untilMidnightMs = DAY_MS - Date.now() % DAY_MS;
if (untilMidnightMs < 120000) await sleep(untilMidnightMs); // the count begins anew then

const optionsOf = (provider, more) => ({ ...providerOptions(provider), tenant_api_keys: keysOf('a', 'b'),
  tenant_models: ['a=*,cloud', 'b=*,cloud'], ...more });
const inMesh = (name, seed) => ({ node_name: name, enable_mesh: true, mesh_host: '127.0.0.1', mesh_port: 0, ...(seed && { seeds: [seed.mesh] }) });
const accountAt = async (node) => (await node.ask(as(null), '/grapevine/v1/tenants')).json.providers[0];
const awaitToday = (nodes, tokens) =>
  Promise.all(nodes.map((node) => until(`${tokens} tokens are known`, async () => (await accountAt(node)).tokens_today === tokens)));
const assertLimited = async (node, window) => {
  const { status, json, headers } = await node.chat('b', 'cloud');
  assert.deepEqual([status, json.error?.code], [429, 'provider_limit_reached']);
  assert.match(json.error.message, new RegExp(`one ${window}`));
  assert.ok(headers.get('retry-after') >= 1 && headers.get('retry-after') < 60);
};

test("both limits hold over three nodes, and the day's count survives the loss of each", async (t) => {
  const [provider, engine] = [await startRecorder(t), await startRecorder(t, 'own')];
  const start = (name, seed) => startNodeWith(t, [engine],
    optionsOf(provider, { ...inMesh(name, seed), provider_token_limit: ['paid=3600'], provider_daily_token_limit: ['paid=4600'] }));
  const nodes = [await start('n0')];
  nodes.push(await start('n1', nodes[0]), await start('n2', nodes[0]));
  for (const [number, node] of nodes.entries()) {
    assert.equal((await node.chat('a', 'cloud')).status, 200);
    await awaitToday(nodes, (number + 1) * EACH);
  }
  for (const node of nodes) await assertLimited(node, 'minute');
  assert.equal((await nodes[0].chat('a', 'own')).status, 200);
  expectRun(await vinectl(['--endpoint', nodes[0].url, 'tenants']), 0, /PROVIDERS\na +4 +0 +4000 .* 3030\n/,
    /TODAY +LIMIT\/DAY\npaid +\d+ +3000 +0 +30 +3600 +\d+ +3030 +4600\n/);

  await nodes[0].reload({ provider_token_limit: [] });
  assert.equal((await nodes[0].chat('a', 'cloud')).status, 200);
  for (const [number, signal] of ['SIGKILL', 'SIGTERM', 'SIGKILL'].entries()) {
    await awaitToday(nodes, 4 * EACH);
    await stop(nodes[number], signal);
    nodes[number] = await start(`m${number}`, nodes[(number + 1) % 3]);
  }
  await awaitToday(nodes, 4 * EACH);
  await nodes[1].reload({ provider_token_limit: [] });
  await assertLimited(nodes[1], 'day');
  assert.equal(provider.seen.length, 4);
});

test('with a state directory, the count survives the end of the only node', async (t) => {
  const provider = await startRecorder(t);
  const state = `${folder}/only`;
  const start = () => startNodeWith(t, [], optionsOf(provider, { state_dir: state, provider_daily_token_limit: ['paid=3600'] }));
  let node = await start();
  for (const tenant of ['a', 'b']) assert.equal((await node.chat(tenant, 'cloud')).status, 200);
  await stop(node);
  node = await start();
  assert.equal((await node.chat('a', 'cloud')).status, 200);
  await until('the count is saved', () => readFileSync(`${state}/provider-tokens.state`, 'utf8').includes(` ${EACH}\n`));
  await stop(node, 'SIGKILL');
  node = await start();
  assert.equal((await accountAt(node)).tokens_today, 3 * EACH);
  await assertLimited(node, 'day');
});

test('answers under way reserve their max_tokens; an error status is free, and a lost answer costs its prompt', async (t) => {
  const held = [];
  const provider = Object.assign(await startRecorder(t), { answer: (response) => held.push(response) });
  const node = await startNodeWith(t, [], optionsOf(provider, { provider_daily_token_limit: ['paid=10500'], disable_retries: true }));
  const asked = [1, 2].map(() => node.chat('a', 'cloud', { max_tokens: 4000 }));
  await until('both are at the provider', () => held.length === 2);
  const prompt = (await accountAt(node)).tokens_today / 2 - 4000;
  await assertLimited(node, 'day');
  sendJson(held[0], 400, { error: { message: 'bad' } });
  held[1].destroy();
  await Promise.all(asked);
  assert.ok(prompt > 900);
  await awaitToday([node], prompt);
});

for (const [name, limit] of Object.entries({ provider_token_limit: 'paid=1500', provider_daily_token_limit: 'paid=1500', tenant_token_limit: 'a:cloud=1500' })) {
  test(`beyond ${name}, a request waits for the engines`, async (t) => {
    const provider = await startRecorder(t);
    const node = await startNodeWith(t, [], optionsOf(provider, { [name]: [limit], known_model: ['own'], worker_wait_secs: 600,
      model_fallback: ['own=cloud'], model_split: ['mixed=cloud:1000000', 'mixed=own:1'] }));
    assert.equal((await node.chat('a', 'own')).status, 200);
    const waiting = node.chat('a', 'own');
    await until('the request waits', () => sumOf(node, PARKED));
    await node.ask(as(null), '/workers', { url: (await startRecorder(t, 'own')).url });
    assert.deepEqual([(await waiting).status, (await node.chat('a', 'mixed')).status, provider.seen.length], [200, 200, 1]);
  });
}

// The tenant's requests wait for a slot once two polls have found the engine's batch full.
test('an overload fills the daily limit, and the engine serves the rest from its queue', async (t) => {
  const provider = await startRecorder(t);
  const engine = await startEngine(t, '--capacity-tokens', '4096', '--max-running', '1', '--prefill-tps', '0', '--decode-ms', '20');
  const node = await startNodeWith(t, [engine], optionsOf(provider, { provider_daily_token_limit: ['paid=2600'],
    model_fallback: ['mock-model=cloud'], model_fallback_wait_secs: 0.01, load_monitor_interval: 1 }));
  await until('the limit keeps a request from the provider', async () => {
    const answers = await Promise.all(Array.from({ length: 16 }, () => node.chat('a', 'mock-model')));
    assert.deepEqual(answers.filter(({ status }) => status !== 200), []);
    return sumOf(node, 'gv_provider_limit_refusals_total{provider="paid",window="day"}');
  });
  assert.equal(provider.seen.length, 2);
});
