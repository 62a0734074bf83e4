// Token limits of tenants, as users of the official SDKs and operators see them.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { request as forward } from 'node:http';
import { after, test } from 'node:test';
import Anthropic from '@anthropic-ai/sdk';
import OpenAI from 'openai';
import { BIN, startEngine, startNode, startReadyCluster } from './cluster.js';
import { folder } from './files.js';
import { listen } from './servers.js';
import { until } from './until.js';
import { sharedKey } from './views.js';

const policy = (tokens) => `default_policy: {tokens_per_minute: 10000, requests_per_minute: 1000}
tenants:
  - tenant_key: header:red
    tokens_per_minute: ${tokens}
    requests_per_minute: 1000
  - tenant_key: header:blue
    tokens_per_minute: 90000
    requests_per_minute: 1000
    model_rules:
      - {rule_id: any, matcher: {type: prefix, value: mock}, tokens_per_minute: 80000, requests_per_minute: 500}
      - {rule_id: one, matcher: {type: exact, value: mock-model}, tokens_per_minute: 70000, requests_per_minute: 2}
      - {rule_id: other, matcher: {type: exact, value: other}, tokens_per_minute: 1, requests_per_minute: 1}
`;
const file = `${folder}/limits.yaml`;
writeFileSync(file, policy(50000));

const engine = await startEngine({ after }, '--prefill-tps', '0');
const common = ['--worker-urls', engine.url, '--tenant-api-keys', 'acme:sk-acme', '--tenant-rate-limit', 'acme=90'];
const flags = [...common, '--trust-tenant-header', '--tenant-header-name', 'x-tenant', '--tenant-rate-limit-enabled',
  '--tenant-rate-limit-config', file, '--tenant-token-limit', 'green:mock-*=7000', ...sharedKey('sk-all'),
  '--model-alias', 'nickname=mock-model', '--model-fallback', 'absent=mock-model'];
const nodes = await startReadyCluster({ after }, 3, flags);
const [first] = nodes;

const model = 'mock-model';
const body = (tokens) => ({ model, max_tokens: 1, messages: [{ role: 'user', content: 'vine'.repeat(tokens) }] });
const post = (node, tenant, request, key = 'sk-all') => fetch(`${node.url}/v1/chat/completions`, {
  method: 'POST', body: JSON.stringify(request),
  headers: { 'content-type': 'application/json', authorization: `Bearer ${key}`, ...(tenant && { 'x-tenant': tenant }) },
});
const ask = async (node, tenant, tokens, key) => {
  const answer = await post(node, tenant, body(tokens), key);
  return { status: answer.status, field: (name) => answer.headers.get(name), ...await answer.json() };
};
const left = (answer) => Number(answer.field('x-ratelimit-remaining-tokens'));
test('what a tenant spends at one node is missing at the others, and other tenants are untouched', async () => {
  const spent = await ask(nodes[0], 'mover', 30000); // above the limit, so the first and the last
  assert.equal(spent.status, 200);
  for (const node of nodes) {
    const refused = await until('the report', async () => {
      const answer = await ask(node, 'mover', 1);
      return left(answer) === 0 && answer.status === 429 && answer;
    });
    assert.equal(refused.error.type, 'rate_limit_error');
    assert.match(refused.error.message, /10000 tokens in 60 s/);
    assert.equal(Number(refused.field('retry-after')), Math.ceil(refused.field('retry-after-ms') / 1000));
    assert.equal((await ask(node, 'bystander', 100)).status, 200);
    assert.equal((await ask(node, '', 100)).field('x-ratelimit-limit-tokens'), null);
  }
});

test('a request that would fit is told why it is refused', async () => {
  assert.equal((await ask(first, 'crowded', 6000)).status, 200);
  assert.match((await ask(first, 'crowded', 6000)).error.message, /needs about \d+$/);
  const small = await until('a refusal', async () => (await ask(first, 'crowded', 100)).error);
  assert.match(small.message, /needs about \d+; what is left is kept for a larger request/);
});

test('the closest rule by model applies, in tokens and in requests', async () => {
  const answer = await ask(first, 'blue', 1);
  assert.equal(answer.field('x-ratelimit-limit-tokens'), '70000');
  assert.equal(answer.field('x-ratelimit-remaining-requests'), '1');
  assert.match(answer.field('x-ratelimit-reset-tokens'), /^6\ds$/);
  await until('the second request', async () => (await ask(first, 'blue', 1)).status === 200);
  assert.match((await ask(first, 'blue', 1)).error.message, /2 requests in 60 s/);
  assert.equal((await ask(first, 'green', 1)).field('x-ratelimit-limit-tokens'), '7000');
});

test('no other name of a model is a way round its rule', async () => {
  for (const name of ['nickname', 'absent', undefined]) {
    const answer = await until(`the name ${name}`, async () => {
      const one = await post(first, 'green', { ...body(1), model: name });
      await one.text();
      return one.ok && one;
    }, 10);
    assert.equal(answer.headers.get('x-ratelimit-limit-tokens'), '7000', name);
  }
});

test('usage settles the reservation, and a reload of the file keeps what was spent', async () => {
  const { usage } = await ask(first, 'red', 4000);
  writeFileSync(file, policy(60000));
  first.child.kill('SIGHUP');
  await until('the reload', async () => (await ask(first, 'red', 70000)).field('x-ratelimit-limit-tokens') === '60000');
  assert.equal(left(await ask(first, 'red', 70000)), 60000 - usage.total_tokens);
  writeFileSync(`${folder}/key`, 'sk-all\n', { mode: 0o600 });
  const table = spawnSync(`${BIN}/vinectl`, ['--endpoint', first.url, '--api-key-file', `${folder}/key`,
    'tenants'], { encoding: 'utf8', timeout: 60000 });
  assert.match(table.stdout + table.stderr, new RegExp(`^red .* 60,?000 +${String(60000 - usage.total_tokens).replace(/\d{3}$/, ',?$&')}$`, 'm'));
});

// A long answer holds most of the limit until its client leaves, which it does at the first refusal.
const waitsBehindAnAnswer = async (tenant, call) => {
  const long = await post(first, tenant, { ...body(1), max_tokens: 8000, ignore_eos: true, stream: true });
  assert.equal(long.status, 200);
  const refusals = [];
  await call({
    apiKey: 'sk-all', maxRetries: 10, defaultHeaders: { 'x-tenant': tenant },
    fetch: async (...request) => {
      const answer = await fetch(...request);
      if (answer.status === 429 && refusals.push(await answer.clone().json()) === 1) await long.body.cancel();
      return answer;
    },
  });
  return refusals[0];
};

test('the SDKs wait by themselves and are served', async () => {
  const [openai, anthropic] = await Promise.all([
    waitsBehindAnAnswer('o', (options) =>
      new OpenAI({ baseURL: `${first.url}/v1`, ...options }).chat.completions.create(body(3000))),
    waitsBehindAnAnswer('a', (options) => new Anthropic({ baseURL: first.url, ...options }).messages.create(body(3000))),
  ]);
  assert.equal(openai.error.type, 'rate_limit_error');
  assert.equal(anthropic.type, 'error');
  assert.equal(anthropic.error.type, 'rate_limit_error');
});

test('the default rate holds for each tenant of a header', async (t) => {
  const node = await startNode(t, '--worker-urls', engine.url, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
    '--tenant-rate-limit', '*=0.1');
  const answers = await Promise.all(['x', 'x', 'y'].map((tenant) => ask(node, tenant, 1)));
  assert.deepEqual(answers.map(({ status }) => status).sort(), [200, 200, 429]);
  assert.equal(answers[2].status, 200);
});

test('the last tenant of a list of rates is limited, however long reloads make the list', async (t) => {
  const list = (count, item) => Array.from({ length: count }, (_, i) => `- ${item(i + 1)}\n`).join('');
  const configure = (count) => writeFileSync(`${folder}/rates.yaml`,
    `tenant_api_keys:\n${list(count, (i) => `t${i}:sk-${count}-${i}`)}tenant_rate_limit:\n${list(count, (i) => `t${i}=0.001`)}`);
  configure(300);
  const node = await startNode(t, '--worker-urls', engine.url, '--config', `${folder}/rates.yaml`);
  for (const count of [300, 256, 257, 10000]) {
    configure(count);
    node.child.kill('SIGHUP');
    const use = (i) => ask(node, '', 1, `sk-${count}-${i}`);
    await until('the reload', async () => (await use(1)).status !== 401);
    const answers = [await use(count), await use(count), await use(count - 2)];
    assert.deepEqual(answers.map(({ status }) => status), [200, 429, 200], `${count} rates`);
    assert.equal(answers[1].field('x-ratelimit-limit-requests'), count > 256 ? '1' : null);
  }
});

test('the fields of an engine are replaced for a tenant with a limit, and passed on to others', async (t) => {
  const own = { 'X-RateLimit-Limit-Tokens': '11', 'x-ratelimit-remaining-requests': '22', 'x-other': '33' };
  const front = await listen(t, (from, response) => {
    from.pipe(forward(engine.url + from.url, { method: from.method, headers: from.headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, { ...answer.headers, ...own }))).on('error', () => response.destroy()));
  });
  const node = await startNode(t, '--worker-urls', front, '--trust-tenant-header',
    '--tenant-header-name', 'x-tenant', '--tenant-token-limit', 'held=5000');
  await until('the engine', async () => (await ask(node, '', 1)).status === 200);
  for (const stream of [false, true]) {
    for (const [tenant, expected] of [['held', ['5000', null, '33']], ['free', Object.values(own)], ['', Object.values(own)]]) {
      const answer = await post(node, tenant, { ...body(1), stream });
      await answer.text();
      assert.deepEqual([answer.status, ...Object.keys(own).map((name) => answer.headers.get(name))], [200, ...expected], tenant);
    }
  }
});

test('a request that moves to a fallback with other rules counts once', async (t) => {
  const node = await startNode(t, '--worker-urls', engine.url, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
    '--model-fallback', 'absent=mock-model', '--tenant-rate-limit', '*=0.002', '--tenant-token-limit', '*:mock-model=7000',
    '--tenant-token-limit', '*:absent=6000');
  await until('the engine', async () => (await ask(node, '', 1)).status === 200);
  for (const status of [200, 429]) {
    const answer = await post(node, 'x', { ...body(1), model: 'absent' });
    await answer.text();
    assert.equal(answer.status, status);
    if (answer.ok) assert.equal(answer.headers.get('x-ratelimit-limit-tokens'), '7000');
  }
});

test('wrong limits are refused with their place', () => {
  const errorOf = (...given) => spawnSync(`${BIN}/grapevine`, ['--config-test', ...given],
    { encoding: 'utf8', timeout: 60000 }).stderr;
  for (const item of ['a', '*=0', '*=1e13', '*:=5', '**=5', '=5', '*:*=5']) {
    assert.match(errorOf('--tenant-token-limit', item), /is not NAME=TOKENS/, item);
  }
  assert.match(errorOf('--tenant-token-limit', 'a=5'), /no request can be of tenant 'a'/);
  assert.match(errorOf('--tenant-token-limit', '*=5', '--tenant-rate-limit-config', file), /'\*' is given twice/);
  for (const [text, error] of [['', /default_policy is missing/], ['a: [', /not valid YAML/], ['other: 1', /:1: unknown/],
    [policy(0), /:3: a number above 0/], [policy(1).replace('header:red', 'ip:1'), /:3: tenant_key must/],
    [policy(1).replace('prefix', 'regex'), /:10: a rule needs a matcher/]]) {
    writeFileSync(`${folder}/wrong.yaml`, text);
    assert.match(errorOf('--tenant-rate-limit-config', `${folder}/wrong.yaml`), error);
  }
});
