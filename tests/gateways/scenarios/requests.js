// Single requests: streams, headers, and clients that leave.
import assert from 'node:assert/strict';
import { EventEmitter, once, setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, answerTo, assertWhole, begin } from '../../e2e/answers.js';
import { startEngine } from '../../e2e/cluster.js';
import { sendJson, startOwnEngine } from '../../e2e/servers.js';
import { until } from '../../e2e/until.js';
import { OPERATOR_KEY, bearer } from '../../e2e/views.js';
import { startEnvoy } from '../envoy.js';
import { options } from '../options.js';
import { awaitRoutes, logOf } from '../site.js';

const CROWD = 1200; // more than the 1,024 of Envoy's circuit breakers
const headers = bearer(OPERATOR_KEY);
const eventOf = (content) => `data: ${JSON.stringify({ choices: [{ index: 0, delta: { content } }] })}\n\n`;

// Answers of all kinds, which take two seconds and must arrive whole.
const startAnswers = (url) => KINDS.map((kind) => answerTo(url, { ...kind, tokens: 160, headers }).then(assertWhole));

// Requests for a model without an engine. They wait until `leave()`.
const startCrowd = (url) => {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  const answers = Array.from({ length: CROWD }, (_, i) =>
    answerTo(url, { ...KINDS[i % KINDS.length], model: 'late', headers, signal: controller.signal }).catch(() => {}));
  return { leave: () => Promise.all([controller.abort(), ...answers]) };
};

// `arrival()` gives the next request at the engine of the model `own`, and its response.
const streams = async (site, arrival) => {
  await site.inTurn('each event reaches the client before the engine writes the next', async ({ url }) => {
    const begun = begin(url, { model: 'own', stream: true, headers: { ...headers, 'accept-encoding': 'gzip, br' } });
    const [, response] = await arrival();
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write(eventOf('word 0'));
    let text = '';
    const stream = (await begun).on('data', (bytes) => { text += bytes; });
    for (let i = 0; i < 20; response.write(eventOf(`word ${++i}`))) await until(`event ${i}`, () => text.endsWith(eventOf(`word ${i}`)));
    stream.destroy();
    await until('the engine is told that the client has left', () => response.destroyed);
  });

  await site.inTurn('a client that leaves before any output ends its request at the engine', async ({ url }) => {
    for (const kind of KINDS) {
      const controller = new AbortController();
      const ended = assert.rejects(answerTo(url, { ...kind, model: 'own', headers, signal: controller.signal }), { name: 'AbortError' });
      const [, response] = await arrival();
      controller.abort();
      await Promise.all([ended, until('the engine is told', () => response.destroyed)]);
    }
  });

  await site.inTurn(`${CROWD} waiting requests keep no other out, and leave the queue with their clients`, async ({ url }) => {
    const crowd = startCrowd(url);
    await site.awaitWaiting(CROWD);
    assertWhole(await answerTo(url, { headers }));
    const running = startAnswers(url);
    await Promise.all([crowd.leave(), site.awaitWaiting(0), ...running]);
  });
};

const heads = async (site, arrival) => {
  const isH2c = site.protocol === 'h2c';
  await site.inTurn("the node gets the client's headers and address, in the Service's protocol", async ({ url }) => {
    const own = { session_id: 'one', 'x-claude-code-session-id': 'two', 'user-agent': 'three' };
    arrival().then(([request, response]) => sendJson(response, 200, request.headers));
    const answer = await answerTo(url, { model: 'own', localAddress: '127.0.0.77', headers: { ...headers, ...own } });
    for (const name in own) assert.equal(JSON.parse(answer.text)[name], own[name]);
    const line = await until('the access line', () =>
      site.kubelet.ready.flatMap(logOf).find(({ request_id }) => request_id === answer.headers['x-request-id']));
    assert.deepEqual([line.client, line.protocol], ['127.0.0.77:0', isH2c ? 'HTTP/2' : 'HTTP/1.1']);
  });

  await site.inTurn(`Codex's WebSocket attempt gets ${isH2c ? "the gateway's error" : 426}, and breaks no other answer`, async ({ url }) => {
    const upgrade = { connection: 'Upgrade', upgrade: 'websocket', 'sec-websocket-version': 13, 'sec-websocket-key': btoa('sixteen bytes ..') };
    const asked = { method: 'GET', path: '/v1/responses', agent: false, headers: { ...headers, ...upgrade } };
    const attempts = Array.from({ length: 12 }, async (_, i) => {
      await sleep(50 * i);
      assert.match(`${(await answerTo(url, asked, (sent) => sent.end())).status}`, isH2c ? /50[02]/ : /426/);
    });
    await Promise.all([...attempts, ...startAnswers(url)]);
  });

  await site.inTurn('the route leads to the models, and not to the admin API', async ({ url }) => {
    const statusOf = async (path) => (await fetch(url + path, { headers })).status;
    assert.deepEqual(await Promise.all(['/v1/models', '/workers', '/grapevine/v1/status'].map(statusOf)), [200, 404, 404]);
  });
};

// Each line that the manual has for Envoy Gateway is needed.
const envoyDefaults = async (t, { namespace, kubelet, specs: { HTTPRoute } }) => {
  const start = async (rule) => {
    const envoy = await startEnvoy(t, namespace, { HTTPRoute: { rules: [rule] } });
    await awaitRoutes(envoy, kubelet.ready);
    return envoy.url;
  };
  const [rule] = HTTPRoute.rules;
  const [withoutPolicies, withoutTimeouts] = await Promise.all([rule, { ...rule, timeouts: undefined }].map(start));
  assert.equal((await answerTo(withoutPolicies, { headers: { ...headers, session_id: 'one' } })).status, 400);
  const crowd = startCrowd(withoutPolicies);
  assert.equal((await answerTo(withoutTimeouts, { model: 'late', headers })).status, 504);
  await assert.rejects(answerTo(withoutPolicies, { headers, signal: AbortSignal.timeout(5000) }).then(assertWhole), /aborted|overflow/);
  await crowd.leave();
};

export const requests = async (t, startSite) => {
  const arrivals = new EventEmitter();
  const own = await startOwnEngine(t, 'own', (request, response) => arrivals.emit('request', request, response));
  const site = await startSite([own, await startEngine(t)], { api_key: [OPERATOR_KEY], admin_access: 'clients',
    known_model: ['late'], worker_wait_secs: 600, trusted_proxies: ['192.0.2.0/24'] });
  for (const group of [heads, streams]) await group(site, () => once(arrivals, 'request', { signal: AbortSignal.timeout(120000) }));
  await t.test("Envoy: without the manual's settings, underscores, long waits and crowds fail", { skip: !options.envoy },
    (one) => envoyDefaults(one, site));
};
