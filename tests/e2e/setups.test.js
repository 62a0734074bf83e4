// Every route, for every kind of caller, under each setup that the manual gives. guard.test.js shows that a refused
// request causes no work.
import { HOSTS, OTHER_HOST, at, call, noNetwork } from './own_network.js';
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { startReadyNode } from './cluster.js';
import { makeFolder } from './files.js';
import { ENGINE_ROUTES, OWN_ROUTES } from './route_table.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { bearer } from './views.js';

const CLIENT = ['--api-key', 'key-client'];
const TENANT = ['--tenant-api-keys', 'acme:key-tenant'];
const OPERATORS = ['--control-plane-api-keys', '1:ops:admin:key-operator', '2:prometheus:user:key-reader'];

// `named` has the key of a gateway, and names a tenant in a header. `own` has the key that the node has made.
const HOLDERS = ['nobody', 'wrong', 'client', 'named', 'tenant', 'reader', 'operator', 'own'];
const PLACES = {
  remote: { from: OTHER_HOST, host: HOSTS[0], headers: {} },
  loopback: { host: '127.0.0.1', headers: {} },
  proxied: { host: '127.0.0.1', headers: { 'x-forwarded-for': OTHER_HOST } },
  page: { host: '127.0.0.1', headers: { origin: 'https://other.test' } },
  rebound: { host: '127.0.0.1', headers: { origin: 'http://other.test:30000', host: 'other.test:30000' } },
};

// Each setup says who is admitted: to inference, to the admin API without an operator's key, and to the metrics without
// any key. `operators` are the holders whose keys the node takes for an operator's.
const all = () => true;
const none = () => false;
const holders = (...names) => ({ holder }) => names.includes(holder);
const SETUPS = {
  'the quickstart': { flags: [], infers: all, administers: ({ place }) => place === 'loopback', scrapes: all },
  'the service': { flags: ['--admin-access', 'operators'], infers: all, scrapes: all },
  'the chart': { flags: ['--admin-access', 'operators', ...OPERATORS], infers: all },
  'client keys': { flags: [...CLIENT, '--api-key', 'key-second'], infers: holders('client', 'named') },
  'client and operator keys': { flags: [...CLIENT, ...OPERATORS], infers: holders('client', 'named') },
  'tenant keys': { flags: TENANT, infers: holders('tenant') },
  'a gateway that names tenants': {
    flags: [...CLIENT, ...TENANT, ...OPERATORS, '--trust-tenant-header'], infers: holders('client', 'named', 'tenant'),
  },
  'a chat page that is allowed': {
    flags: ['--cors-allowed-origins', 'https://other.test'], infers: all, administers: ({ place }) => place === 'loopback', scrapes: all,
  },
  'an RL framework on other hosts': {
    flags: ['--admin-access', 'clients'], infers: all, administers: ({ place }) => !['page', 'rebound'].includes(place), scrapes: all,
  },
  "SMG's shared key, and tenants": {
    flags: ['--admin-access', 'clients', ...CLIENT, ...TENANT, '--trust-tenant-header'],
    infers: holders('client', 'named', 'tenant'), administers: holders('client'),
  },
};

const isAdmitted = ({ flags, infers, administers = none, scrapes = none }, caller, access) => {
  const { holder } = caller;
  const hasOperators = flags.includes(OPERATORS[0]);
  const isAdmin = holder === 'own' || (hasOperators && holder === 'operator');
  const isOperator = isAdmin || (hasOperators && holder === 'reader');
  const isTenant = (holder === 'tenant' && flags.includes(TENANT[0])) || (holder === 'named' && flags.includes('--trust-tenant-header'));
  return {
    none: true,
    any: infers(caller) || isOperator,
    inference: infers(caller),
    client: infers(caller) && !isTenant,
    metrics: isOperator || administers(caller) || scrapes(caller),
    read: isOperator || administers(caller),
    change: isAdmin || administers(caller),
  }[access];
};

const startEngine = (t) => listen(t, async (request, response) => {
  await request.toArray();
  if (['/health', '/v1/models', '/metrics'].includes(request.url)) answerProbe(request, response, { id: 'm' });
  else sendJson(response, 200, {});
});

for (const [name, setup] of Object.entries(SETUPS)) {
  test(`with ${name}, each route admits those whom the manual names, and nobody gets more without a key`, { skip: noNetwork }, async (t) => {
    const state = makeFolder();
    const node = await startReadyNode(t, '--host', '0.0.0.0', '--prometheus-host', '0.0.0.0', '--state-dir', state, '--access-log', 'off',
      '--log-level', 'error', '--open-engine-paths', '/sleep', '--worker-urls', await startEngine(t), ...setup.flags);
    const own = existsSync(`${state}/operator.key`) ? readFileSync(`${state}/operator.key`, 'utf8').trim() : 'missing';
    const headersOf = (holder) =>
      ({ nobody: {}, own: bearer(own), named: { ...bearer('key-client'), 'x-smg-tenant-id': 'acme' } })[holder] ?? bearer(`key-${holder}`);
    const doors = [...OWN_ROUTES.map((route) => [node.metrics, route]), ...[...OWN_ROUTES, ...ENGINE_ROUTES].map((route) => [node.url, route])];
    assert.ok(doors.length > 180);
    const faults = [];
    for (const [base, { method, path, access, isOwn }] of doors) {
      const isForAdmin = ['metrics', 'read', 'change'].includes(access);
      // Only the admin API looks at where a caller is, so the many paths of engines are tried from fewer places.
      const places = Object.entries(PLACES).filter(([place]) => isOwn || isForAdmin || ['remote', 'loopback', 'page'].includes(place));
      await Promise.all(places.map(async ([place, { from, host, headers }]) => {
        const admitted = {};
        for (const holder of HOLDERS) {
          // The broken body keeps an admitted request from changing anything.
          const response = await call(at(host, base) + path, { method, from, headers: { ...headers, ...headersOf(holder) }, body: method === 'GET' ? undefined : '{' });
          const what = `${holder} at ${place}: ${method} ${base}${path} gets ${response.status}`;
          admitted[holder] = ![401, 403].includes(response.status);
          // The key ring is never changed without a key that the node knows.
          const needsKey = path.startsWith('/grapevine/v1/keys/') && response.text.includes('changed only with a key');
          if ((admitted[holder] || needsKey) !== isAdmitted(setup, { holder, place }, access)) faults.push(what);
          if (isForAdmin && response.headers['access-control-allow-origin'] === '*') faults.push(`${what} for all origins`);
          if (place !== 'loopback' && 'x-grapevine-key-file' in response.headers) faults.push(`${what} with the path of the key`);
        }
        // A tenant's header is no key: a gateway uses it to take rights away.
        const losers = HOLDERS.filter((holder) => admitted.nobody && !admitted[holder] && holder !== 'named');
        if (losers.length > 0) faults.push(`${method} ${path} admits ${place} without a key, but not ${losers}`);
      }));
    }
    assert.deepEqual(faults.slice(0, 20), []);
  });
}

test('a page of another site can use inference, but gets no CORS for the admin API', { skip: noNetwork }, async (t) => {
  const node = await startReadyNode(t, '--worker-urls', await startEngine(t));
  for (const [path, allowed] of [['/v1/chat/completions', '*'], ['/v1/models', '*'], ['/workers'], ['/metrics'], ['/grapevine/v1/config']]) {
    for (const method of ['OPTIONS', 'GET']) {
      const { headers } = await call(node.url + path, { method, headers: { origin: 'https://other.test' } });
      assert.equal(headers['access-control-allow-origin'], allowed, `${method} ${path}`);
    }
  }
  // After DNS rebinding, a page's GET has no Origin.
  const { status, text } = await call(`${node.url}/grapevine/v1/config`, { headers: { host: 'other.test:30000' } });
  assert.equal(status, 401);
  assert.match(text, /call the node as localhost or by its IP address/);
});
