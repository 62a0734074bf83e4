// What a provider gets, what its clients get, and what its errors do.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer as createSecureServer } from 'node:https';
import { connect, createServer } from 'node:net';
import { describe, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { GRACEFUL, startEngine, startMember, startNode, startNodeFor } from './cluster.js';
import { certificateFor, makeFile } from './files.js';
import { KEY, admin, flagsFor, startProvider, stateOf } from './providers.js';
import { longChat } from './queues.js';
import { STREAM_PATHS, send, textOfFailed } from './requests.js';
import { sendJson, startOwnEngine } from './servers.js';
import { routes } from './tenancy.js';
import { control } from './turns.js';
import { until } from './until.js';
import { OPERATOR_KEY, bearer, read, sharedKey, sumOf } from './views.js';

const CHAT = '/v1/chat/completions';
const BOTH = ['--provider-api', 'p=openai', 'p=anthropic'];
const TENANTS = [...sharedKey(OPERATOR_KEY), '--tenant-api-keys', 'acme:key-of-acme', '--tenant-api-keys', 'zeta:key-of-zeta',
  '--tenant-models', 'acme=*,cloud', 'zeta=*,cloud'];
const ACME = { headers: bearer('key-of-acme') };
const ask = async (node, members, path = CHAT, options = {}) => {
  const response = await send(node, path, { model: 'cloud', ...members }, options);
  return { status: response.status, headers: response.headers, text: await response.text() };
};
const startHome = (t) => startOwnEngine(t, 'home', (request, response) => response.end(request.body));

describe('a provider', { concurrency: 3 }, () => {
  test('gets its key and model in every API, and nothing of the client or for engines', async (t) => {
    const provider = await startProvider(t);
    provider.answer = (request, response) => response.writeHead(200, { 'content-type': 'application/json', 'set-cookie': 'private',
      'openai-organization': 'private', 'x-ratelimit-limit-tokens': 'private' }).end('{"model":"theirs"}');
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), ...BOTH, ...TENANTS);
    const headers = { ...ACME.headers, cookie: 'private', 'x-smg-routing-key': 'private', 'x-request-id': 'private',
      'openai-project': 'private', 'user-agent': 'private', 'anthropic-beta': 'wanted' };
    const withheld = { Model: 'private', models: ['private'], fallbacks: ['private'], api_key: 'private', vllm_xargs: { private: 1 } };
    for (const path of STREAM_PATHS) {
      for (const bytes of [1, 400000, 3000000]) {
        const novel = 'x'.repeat(bytes);
        const answer = await ask(node, { ...withheld, novel }, path, { headers });
        assert.equal(answer.status, 200, answer.text);
        assert.doesNotMatch(JSON.stringify([...answer.headers].filter(([name]) => !name.endsWith('request-id'))), /private/);
        const got = provider.got.pop();
        assert.equal(got.url, path);
        assert.doesNotMatch(got.rawHeaders + got.text, /private|acme|cloud|x-grapevine/);
        assert.deepEqual([got.headers['x-api-key'], got.headers.authorization, got.headers['anthropic-version']],
          path === '/v1/messages' ? [KEY, undefined, '2023-06-01'] : [undefined, `Bearer ${KEY}`, undefined]);
        assert.equal(got.headers['anthropic-beta'], 'wanted');
        assert.ok(JSON.parse(got.text).model === 'theirs' && JSON.parse(got.text).novel === novel);
      }
    }
    for (const model of [undefined, '', 'unknown', 'other', 'cloud:adapter', 'theirs']) await ask(node, { model }, CHAT, ACME);
    await fetch(`${node.url}/flush_cache`, { method: 'POST', headers: bearer(OPERATOR_KEY) });
    assert.deepEqual(provider.got.map(({ url }) => url), [], 'no probe, fan-out or request for another model');
    assert.equal(await sumOf(node, `gv_worker_requests_total{worker="${provider.url}#cloud",model="cloud"`), 12);
  });

  for (const [api, expected] of Object.entries({
    'openai-chat': [CHAT],
    anthropic: ['/v1/messages', '/v1/messages/count_tokens'],
    openai: ['audio/speech', 'chat/completions', 'completions', 'embeddings', 'images/edits', 'images/generations', 'responses',
      'responses/compact', 'responses/input_tokens'].map((path) => `/v1/${path}`),
  })) {
    test(`that speaks ${api} gets only those paths of the route table`, async (t) => {
      const provider = await startProvider(t);
      const node = await startNodeFor(t, [], ...flagsFor(provider.url), '--provider-api', `p=${api}`);
      const members = { messages: [{ role: 'user', content: 'a' }], prompt: 'a', input: 'a', text: 'a', query: 'a', documents: ['a'] };
      const form = new FormData();
      form.append('model', 'cloud');
      for (const { path } of routes) {
        await ask(node, members, path);
        await (await fetch(`${node.url}${path}?model=cloud`)).text();
        await (await fetch(`${node.url}${path}`, { method: 'POST', body: form })).text();
      }
      assert.deepEqual([...new Set(provider.got.map(({ url }) => url))].sort(), expected);
      assert.ok(provider.got.every(({ text }) => JSON.parse(text).model === 'theirs'));
    });
  }

  test('has its base URL read as its SDK reads it, and its key in a header of choice', async (t) => {
    const provider = await startProvider(t);
    for (const [base, path, expected] of [
      ['/v1/', `${CHAT}?model=other`, CHAT],
      ['/v1beta/openai', CHAT, '/v1beta/openai/chat/completions'],
      ['/openai/deployments/d?api-version=2024-10-21', CHAT, '/openai/deployments/d/chat/completions?api-version=2024-10-21'],
      ['/anthropic', '/v1/messages?beta=true', '/anthropic/v1/messages?beta=true'],
      ['/anthropic/v1', '/v1/messages', '/anthropic/v1/messages'],
    ]) {
      const node = await startNodeFor(t, [], ...flagsFor(provider.url + base), '--provider-key-header', 'p=api-key');
      await ask(node, { messages: [{ role: 'user', content: 'a' }] }, path);
      const { url, headers } = provider.got.pop();
      assert.deepEqual([url, headers['api-key'], headers.authorization], [expected, KEY, undefined]);
    }
  });

  test('streams in the APIs of agents, and a stream that breaks there ends with an error', async (t) => {
    const mock = await startEngine(t, '--kind', 'vllm', '--speed', '0', '--model', 'theirs');
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(mock.url), ...BOTH, '--model-fallback', 'cloud=home');
    await control(mock, 'turns', { turns: [{ text: 'A vine climbs. '.repeat(5) }] });
    for (const path of STREAM_PATHS.filter((one) => one !== '/v1/completions')) {
      const members = { stream: true, max_tokens: 30, max_output_tokens: 30 };
      assert.match((await ask(node, members, path)).text, /\[DONE\]|message_stop|response\.(completed|incomplete)/);
      await control(mock, 'break', { at: 'event', events: 8 });
      assert.match(await textOfFailed(await send(node, path, { model: 'cloud', ...members })), /"message": ?"[^"]*provider/, path);
    }
  });

  for (const [kind, id] of [['OpenAI', 'resp_1'], ['LiteLLM', `resp_${'a1'.repeat(250)}==`], ['a peer', `resp_gv1${'1'.repeat(32)}`]]) {
    test(`is asked for a stored response with an id of ${kind}, but only by its owner`, async (t) => {
      const provider = await startProvider(t);
      provider.answer = (request, response) => sendJson(response, 200, { id, object: 'response', model: 'theirs' });
      const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), ...TENANTS, '--model-fallback', 'home=cloud');
      assert.equal((await ask(node, { previous_response_id: id }, '/v1/responses', ACME)).status, 404, 'nobody is known to own it');
      await ask(node, {}, '/v1/responses', ACME);
      assert.match((await ask(node, { model: 'home', previous_response_id: id }, '/v1/responses', ACME)).text, /theirs/);
      for (const [method, path] of [['GET', ''], ['POST', '/cancel'], ['DELETE', '']]) {
        const url = `${node.url}/v1/responses/${id}${path}`;
        assert.equal((await fetch(url, { method, headers: bearer('key-of-zeta') })).status, 404);
        assert.match(await (await fetch(url, { method, ...ACME })).text(), /theirs/);
      }
      assert.equal(provider.got.length, 5);
    });
  }

  test('gets nothing under a name that an engine lists', async (t) => {
    const provider = await startProvider(t);
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), '--provider-model', 'home=p:theirs');
    assert.equal(JSON.parse((await ask(node, { model: 'home' })).text).model, 'home');
    assert.equal((await stateOf(node, 'home')).state, 'shadowed');
  });

  test('is added, changed and removed by reloads, and its key is shown nowhere', async (t) => {
    const [first, second] = [await startProvider(t), await startProvider(t)];
    const start = 'allow_providers_without_tenant: true\nlog_level: debug\n';
    const [config, keyFile] = [makeFile(start), makeFile(KEY)];
    const node = await startNode(t, GRACEFUL, '--config', config);
    const reload = async (provider, key) => {
      writeFileSync(keyFile, key);
      writeFileSync(config, `${start}provider: ["p=${provider.url}"]\nprovider_model: ["cloud=p:theirs"]\n`
        + `provider_api_key_file: ["p=${keyFile}"]\n`);
      node.child.kill('SIGHUP');
      await until('the key arrives', async () => await ask(node) && provider.got.at(-1)?.headers.authorization === `Bearer ${key}`);
    };
    first.answer = (request, response) => response.writeHead(401, { 'retry-after': '3000' }).end(request.headers.authorization);
    await reload(first, `${KEY}-1`);
    await reload(first, `${KEY}-2`);
    await reload(second, `${KEY}-3`);
    assert.equal(first.got.length, 2);
    for (const path of ['providers', 'config', 'status', 'overview', 'workers', '../../metrics']) {
      assert.ok(!(await (await admin(node, path)).text()).includes(KEY), path);
    }
    writeFileSync(config, start);
    node.child.kill('SIGHUP');
    await until('it is gone', async () => !await stateOf(node));
    assert.notEqual((await ask(node)).status, 200);
    assert.ok(!node.log.includes(KEY));
  });
});

describe('an error of a provider', { concurrency: 3 }, () => {
  const error = (status, members) => (request, response) => response.writeHead(status, { 'retry-after': '600', 'set-cookie': 'a' })
    .end(JSON.stringify({ error: { message: `about ${KEY}`, ...members } }));
  const event = (type) => (request, response) => response.writeHead(200, { 'content-type': 'text/event-stream', 'retry-after': '600' })
    .end(`data: ${JSON.stringify({ error: { type, message: KEY } })}\n\n`);
  // What the provider does, the state that follows, and the status for a client without a fallback.
  const CASES = [
    [error(429), 'throttled', 429], [error(529), 'throttled', 529], [error(503), 'throttled', 503],
    [event('overloaded_error'), 'throttled', 200], [error(402), 'no_credit', 502], [error(429, { code: 'insufficient_quota' }), 'no_credit', 502],
    [error(400, { message: 'You have reached your specified API usage limits.' }), 'no_credit', 502], [error(401), 'refused', 502],
    [error(404, { code: 'model_not_found' }), 'refused', 502], [error(429, { message: 'Request too large for it' }), 'ready', 429],
    ...[400, 403, 404, 413, 422, 500, 502].map((status) => [error(status), 'ready', status]), [error(307), 'ready', 502],
    [(request) => request.socket.destroy(), 'ready', 502],
  ];

  test('sends the request to the engines even without retries, and pauses the model if it concerns all', async (t) => {
    const provider = await startProvider(t);
    const models = CASES.flatMap((_, i) => ['--provider-model', `alone${i}=p:m`, `backed${i}=p:m`, '--model-fallback', `backed${i}=home`]);
    const node = await startNodeFor(t, [await startHome(t)], ...flagsFor(provider.url), ...models, '--disable-retries');
    for (const [i, [answer, state, status]] of CASES.entries()) {
      Object.assign(provider, { answer, got: [] });
      const backed = JSON.parse((await ask(node, { model: `backed${i}`, priority: 7 })).text);
      assert.deepEqual([i, backed.model, backed.priority], [i, 'home', 7]);
      const alone = await ask(node, { model: `alone${i}` });
      assert.deepEqual([i, alone.status, (await stateOf(node, `alone${i}`)).state], [i, status, state]);
      assert.ok(!alone.text.includes(KEY) && !alone.headers.has('set-cookie'), alone.text);
      const next = await ask(node, { model: `alone${i}` });
      assert.deepEqual([i, next.status, provider.got.length], [i, state === 'throttled' ? 429 : status, state === 'ready' ? 3 : 2]);
    }
  });

  test('is not what the client gets if the engines fail afterwards', async (t) => {
    const provider = Object.assign(await startProvider(t), { answer: error(400) });
    const home = await startOwnEngine(t, 'home', (request) => request.socket.destroy());
    const node = await startNodeFor(t, [home], ...flagsFor(provider.url), '--model-fallback', 'cloud=home');
    assert.equal((await ask(node)).status, 502);
  });

  test('keeps a rejected request in the queue for good, and a throttled one behind it only for the pause', async (t) => {
    const provider = Object.assign(await startProvider(t), { answer: error(400) });
    const stuck = await startEngine(t, '--prefill-tps', '1', '--batch-tokens', '16', '--capacity-tokens', '2000000');
    const node = await startNodeFor(t, [stuck], ...flagsFor(provider.url), '--swap-share', '0.01', '--health-check-timeout-secs', '2',
      '--model-fallback', 'mock-model=cloud', '--model-fallback-wait-secs', '0.1');
    const begin = (user) => ask(node, { ...JSON.parse(longChat()), user }).catch(() => {});
    await until('the size of the cache is known', async () => (await read(node, 'workers')).workers[0].horizon_ms >= 0);
    begin('blocker');
    await until('the engine is busy', async () => (await read(node, 'workers')).workers[0].in_flight === 1);
    begin('rejected');
    await until('it has left', () => provider.got.length === 1);
    // The pause outlasts the time after which the first of a queue may use the engines again that failed it.
    provider.answer = (request, response) => response.writeHead(provider.got.length === 2 ? 429 : 200, { 'retry-after': '3' }).end('{}');
    assert.equal((await begin('throttled')).status, 200);
    await begin('last');
    assert.deepEqual(provider.got.map(({ text }) => JSON.parse(text).user), ['rejected', 'throttled', 'throttled', 'last']);
  });

  test('is risked eight times for one request', async (t) => {
    const provider = Object.assign(await startProvider(t), { answer: error(500) });
    const names = [...'abcdefghij'];
    const rules = names.slice(1).map((name, i) => `${'aaaaeeeei'[i]}=${name}`);
    const node = await startNodeFor(t, [], ...flagsFor(provider.url), '--provider-model', ...names.map((name) => `${name}=p:m`),
      '--model-fallback', ...rules);
    assert.deepEqual([(await ask(node, { model: 'a' })).status, provider.got.length], [500, 8]);
  });

  test('is a timeout if it hangs before or within its answer', async (t) => {
    const provider = await startProvider(t);
    const node = await startNodeFor(t, [], ...flagsFor(provider.url), '--first-byte-timeout-secs', '3', '--stream-idle-timeout-secs', '0.3');
    provider.answer = () => {};
    assert.equal((await ask(node)).status, 504);
    provider.answer = (request, response) => response.writeHead(200, { 'content-type': 'text/event-stream' })
      .write('data: {"choices":[{"index":0,"delta":{"content":"a"}}]}\n\n');
    assert.match(await textOfFailed(await send(node, CHAT, { model: 'cloud', stream: true })), /"error"/);
    assert.deepEqual(provider.got.map(({ url }) => url), [CHAT, CHAT]);
  });

  test('with Retry-After is obeyed on all nodes, also on one that joins later, and no longer', async (t) => {
    const provider = await startProvider(t);
    const flags = flagsFor(provider.url);
    const a = await startMember(t, 'a', null, ...flags);
    const b = await startMember(t, 'b', a, ...flags);
    await until('both answer', () => Promise.all([a, b].map((node) => ask(node))).catch(() => false));
    provider.answer = (request, response) => response.writeHead(429, { 'retry-after-ms': '300', 'retry-after': '600' }).end();
    const began = Date.now();
    await ask(a);
    Object.assign(provider, { answer: error(429), got: [] });
    await until('the short pause ends', async () => await ask(a) && provider.got.length > 0);
    assert.ok(Date.now() - began >= 300);
    for (const node of [b, await startMember(t, 'c', a, ...flags)]) {
      await until('it knows', async () => (await stateOf(node)).resumes_in_secs > 400);
      const { text, headers } = await until('it listens', () => ask(node).catch(() => false));
      assert.match(text, /provider_throttled/);
      assert.ok(headers.get('retry-after') > 400 && headers.get('retry-after') <= 600);
    }
    assert.equal(provider.got.length, 1);
  });
});

describe('the way to a provider', { concurrency: 3 }, () => {
  const listenOn = async (t, server) => {
    t.after(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return server.address().port;
  };
  // A provider with TLS, and a proxy that writes its `reply` byte by byte, and leads every tunnel to that provider.
  const startBoth = async (t, name) => {
    const { path, cert, key } = certificateFor(name);
    const way = { cert: path, key: `${path}.key`, heads: [], reply: 'HTTP/1.0 200 Connection established\r\n\r\n' };
    way.port = await listenOn(t, createSecureServer({ cert, key, requestCert: true,
      rejectUnauthorized: false }, ({ socket, headers }, response) =>
      sendJson(response, 200, { name: socket.servername, shown: socket.getPeerCertificate().subject, user: headers['proxy-authorization'] })));
    way.proxy = `127.0.0.1:${await listenOn(t, createServer({ noDelay: true }, (socket) => socket.on('error', () => {}).once('data', async (head) => {
      socket.pause();
      way.heads.push(String(head));
      for (const byte of way.reply) await nextTurn(socket.write(byte));
      if (way.reply.includes(' 200 ')) socket.pipe(connect(way.port, '127.0.0.1').on('error', () => {})).pipe(socket);
      else socket.resume().end();
    })))}`;
    return way;
  };

  test('leads through HTTPS_PROXY, whose refusals are named, without the certificate for workers', async (t) => {
    const way = await startBoth(t, 'DNS:localhost');
    const node = await startNode(t, { ...GRACEFUL, env: { HTTPS_PROXY: `http://user:pass%40word@${way.proxy}/` } },
      ...flagsFor(`https://localhost:${way.port}`),
      '--provider-ca-cert-path', way.cert, '--client-cert-path', way.cert, '--client-key-path', way.key, '--disable-circuit-breaker');
    const { reply } = way;
    for (const [refusal, logged] of [['HTTP/1.1 407 No\r\nContent-Length: 2\r\n\r\nno', /CONNECT with 407; check USER/],
      ['SSH-2.0\r\n\r\n', /does not respond in HTTP/], ['', /the proxy \S+ cannot be reached/]]) {
      way.reply = refusal;
      assert.equal((await ask(node)).status, 502);
      await node.logged(logged);
    }
    way.reply = reply;
    assert.equal((await ask(node)).text, '{"name":"localhost"}');
    assert.equal(way.heads.at(-1), `CONNECT localhost:${way.port} HTTP/1.1\r\nHost: localhost:${way.port}\r\n`
      + `Proxy-Authorization: Basic ${btoa('user:pass@word')}\r\n\r\n`);
    assert.doesNotMatch(node.log + await (await admin(node, 'providers')).text(), /pass(%40|@)word/);
  });

  for (const bypassed of ['', '127.0.0.0/8']) {
    test(`with NO_PROXY=${bypassed} needs a certificate for its name from a known authority`, async (t) => {
      for (const [name, flag, status] of [['IP:127.0.0.1', '--provider-ca-cert-path', 200], ['IP:127.0.0.1', '--ca-cert-path', 502],
        ['DNS:other.test', '--provider-ca-cert-path', 502]]) {
        const way = await startBoth(t, name);
        const node = await startNode(t, { ...GRACEFUL, env: { https_proxy: way.proxy, NO_PROXY: bypassed } },
          ...flagsFor(`https://127.0.0.1:${way.port}`), flag, way.cert);
        const answer = await ask(node);
        assert.deepEqual([answer.status, /tls/.test(answer.text), way.heads.length], [status, status === 502, bypassed ? 0 : 1]);
      }
    });
  }
});
