// Keys of every kind carry a mark, which must appear only where that key belongs: at no other engine or provider, in no
// log or state file, and in no response. The engines and the provider quote all that they get in their errors.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { inMesh, startNode, startReadyCluster, startReadyNode } from './cluster.js';
import { makeFile, makeFolder } from './files.js';
import { stop } from './programs.js';
import { ENGINE_ROUTES, OWN_ROUTES } from './route_table.js';
import { answerProbe, listen } from './servers.js';
import { readUntil } from './until.js';
import { bearer } from './views.js';

const key = (name) => `sk-MARK${name}MARK/0+123456789`;
const marksIn = (text) => [...new Set(text.match(/MARK[a-z]+MARK|gv-own-/g))].map((mark) => mark.replaceAll('MARK', '')).sort();

// The ways in which a server fails. `quote` has the headers of the request.
const json = (response, status, text) => response.writeHead(status, { 'content-type': 'application/json' }).end(text);
const error = (quote) => JSON.stringify({ error: { message: quote, type: 'BadRequestError', code: 400 } });
const FAILURES = {
  short: (response, quote) => json(response, 400, error(quote)),
  escaped: (response, quote) => json(response, 422, error(quote).replaceAll('/', '\\/').replaceAll('+', '\\u002b')),
  retried: (response, quote) => json(response, 500, error('.'.repeat(5000) + quote)),
  // The key is far behind the part of an error that a node reads, and comes in pieces.
  long: async (response, quote) => {
    response.writeHead(400).write(' '.repeat(100_000));
    for (const piece of quote.match(/.{1,7}/g)) await new Promise((resolve) => { response.write(piece, resolve); });
    response.end();
  },
  event: (response, quote) => response.writeHead(200, { 'content-type': 'text/event-stream' })
    .end(`data: {"choices":[{"index":0,"delta":{"content":"a"}}]}\n\ndata: ${error(quote)}\n\n`),
};

const startQuoter = async (t, model) => {
  const quoter = { heard: '', fail: FAILURES.short };
  quoter.url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray().catch(() => []));
    quoter.heard += `${request.url} ${request.rawHeaders.join(' ')} ${body}\n`;
    if (['/health', '/v1/models'].includes(request.url)) answerProbe(request, response, { id: model });
    else quoter.fail(response, `got ${request.headers.authorization} ${request.headers['x-api-key']}`);
  });
  return quoter;
};

const OPERATORS = ['--control-plane-api-keys', `1:ops:admin:${key('operator')}`, `2:viewer:user:${key('reader')}`];
const TENANTS = ['--tenant-api-keys', `acme:${key('tenant')}`, '--tenant-models', 'acme=*,cloud'];
const CLIENTS = ['--api-key', key('ann'), '--api-key', key('bob')];
// `engines` are the marks that an engine of the configuration may get. Where the node checks no keys, those of clients
// are meant for the engines.
const SETUPS = {
  'two client keys': { flags: CLIENTS, callers: ['ann', 'bob'], engines: [] },
  'tenant keys': { flags: TENANTS, callers: ['tenant'], engines: [] },
  'one client key, which is also that of the engines': {
    flags: ['--api-key', key('ann'), ...TENANTS], callers: ['ann', 'tenant'], engines: ['ann'],
  },
  'keys of all kinds': {
    flags: [...CLIENTS, ...TENANTS, ...OPERATORS, '--worker-api-key', key('worker'), '--worker-admin-api-key', key('workeradmin')],
    callers: ['ann', 'tenant', 'operator', 'reader'], engines: ['worker', 'workeradmin'],
  },
  'operator keys only': { flags: OPERATORS, callers: ['operator', 'reader'], engines: [] },
};

const body = (model, stream) => JSON.stringify({ model, stream, prompt: 'a', text: 'a', input: 'a', messages: [{ role: 'user', content: 'a' }] });

for (const [name, setup] of Object.entries(SETUPS)) {
  test(`with ${name}, each key gets only to where it belongs`, async (t) => {
    const [engine, added, provider] = await Promise.all(['m', 'added', 'remote'].map((model) => startQuoter(t, model)));
    const state = makeFolder();
    const node = await startReadyNode(t, ...inMesh('a'), '--state-dir', state, '--worker-urls', engine.url, '--log-level', 'debug',
      '--disable-circuit-breaker', '--retry-initial-backoff-ms', '1', '--provider', `p=${provider.url}/v1`, '--provider-model', 'cloud=p:remote',
      '--provider-api-key-file', `p=${makeFile(key('provider'))}`, '--allow-providers-without-tenant', ...setup.flags);
    const own = readFileSync(`${state}/operator.key`, 'utf8').trim();
    const ask = async (shown, method, path, text) => {
      const response = await fetch(node.url + path, { method, body: text, redirect: 'manual', headers: { ...bearer(shown), 'x-api-key': shown, 'api-key': shown } });
      let seen = JSON.stringify([...response.headers]);
      try {
        for await (const piece of response.body ?? []) seen += Buffer.from(piece).toString();
      } catch { /* A stream that has failed is aborted after its error event. */ }
      assert.deepEqual(marksIn(seen), [], `${method} ${path}: ${seen.slice(-600)}`);
      return { status: response.status, seen };
    };
    const spec = JSON.stringify({ url: added.url, api_key: key('added') });
    for (const caller of setup.callers.filter((who) => who !== 'operator')) {
      assert.ok([401, 403].includes((await ask(key(caller), 'POST', '/workers', spec)).status), caller);
    }
    assert.equal((await ask(own, 'POST', '/workers', spec)).status, 202);
    await readUntil(() => ask(own, 'GET', '/v1/models'), ({ seen }) => seen.includes('"added"'));

    const shownKeys = [...setup.callers.map(key), own];
    const routes = [...ENGINE_ROUTES, ...OWN_ROUTES].filter(({ path }) => !/doctor|reload/.test(path));
    for (const { method, path } of routes) {
      await Promise.all(shownKeys.map((shown) => ask(shown, method, path, method === 'GET' ? undefined : body('m'))));
    }
    let masked = 0;
    for (const fail of Object.values(FAILURES)) {
      engine.fail = added.fail = provider.fail = fail;
      for (const model of ['m', 'added', 'cloud']) {
        const { seen } = await ask(shownKeys[setup.callers.includes('tenant') ? setup.callers.indexOf('tenant') : 0], 'POST',
          '/v1/chat/completions', body(model, fail === FAILURES.event));
        masked += model === 'added' && seen.includes('got Bearer ****');
      }
    }
    assert.equal(masked, Object.keys(FAILURES).length);
    engine.fail = added.fail = FAILURES.short;
    await ask(own, 'POST', '/grapevine/v1/doctor', '{}');
    for (const { path } of OWN_ROUTES.filter(({ method, access }) => method === 'GET' && access !== 'change')) await ask(own, 'GET', path);
    await stop(node);

    assert.deepEqual(marksIn(engine.heard), setup.engines);
    assert.deepEqual(marksIn(added.heard), ['added', ...setup.engines.filter((mark) => mark === 'workeradmin')]);
    assert.deepEqual(marksIn(provider.heard), ['provider']);
    assert.deepEqual(marksIn(node.log + node.out), []);
    const kept = { 'workers.json': ['added'], 'operator.key': ['gv-own-'] };
    for (const file of readdirSync(state)) assert.deepEqual(marksIn(readFileSync(`${state}/${file}`, 'latin1')), kept[file] ?? [], file);
  });
}

test('an engine that demands a key gets none of a client, and the node names the option', async (t) => {
  let heard = '';
  const url = await listen(t, (request, response) => {
    heard += request.rawHeaders.join(' ');
    response.writeHead(request.url === '/health' ? 200 : 401).end();
  });
  const node = await startNode(t, '--worker-urls', url, ...CLIENTS);
  await node.logged(/set --worker-api-key/);
  assert.deepEqual(marksIn(heard), []);
});

for (const [access, marks] of [['local', ['worker']], ['clients', []]]) {
  test(`with --admin-access ${access}, an added worker gets --worker-api-key from ${marks.length > 0 ? 'every' : 'no'} node`, async (t) => {
    const [engine, added] = await Promise.all(['m', 'added'].map((model) => startQuoter(t, model)));
    const nodes = await startReadyCluster(t, 2, ['--worker-urls', engine.url, '--worker-api-key', key('worker'), '--admin-access', access]);
    assert.equal((await fetch(`${nodes[0].url}/workers`, { method: 'POST', body: JSON.stringify({ url: added.url }) })).status, 202);
    for (const node of nodes) {
      await readUntil(async () => (await (await fetch(`${node.url}/readiness`)).json()).healthy_workers, (count) => count === 2);
      added.heard = '';
      await (await fetch(`${node.url}/v1/completions`, { method: 'POST', body: body('added') })).text();
      assert.match(added.heard, /v1\/completions/);
      assert.deepEqual(marksIn(added.heard), marks);
    }
    assert.deepEqual(marksIn(engine.heard), ['worker']);
  });
}
