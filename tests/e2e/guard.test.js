// Every route of a node and of its engines, for every kind of caller, at both ports: who is refused, what is charged, and
// that a refused request reaches no engine and changes nothing. setups.test.js has the other kinds of nodes and callers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNodeFor } from './cluster.js';
import { ENGINE_ROUTES, OWN_ROUTES } from './route_table.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { model } from './tenancy.js';
import { until } from './until.js';
import { OPERATOR_KEY, bearer, read, sumOf } from './views.js';

const KEYS = { nobody: undefined, stranger: 'wrong', tenant: 'key-a', client: 'key-all', user: 'key-user', admin: OPERATOR_KEY };
const OPERATORS = ['--control-plane-api-keys', 'u:Reader:user:key-user', `o:Owner:admin:${OPERATOR_KEY}`];

// Who may call a route at a node that has operators.
const ADMITTED = {
  none: Object.keys(KEYS),
  any: ['tenant', 'client', 'user', 'admin'],
  inference: ['tenant', 'client'],
  client: ['client'],
  metrics: ['user', 'admin'],
  read: ['user', 'admin'],
  change: ['admin'],
};

// What a node asks of Ollama by itself.
const PROBES = ['/health', '/v1/models', '/api/ps', '/api/version', '/metrics'];

// `calls` are the other requests that the engines have had. They respond when `held`, a promise, is resolved.
const startEngines = async (t, count) => {
  const engines = { calls: [] };
  engines.urls = await Promise.all(Array.from({ length: count }, () => listen(t, async (request, response) => {
    await request.toArray();
    if (request.method === 'GET' && PROBES.includes(request.url)) {
      answerProbe(request, response, { id: model, owned_by: 'library' });
      return;
    }
    engines.calls.push(`${request.method} ${request.url}`);
    await engines.held;
    sendJson(response, 200, { models: [] });
  })));
  return engines;
};

const start = async (t, count, ...flags) => {
  const engines = await startEngines(t, count);
  const node = await startNodeFor(t, [engines], '--api-key', KEYS.client, '--tenant-api-keys', `a:${KEYS.tenant}`, ...OPERATORS,
    '--enable-rl', '--trust-tenant-header', '--tenant-header-name', 'x-tenant', ...flags);
  assert.deepEqual(engines.calls, []);
  return { engines, node };
};

const call = async (base, { method, path }, headers) => {
  const body = method === 'GET' ? undefined
    : JSON.stringify({ model, prompt: 'vine '.repeat(200), url: 'http://127.0.0.1:9', messages: [{ role: 'user', content: 'a' }] });
  const response = await fetch(base + path, { method, headers, body, redirect: 'manual' });
  await response.arrayBuffer();
  return response;
};

const stateOf = async (node) => {
  const [{ trees }, { workers }, { models, ...rules }, settings] =
    await Promise.all(['trees', 'workers', 'models', 'settings'].map((path) => read(node, path, OPERATOR_KEY)));
  return { trees, workers: workers.map(({ url, status }) => `${url} ${status}`), models: Object.keys(models), rules, settings };
};

const HEADERS = { Authorization: bearer, 'x-api-key': (key) => (key ? { 'x-api-key': key } : {}) };

for (const [name, headersOf] of Object.entries(HEADERS)) {
  test(`each route refuses all whom its row does not name, before any work, with the key in ${name}`, async (t) => {
    const { engines, node } = await start(t, 2);
    const doors = [...OWN_ROUTES.map((route) => [node.metrics, route]), ...[...OWN_ROUTES, ...ENGINE_ROUTES].map((route) => [node.url, route])];
    assert.ok(OWN_ROUTES.length > 50 && ENGINE_ROUTES.length > 70);
    const callAll = async (isAdmitted) => {
      for (const [base, route] of doors) {
        for (const [who, key] of Object.entries(KEYS)) {
          // An admin's changes would take the workers away, and the other tests of each route make them.
          if (ADMITTED[route.access].includes(who) !== isAdmitted || (isAdmitted && route.access === 'change')) continue;
          const { status } = await call(base, route, headersOf(key));
          assert.equal([401, 403].includes(status), !isAdmitted, `${who}: ${route.method} ${base}${route.path} gets ${status}`);
        }
      }
    };
    const before = await stateOf(node);
    await callAll(false);
    assert.deepEqual(engines.calls, []);
    assert.deepEqual(await stateOf(node), before);
    await callAll(true);
  });
}

test('a trailing slash changes neither who may call a route, nor its response, nor what engines get', async (t) => {
  const { engines, node } = await start(t, 1, '--disable-retries');
  // Below the first two, a slash is a part of a name or an id. The others are not listed by their whole path.
  const isPlain = ({ path }) => !/^\/(grapevine|workers|v1\/(models\/|rl\/.*engine))|other$|^\/$|known|lora_adapter|^\/sleep/.test(path);
  const routes = [...OWN_ROUTES, ...ENGINE_ROUTES].filter(isPlain);
  assert.ok(routes.length > 80);
  for (const route of routes) {
    for (const who of ['stranger', 'tenant', 'client']) {
      const seen = async (end) =>
        [(await call(node.url, { ...route, path: route.path + end }, bearer(KEYS[who]))).status, new Set(engines.calls.splice(0))];
      const what = `${who}: ${route.method} ${route.path}`;
      assert.deepEqual(await seen('/'), await seen(''), what);
      assert.deepEqual(await seen('/?a=/'), await seen('?a=/'), what);
    }
  }
});

const LIMITS = {
  'the rate of a key': [bearer(KEYS.tenant), 'a=0.001'],
  'the default rate': [bearer(KEYS.tenant), '*=0.01'],
  'the rate of a tenant that a header names': [{ ...bearer(KEYS.client), 'x-tenant': 'b' }, 'b=0.01'],
};

for (const [name, [headers, limit]] of Object.entries(LIMITS)) {
  test(`beyond ${name}, a tenant reaches no engine on any route, and keeps the free ones`, async (t) => {
    const { engines, node } = await start(t, 20, '--tenant-rate-limit', limit);
    const tags = { method: 'GET', path: '/api/tags' };
    assert.equal((await call(node.url, tags, headers)).status, 200);
    assert.equal(engines.calls.splice(0).length, 20);
    for (let i = 1; i < 100; i++) assert.equal((await call(node.url, tags, headers)).status, 429);
    for (const route of [...OWN_ROUTES, ...ENGINE_ROUTES].filter(({ access }) => ADMITTED[access].includes('tenant'))) {
      if (route.path === '/health_generate') continue; // It is a probe, which needs no key.
      const response = await call(node.url, route, headers);
      const what = `${route.method} ${route.path} gets ${response.status}`;
      assert.deepEqual(engines.calls, [], what);
      // A request that lacks what its route needs is refused before it is charged.
      if (route.charge === 'request') assert.ok([429, 400, 404].includes(response.status), what);
      else assert.notEqual(response.status, 429, what);
      if (response.status === 429) assert.ok(Number(response.headers.get('retry-after')) > 0, what);
    }
  });
}

test('a caller without a key cannot use up the limit of a tenant that it names', async (t) => {
  const { node } = await start(t, 1, '--tenant-rate-limit', 'b=0.01');
  const route = { method: 'GET', path: '/get_model_info' };
  for (const key of [undefined, undefined, KEYS.client]) {
    assert.equal((await call(node.url, route, { ...bearer(key), 'x-tenant': 'b' })).status, key ? 200 : 401);
  }
});

test('callers that ask about an engine keep it busy with one request for each route at most', async (t) => {
  const { engines, node } = await start(t, 1);
  const routes = ['/get_model_info', '/get_server_info', '/health_generate'].map((path) => ({ method: 'GET', path }));
  let release;
  engines.held = new Promise((resolve) => { release = resolve; });
  const responses = routes.flatMap((route) => Array.from({ length: 20 }, () => call(node.url, route, bearer(KEYS.client))));
  await until('all requests wait', async () => await sumOf(node, 'gv_exchanges{') === responses.length);
  release();
  assert.deepEqual(new Set((await Promise.all(responses)).map(({ status }) => status)), new Set([200]));
  assert.equal(engines.calls.length, routes.length);
  await call(node.url, routes[0], bearer(KEYS.client));
  assert.equal(engines.calls.length, routes.length + 1);
});

test('a tenant that a header names cannot steer an engine on any route', async (t) => {
  const bodies = [];
  const url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString();
    if (request.method !== 'POST') return answerProbe(request, response, { id: model });
    bodies.push(body);
    return sendJson(response, 200, {});
  });
  const node = await startNodeFor(t, [{ url }], '--trust-tenant-header', '--tenant-header-name', 'x-tenant', '--disable-retries');
  const send = async (path, headers) => {
    const body = JSON.stringify({ model, prompt: 'a', text: 'a', input: 'a', messages: [], kv_transfer_params: { remote_kv_source: 'peer:1' } });
    await (await fetch(node.url + path, { method: 'POST', headers, body })).arrayBuffer();
  };
  const paths = ENGINE_ROUTES.filter(({ method, access }) => method === 'POST' && access === 'inference').map(({ path }) => path);
  for (const path of paths) await send(path, { 'x-tenant': 'b' });
  assert.ok(bodies.length > paths.length / 2);
  assert.deepEqual(bodies.splice(0).filter((body) => body.includes('remote_kv_source')), []);
  await send('/v1/completions', {});
  assert.match(bodies[0], /remote_kv_source/);
});
