// Configuration that is accepted takes effect as it was meant; otherwise a message names the cause.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { after, describe, it } from 'node:test';
import { BIN, GRACEFUL, startEngine, startNode } from './cluster.js';
import { MiB, bytesOf } from './container.js';
import { makeFile, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { ENVIRONMENT } from './programs.js';
import { sendChat } from './requests.js';
import { until } from './until.js';
import { expectWorkers, workersOf } from './views.js';

const engine = await startEngine({ after }, '--speed', '0');
const fileOf = (text) => makeFile(text, 'options.yaml');
const KEYS = ['--tenant-api-keys', 'acme:key-of-acme', 'beta:key-of-beta'];
const DEFAULT = 'default_policy: {tokens_per_minute: 900000, requests_per_minute: 600}\n';
const tenant = (key, tokens, more = '') =>
  `tenants:\n  - {tenant_key: "${key}", tokens_per_minute: ${tokens}, requests_per_minute: 600${more}}\n`;
const forModel = (type, value) =>
  `, model_rules: [{matcher: {type: ${type}, value: "${value}"}, tokens_per_minute: 50000, requests_per_minute: 600}]`;
const limitFile = (text) => ['--tenant-rate-limit-config', fileOf(text)];
const listItem = (option, ...items) => ['--config', fileOf(`${option}: ${JSON.stringify(items)}\n`)];

// What --config-test says of a configuration that it accepts.
const notesOn = (flags) => {
  const run = spawnSync(`${BIN}/grapevine`, ['--config-test', '--worker-urls', engine.url, ...flags],
    { encoding: 'utf8', env: ENVIRONMENT });
  assert.equal(run.status, 0, run.stderr);
  return run.stderr;
};

const start = async (t, flags) => {
  const node = await startNode(t, GRACEFUL, '--worker-urls', engine.url, ...flags);
  await node.logged(/node.ready/);
  return node;
};

const complete = (node, headers, model = 'mock-model') => fetch(`${node.url}/v1/completions`,
  { method: 'POST', headers, body: JSON.stringify({ model, prompt: 'hello', max_tokens: 1 }) });
const limitOf = async (node, name) =>
  Number((await complete(node, { authorization: `Bearer key-of-${name}` })).headers.get('x-ratelimit-limit-tokens'));

describe('a slip whose meaning is clear', { concurrency: 4 }, () => {
  const limits = [
    ['"---" before the tenants', limitFile(`${DEFAULT}---\n${tenant('auth:acme', 50000)}`), [50000, 900000]],
    ['"---" around all parts', limitFile(`---\n${tenant('auth:acme', 50000)}---\n${DEFAULT}---\n`), [50000, 900000]],
    ['a prefix that ends in "*"', limitFile(DEFAULT + tenant('auth:acme', 80000, forModel('prefix', 'mock-*'))), [50000, 900000]],
    ['two limits in an item', listItem('tenant_token_limit', 'acme:mock-*=50000,beta=70000'), [50000, 70000]],
    ['two limits with a blank between', listItem('tenant_token_limit', 'acme:mock-model=50000 beta=70000'), [50000, 70000]],
    ['a blank before the model', listItem('tenant_token_limit', 'acme: mock-*=50000'), [50000, 0]],
    ['a blank behind the model', listItem('tenant_token_limit', 'acme:mock-* =50000'), [50000, 0]],
  ];
  for (const [name, flags, expected] of limits) {
    it(`limits as meant: ${name}`, async (t) => {
      const node = await start(t, [...KEYS, ...flags]);
      assert.deepEqual([await limitOf(node, 'acme'), await limitOf(node, 'beta')], expected);
      assert.doesNotMatch(node.log, /WARNING/);
    });
  }

  const names = [['model_alias', 'coder = mock-model', ['coder']], ['model_alias', 'a=mock-model, b=mock-model', ['a', 'b']],
    ['model_alias', 'my coder, large=mock-model', ['my coder, large']],
    ['model_split', 'coder = mock-model : 1', ['coder']], ['model_fallback', 'coder = mock-model', ['coder']]];
  for (const [option, item, models] of names) {
    it(`names as meant: ${option} "${item}"`, async (t) => {
      const node = await start(t, ['--unknown-model', 'refuse', ...listItem(option, item)]);
      for (const model of models) assert.equal((await complete(node, {}, model)).status, 200);
    });
  }
});

describe('a doubtful setting starts with a warning', () => {
  const doubts = [
    [limitFile(DEFAULT + tenant('auth:Acme', 50000)), /yaml:3: no key is of tenant 'Acme'; did you mean 'acme'\?/],
    [limitFile(DEFAULT + tenant('header:gamma', 50000)), /tenant 'gamma'.*--trust-tenant-header/],
    [limitFile(DEFAULT + tenant('auth:acme', '50.000')), /yaml:3: '50.000' is a limit of 50;/],
    [['--tenant-token-limit', 'acme=1.500'], /'1.500' is a limit of 1.5;/],
    [limitFile(DEFAULT + tenant('auth:acme', 1, forModel('exact', 'mock-*'))), /the '\*' in 'mock-\*' matches only itself/],
    [['--tenant-token-limit', 'acme:*-model=5'], /the '\*' in '\*-model' matches only itself/],
    [limitFile(`${DEFAULT}---\ntenants: [`), /not valid YAML.*a file ends at a second '---'/],
    [limitFile(`${DEFAULT}---\n${DEFAULT}`), /given twice.*read to the letter/],
    [listItem('tenant_token_limit', 'acme:mock-*=50000,gamma=70000'), /tenant 'gamma'.*read to the letter/],
    [listItem('model_alias', 'coder =a', 'coder=b'), /alias of another model already.*read to the letter/],
    [listItem('cors_allowed_origins', 'https://a.example, https://b.example'), /is one value/],
    [listItem('known_model', 'a,b'), /'a,b' is one value/],
  ];
  for (const [flags, warning] of doubts) {
    it(warning.source, () => assert.match(notesOn([...KEYS, ...flags]), new RegExp(`WARNING: .*${warning.source}`)));
  }

  it('of limits that apply to no caller', () => {
    for (const limit of [limitFile(DEFAULT), ['--tenant-token-limit', '*=5'], ['--tenant-rate-limit', '*=5']]) {
      assert.match(notesOn([...limit, '--api-key', 'a-plain-key']), /WARNING: .*limit nobody.*--tenant-api-keys/);
      assert.match(notesOn(limit), /WARNING: .*limit nobody/);
      assert.equal(notesOn([...limit, ...KEYS]), '');
    }
    assert.match(notesOn([...limitFile(DEFAULT), ...KEYS, '--api-key', 'a-plain-key']), /applies to tenants only/);
  });

  it('but of no more than ten limits', () => {
    const strangers = (count) => limitFile(`${DEFAULT}tenants:\n${Array.from({ length: count },
      (_, i) => tenant(`auth:t${i}`, 5).replace('tenants:\n', '')).join('')}`);
    assert.doesNotMatch(notesOn([...KEYS, ...strangers(10)]), /left out/);
    assert.match(notesOn([...KEYS, ...strangers(11)]), /^(.*no key is of.*\n){10}.*left out\n$/);
  });

  it('also at a reload', async (t) => {
    const flags = limitFile(DEFAULT);
    const node = await start(t, [...KEYS, ...flags]);
    replaceFile(flags[1], DEFAULT + tenant('auth:Acme', 50000));
    node.child.kill('SIGHUP');
    await node.logged(/reload.done/);
    assert.match(node.log, /reload.warning.*did you mean 'acme'/);
  });
});

const addWorker = async (node, worker) => {
  const response = await fetch(`${node.url}/workers`,
    { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(worker) });
  assert.equal(response.status, 202);
};

it('--pd-disaggregation starts without workers, and serves the pair that is added', async (t) => {
  const node = await startNode(t, GRACEFUL, '--pd-disaggregation');
  await node.logged(/WARNING: no workers were given.*a pair is added by POST \/workers/);
  assert.equal((await sendChat(node, 'hello')).status, 503);
  const pair = [];
  const port = await freePort();
  for (const role of ['prefill', 'decode']) {
    pair.push(await startEngine(t, '--speed', '0', '--role', role, '--bootstrap-port', `${role === 'prefill' ? port : 0}`));
    await addWorker(node, { url: pair.at(-1).url, worker_type: role, ...role === 'prefill' && { bootstrap_port: port } });
  }
  await expectWorkers(node, pair);
  assert.equal((await sendChat(node, 'hello')).status, 200);
});

it('a removed worker drains for its drain_settle_secs', async (t) => {
  const node = await startNode(t, GRACEFUL);
  const slow = await startEngine(t);
  const brief = await startEngine(t);
  await addWorker(node, { url: slow.url, health: { drain_settle_secs: 3600 } });
  await addWorker(node, { url: brief.url, health: { drain_settle_secs: 1 } });
  await expectWorkers(node, [slow, brief]);
  const workers = await workersOf(node);
  const began = performance.now();
  for (const { id } of workers) assert.ok((await fetch(`${node.url}/workers/${id}`, { method: 'DELETE' })).ok);
  await until('one has gone', async () => (await workersOf(node)).every(({ url }) => url !== brief.url));
  assert.ok(performance.now() - began >= 990);
  assert.deepEqual((await workersOf(node)).map(({ url, status }) => [url, status]), [[slow.url, 'draining']]);
});

it('reloads of the policy manual keep its sessions, and take no memory', async (t) => {
  const { urls } = await startEngine(t, '--speed', '0', '--count', '4');
  const path = fileOf('policy: manual\n');
  const node = await startNode(t, GRACEFUL, '--config', path, '--worker-urls', ...urls, '--decision-headers', '--assignment-mode', 'min_group');
  await expectWorkers(node, urls.map((url) => ({ url })));
  const workersOfKeys = async (keys) => {
    const workers = {};
    for (const key of keys) workers[key] = (await complete(node, { 'x-smg-routing-key': key })).headers.get('x-grapevine-worker');
    return workers;
  };
  const before = await workersOfKeys([...'abcd']);
  assert.equal(new Set(Object.values(before)).size, 4);
  const resident = bytesOf(node, 'VmRSS');
  const policies = ['policy: round_robin', 'routing_key_override: true', 'policy: manual', 'policy: manual'];
  for (let i = 1; i <= 23; i++) {
    replaceFile(path, `${policies[i % 4]}\nmanual_max_idle_secs: ${1000 + i}\n`);
    node.child.kill('SIGHUP');
    await until('the reload', () => node.log.match(/reload.done/g)?.length === i);
  }
  assert.ok(bytesOf(node, 'VmRSS') - resident < 16 * MiB, `${resident} bytes became ${bytesOf(node, 'VmRSS')}`);
  assert.deepEqual(await workersOfKeys([...'dcba']), before);
});
