// GET /grapevine/v1/overview, from which the dashboard and `vinectl top` take everything.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { startEngine, startMember } from './cluster.js';
import { folder } from './files.js';
import { stop } from './programs.js';
import { chat, fail } from './requests.js';
import { listen } from './servers.js';
import { until } from './until.js';
import { bearer, metricsOf, overviewOf, overviewWhen, sharedKey } from './views.js';
import { vinectlAt } from './vinectl.js';

const engine = await startEngine({ after }, '--speed', '0');
const workers = ['--worker-urls', engine.url];
const allReady = (count) => ({ nodes }) => nodes.filter(({ state }) => state === 'ready').length === count;
const top = (url, ...flags) => vinectlAt({ url }, 'top', ...flags);
const near = (actual, expected) => assert.ok(Math.abs(actual - expected) < 1e-9, `${actual} is not ${expected}`);

// A member whose reports come from `answer`.
const startImpostor = async (t, seed, answer) => {
  const server = await listen(t, answer);
  await startMember(t, 'b', seed, '--advertise-url', server);
};

test('any node shows the traffic of the others, as the engines reported it', async (t) => {
  const a = await startMember(t, 'a', null, ...workers, '--dashboard-decisions', '3', '--disable-retries');
  const b = await startMember(t, 'b', a, '--dashboard-decisions', '3', '--disable-retries');
  await overviewWhen(a, allReady(2));
  const ask = (node, id) => chat(node, { headers: { 'x-request-id': id } });
  await ask(b, '1');
  const { usage } = JSON.parse((await ask(b, '2')).text);
  let seen = await overviewWhen(a, ({ decisions }) => decisions.length === 2);
  assert.equal(seen.state, 'healthy');
  assert.equal(seen.groups[0].workers[0].listed_only_by, 'a');
  assert.equal(seen.nodes[0].traffic.requests_per_s, 0);
  for (const { traffic } of [seen, seen.nodes[1], seen.groups[0], seen.groups[0].workers[0]]) {
    near(traffic.hit_rate, usage.prompt_tokens_details.cached_tokens / (2 * usage.prompt_tokens));
    near(traffic.output_tokens_per_s / traffic.requests_per_s, 2);
    assert.ok(traffic.first_token_p50_ms > 0);
  }
  assert.ok(seen.decisions[0].depth > 0 && seen.decisions[1].depth === 0);
  assert.doesNotMatch(JSON.stringify(seen), /vine vine/);
  assert.match((await top(a.url)).out, /cache hit rate (4\d|50)%[^]*\nhealthy: 2 of 2 nodes and 1 of 1 workers ready\n$/);

  await ask(a, '3');
  await ask(b, '4');
  await fail(engine, 1);
  await ask(b, '5');
  seen = await overviewWhen(a, ({ failures }) => failures.length === 1);
  assert.equal(seen.decisions.length, 3);
  assert.deepEqual([seen.failures[0].request_id, seen.failures[0].node], ['5', 'b']);
  near(seen.nodes[1].traffic.failed_share, 1 / 4);
  assert.match(seen.alarms[0].text, /% of requests fail/);
  assert.equal((await top(a.url)).code, 1);
  await stop(b);
  await overviewWhen(a, ({ state, nodes }) => state === 'healthy' && nodes.length === 1);
});

test('a model has the failures that its clients saw, and a worker also those that retries hid', async (t) => {
  const engines = [await startEngine(t, '--speed', '0'), await startEngine(t, '--speed', '0')];
  const a = await startMember(t, 'a', null, '--worker-urls', ...engines.map(({ url }) => url), '--policy', 'round_robin');
  await overviewWhen(a, ({ groups }) => groups[0]?.workers.filter(({ state }) => state === 'ready').length === 2);
  const check = async (requestCount, failedCount) => {
    const { traffic, groups: [group] } = await overviewWhen(a,
      ({ decisions, failures }) => decisions.length >= requestCount - failedCount && failures.length === failedCount);
    for (const { failed_share: share } of [traffic, group.traffic]) near(share, failedCount / requestCount);
    assert.ok(group.workers.some((worker) => worker.traffic.failed_share > 0));
  };
  await fail(engines[0], 1);
  for (let count = 0; count < 2; count++) assert.equal((await chat(a)).status, 200);
  await check(2, 0);
  for (const each of engines) await fail(each, 1);
  assert.equal((await chat(a)).status, 500);
  await check(3, 1);
  for (const each of engines) await stop(each);
  for (let count = 0; count < 2; count++) assert.ok((await chat(a)).status > 500);
  await check(5, 3);
});

test('without cached tokens in the answers, the hit rate is a prediction', async (t) => {
  const a = await startMember(t, 'a', null, ...workers);
  await overviewWhen(a, allReady(1));
  await chat(a, { stream: true });
  await chat(a, { stream: true });
  const { traffic } = await overviewWhen(a, ({ decisions }) => decisions.length === 2);
  assert.equal(traffic.hit_rate, undefined);
  assert.ok(traffic.between_tokens_p50_ms > 0);
  assert.ok(traffic.predicted_hit_rate > 0.4);
});

test('top has one line for many workers with the same fault', async (t) => {
  const urls = [1, 2, 3, 4, 5, 6].map((i) => `${engine.url}/none${i}`);
  const a = await startMember(t, 'a', null, '--worker-urls', ...urls);
  await overviewWhen(a, ({ groups }) => groups[0]?.workers.length === 6);
  const rows = async (...flags) => (await top(a.metrics, ...flags)).out.match(/^127\S*none\d/gm)?.length ?? 0;
  await until('one line for all', async () => /^6 workers not ready for up to \d+s \((\S+none\d,? ){3}and 3 more\)/m.test((await top(a.metrics)).out));
  assert.deepEqual([await rows(), await rows('-o', 'wide')], [0, 6]);
});

test('top stays short for 2,000 workers whose reasons name their addresses, and many tenants', async (t) => {
  const faults = [(i) => `connect: 10.0.0.${i}:8000 refuses the connection`, (i) => `engine-${i}: no such host`];
  const all = Array.from({ length: 2000 }, (_, i) => ({ url: `http://engine-${i}:8000`, state: 'ready',
    ...(i < 250 && { state: 'not_ready', reason: faults[Number(i >= 200)](i), since_ms: 1000 * i }) }));
  const tenants = Array.from({ length: 50 }, (_, i) => ({ name: `team-${i}`, tokens_per_min: 900 - i, token_limit: 1000 }));
  const overview = JSON.stringify({ state: 'degraded', groups: [{ model: 'm', pool: 'regular', workers: all }], tenants });
  const server = await listen(t, (_, response) => response.end(overview));
  const { out: text } = await top(new URL(server).host);
  assert.match(text, /^200 workers not ready for up to 3m19s \(engine-0:8000, .* and 197 more\): connect.*\n50 workers .* 4m09s .*host\n\n/m);
  assert.match(text, /^m +regular +1750\/2000 [^]*^team-0 +900 +1000 /m);
  assert.deepEqual([/^team-/gm, /^engine-/gm].map((row) => text.match(row).length), [5, 20]);
});

// With a ring, nodes sign their queries; see own_keys.test.js.
const ringless = (key) => ['--mesh-insecure', ...sharedKey(key)];

test("without a key ring each node checks the caller's key, and no more nodes are asked than configured", async (t) => {
  const a = await startMember(t, 'a', null, ...workers, ...ringless('ours'), '--tenant-api-keys', 't:tenant',
    '--dashboard-max-peers', '2');
  await startMember(t, 'b', a, ...ringless('ours'));
  await startMember(t, 'c', a, ...ringless('theirs'));
  await startMember(t, 'd', a, ...ringless('ours'));
  const { nodes } = await overviewWhen(a, allReady(4), 'ours');
  assert.ok(nodes[1].traffic);
  assert.match(nodes[2].no_report, /does not accept this key/);
  assert.match(nodes[3].no_report, /--dashboard-max-peers/);
  for (const path of ['overview', 'report']) {
    for (const key of ['', 'theirs', 'tenant']) {
      assert.equal((await fetch(`${a.metrics}/grapevine/v1/${path}`, { headers: bearer(key) })).status, 401);
    }
  }
  assert.match(await (await fetch(`${a.url}/grapevine/dashboard`, { headers: bearer('ours') })).text(), /is on the admin port/);
});

test('without a key ring, a key that came over TLS goes on over TLS only', async (t) => {
  const [cert, key] = [`${folder}/node.pem`, `${folder}/node.key`];
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ed25519', '-noenc', '-subj', '/CN=node', '-addext',
    'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert], { stdio: 'ignore' });
  writeFileSync(`${folder}/api.keys`, 'ours\n');
  const tls = ['--tls-cert-path', cert, '--tls-key-path', key, ...ringless('ours')];
  const a = await startMember(t, 'a', null, ...workers, ...tls, '--ca-cert-path', cert);
  const b = await startMember(t, 'b', a, ...tls);
  await startMember(t, 'c', a, ...ringless('ours'));
  await overviewWhen(a, allReady(3), 'ours');
  assert.match((await overviewOf(b, 'ours')).nodes[0].no_report, /--ca-cert-path/);
  const { code, json: { nodes } } = await top(a.url.replace('http', 'https'), '--cacert', cert, '--api-key-file', `${folder}/api.keys`, '-o', 'json');
  assert.ok(nodes[1].traffic);
  assert.match(nodes[2].no_report, /the key came over TLS/);
  assert.equal(code, 4);
});

test('a report that is none, or makes no sense, does no harm', async (t) => {
  const a = await startMember(t, 'a', null, ...workers);
  let reply = [404, '{}'];
  await startImpostor(t, a, (request, response) => response.writeHead(reply[0]).end(reply[1]));
  assert.match((await overviewWhen(a, allReady(2))).nodes[1].no_report, /its version cannot do this/);
  for (const body of ['', '<html>', '[]', '{"node":"a"}']) {
    reply = [200, body];
    assert.match((await overviewOf(a)).nodes[1].no_report, /another node or process responded/);
  }
  const fields = Object.keys(await (await fetch(`${a.url}/grapevine/v1/report`)).json());
  for (const value of [null, -1, 1e308, 'text', [null, 1], [{}, []], { requests: -5, [engine.url]: [] }]) {
    reply = [200, JSON.stringify({ ...Object.fromEntries(fields.map((field) => [field, value])), node: 'b' })];
    assert.equal((await overviewOf(a)).traffic.requests_per_s, 0);
  }
  reply = [200, JSON.stringify({ node: 'b', window_ms: 4000, counts: { requests: 10 }, avoided: [engine.url] })];
  const seen = await overviewOf(a);
  assert.equal(seen.traffic.requests_per_s, 2.5);
  assert.match(seen.alarms[0].text, /is failing: .* on 1 of 2 nodes/);
});

test('a node that hangs delays the overview until the timeout, and no stop', async (t) => {
  const a = await startMember(t, 'a', null, ...workers, '--dashboard-timeout-secs', '0.2');
  const c = await startMember(t, 'c', a);
  let isAskedByC = false;
  await startImpostor(t, a, (request) => { isAskedByC ||= request.url.includes('prefill_secs=600'); });
  assert.match((await overviewWhen(a, allReady(3))).nodes[1].no_report, /timeout/);
  await until('c knows b', async () => (await (await fetch(`${c.url}/grapevine/v1/nodes`)).json()).nodes.length === 3);
  fetch(`${c.metrics}/grapevine/v1/overview?prefill_secs=600`).catch(() => {});
  await until('c waits for b', () => isAskedByC);
  assert.equal(await stop(c), 0);
});

test('32 models have token times of their own, and further ones share theirs', async (t) => {
  const models = Array.from({ length: 34 }, (_, i) => `m${i}`);
  const engines = await Promise.all(models.map((model) => startEngine(t, '--model', model, '--speed', '0')));
  const a = await startMember(t, 'a', null, '--worker-urls', ...engines.map(({ url }) => url));
  await overviewWhen(a, ({ summary }) => summary.includes('34 of 34 workers'));
  for (const model of models) await chat(a, { model, content: 'vine' });
  const labels = await until('all are counted', async () => {
    const text = await metricsOf(a);
    return text.includes('{model="other",token="first"} 2\n') && text.match(/(?<=^gv_token_time_seconds_count\{model=")\w+(?=",token="first")/gm);
  });
  assert.deepEqual(labels.sort(), [...models.slice(0, 32), 'other'].sort());
});
