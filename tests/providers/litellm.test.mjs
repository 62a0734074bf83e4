// three nodes --CONNECT--> tinyproxy --TLS--> nginx --> LiteLLM --> mockworker
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { inMesh, startEngine, startNode } from '../e2e/cluster.js';
import { certificateFor, makeFile, makeFolder } from '../e2e/files.js';
import { freePort } from '../e2e/ports.js';
import { ENVIRONMENT, startServer } from '../e2e/programs.js';
import { KEY, flagsFor, stateOf } from '../e2e/providers.js';
import { longChat } from '../e2e/queues.js';
import { STREAM_PATHS, send } from '../e2e/requests.js';
import { listen } from '../e2e/servers.js';
import { until } from '../e2e/until.js';
import { awaitWorkers, read } from '../e2e/views.js';

const CHAT = '/v1/chat/completions';

// `flagsOf` gets the port, which is returned.
const startAtFreePort = async (t, program, flagsOf, env = ENVIRONMENT) => {
  const port = await freePort();
  await startServer(t, port, program, flagsOf(port), { env });
  return port;
};

const startLiteLlm = async (t) => {
  const engine = await startEngine(t, '--kind', 'vllm', '--speed', '0', '--capacity-tokens', '2000000');
  const params = { model: 'hosted_vllm/mock-model', api_base: `${engine.url}/v1`, api_key: 'unused' };
  const config = makeFile(JSON.stringify({
    model_list: [{ model_name: 'theirs', litellm_params: params }, { model_name: 'limited', litellm_params: { ...params, default_api_key_rpm_limit: 3 } },
      { model_name: 'terse', litellm_params: { ...params, rpm: 1 } }],
    router_settings: { optional_pre_call_checks: ['enforce_model_rate_limits'], num_retries: 0 },
    general_settings: { master_key: KEY },
  }));
  // LiteLLM fetches lists from the internet unless told not to. Any other such call ends at a proxy that refuses it.
  const lists = ['MODEL_COST_MAP', 'ANTHROPIC_BETA_HEADERS', 'AUTOROUTER_PRESETS', 'BLOG_POSTS', 'POLICY_TEMPLATES'];
  const nowhere = await listen(t, (request, response) => response.writeHead(403).end());
  return startAtFreePort(t, process.env.LITELLM, (port) => ['--host', '127.0.0.1', '--port', port, '--config', config],
    { PATH: process.env.PATH, HOME: makeFolder(), HTTP_PROXY: nowhere, HTTPS_PROXY: nowhere, NO_PROXY: '127.0.0.1',
      ...Object.fromEntries(lists.map((name) => [`LITELLM_LOCAL_${name}`, 'True'])) });
};

const startNginx = (t, upstream, { path }, folder) => startAtFreePort(t, 'nginx', (port) => ['-e', 'stderr', '-c', makeFile(`
  daemon off; master_process off; pid ${folder}/pid; events {}
  http {
    log_format short '$status $request_method $request_uri'; access_log ${folder}/access short;
    ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${folder}/${name};`).join(' ')}
    server {
      listen 127.0.0.1:${port} ssl; ssl_certificate ${path}; ssl_certificate_key ${path}.key;
      location /gateway/ { proxy_pass http://127.0.0.1:${upstream}/; proxy_buffering off; }
    }
  }`)]);

test('LiteLLM as a provider', async (t) => {
  const [folder, certificate] = [makeFolder(), certificateFor('IP:127.0.0.1')];
  const nginx = await startNginx(t, await startLiteLlm(t), certificate, folder);
  const proxy = await startAtFreePort(t, 'tinyproxy', (port) => ['-d', '-c', makeFile(
    `Port ${port}\nListen 127.0.0.1\nConnectPort ${nginx}\nBasicAuth user secret\nMaxClients 50\nLogFile "${folder}/tunnels"\n`)]);
  const accesses = () => readFileSync(`${folder}/access`, 'utf8').split('\n').slice(0, -1);
  const start = ({ key = KEY, password = 'secret' }, ...flags) => startNode(t, { env: { HTTPS_PROXY: `http://user:${password}@127.0.0.1:${proxy}` } },
    ...flagsFor(`https://127.0.0.1:${nginx}/gateway/v1`, key), '--provider-api', 'p=openai', 'p=anthropic',
    '--provider-ca-cert-path', certificate.path, '--provider-model', 'scarce=p:limited', 'terse=p:terse', ...flags);
  const ask = async (node, members, path = CHAT) => {
    const response = await send(node, path, { model: 'cloud', ...members });
    return { status: response.status, headers: [...response.headers.keys()], text: await response.text() };
  };
  // This engine never ends the prefill of a long prompt.
  const home = await startEngine(t, '--prefill-tps', '1', '--batch-tokens', '16', '--capacity-tokens', '2000000');
  const nodes = [];
  for (const name of ['a', 'b', 'c']) {
    nodes.push(await start({}, ...inMesh(name, nodes[0]),
      '--worker-urls', home.url, '--swap-share', '0.01', '--model-fallback', 'mock-model=scarce', '--model-fallback-wait-secs', '1',
      '--log-json', '--access-log', `${folder}/${nodes.length}.log`));
    await awaitWorkers(nodes.at(-1), 1);
  }

  await t.test('answers in every API, whole and streamed, and its token counts are billed', async () => {
    for (const path of STREAM_PATHS) {
      for (const stream of [false, true]) {
        const { status, headers, text } = await ask(nodes[0], { stream }, path);
        assert.equal(status, 200, `${path}: ${text}`);
        assert.match(text, stream ? /\[DONE\]|message_stop|response\.(completed|incomplete)/ : /"usage"/);
        assert.doesNotMatch(text, /"error": ?\{/);
        assert.deepEqual(headers.filter((name) => /litellm|llm_provider|ratelimit/.test(name)), []);
      }
    }
    const lines = () => readFileSync(`${folder}/0.log`, 'utf8').split('\n').filter((line) => line.includes('cloud'));
    await until('the access lines', () => lines().length === 8 && accesses().length === 8);
    for (const line of lines()) assert.ok(JSON.parse(line).prompt_tokens > 0 && JSON.parse(line).output_tokens > 0 && !JSON.parse(line).estimated, line);
    assert.match(readFileSync(`${folder}/tunnels`, 'utf8'), new RegExp(`CONNECT 127.0.0.1:${nginx}`));
  });

  await t.test('gets the follow-up of a response that it has stored', async () => {
    const { id } = JSON.parse((await ask(nodes[1], {}, '/v1/responses')).text);
    t.diagnostic(`the id of a response has ${id.length} bytes`);
    await ask(nodes[1], { previous_response_id: id }, '/v1/responses');
    await until('nginx has logged both', () => accesses().length === 10);
  });

  await t.test('is not paused by a request that it or nginx rejects', async () => {
    for (const members of [{ use_ssl: true }, { padding: 'x'.repeat(2000000) }]) {
      const { status, text } = await ask(nodes[1], members);
      assert.ok(status >= 400, text);
      assert.equal((await stateOf(nodes[1])).state, 'ready', accesses().at(-1));
    }
  });

  await t.test('a wrong key and a wrong password for the proxy are named', async () => {
    const keyless = await start({ key: 'sk-of-nobody' });
    assert.match((await ask(keyless)).text, /provider_refused/);
    assert.equal((await stateOf(keyless)).state, 'refused');
    const stranger = await start({ password: 'wrong' });
    assert.equal((await ask(stranger)).status, 502);
    await stranger.logged(/check USER:PASSWORD@ in HTTPS_PROXY/);
  });

  await t.test('takes the overflow; after one 429 all nodes let requests wait, until Retry-After has passed', async () => {
    const overflow = (node) => ask(node, { ...JSON.parse(longChat()), max_tokens: 2 });
    const blocker = new AbortController();
    // A response that nobody reads is closed by the garbage collector.
    send(nodes[0], CHAT, JSON.parse(longChat()), { signal: blocker.signal }).then((response) => response.text()).catch(() => {});
    await until('the engine is busy', async () => (await read(nodes[1], 'workers')).workers[0].in_flight === 1);
    const answers = [];
    const isThrottled = async (node) => (await stateOf(node, 'scarce')).state === 'throttled';
    while (!await isThrottled(nodes[0])) {
      assert.ok(answers.length < 8, 'the limit is reached');
      let isDone = false;
      answers.push(overflow(nodes[0]).finally(() => { isDone = true; }));
      await until('an answer or a pause', () => isDone || isThrottled(nodes[0]));
    }
    for (const node of nodes) await until('the node knows', () => isThrottled(node));
    t.diagnostic(`request ${answers.length} was throttled for ${(await stateOf(nodes[2], 'scarce')).resumes_in_secs} s`);
    answers.push(overflow(nodes[1]), overflow(nodes[2]));
    await until('three wait for the engine', async () => (await read(nodes[0], 'queues')).waiting === 3);
    for (const { text } of await Promise.all(answers)) assert.match(text, /"content".*\[DONE\]/s);
    blocker.abort();
    assert.equal(accesses().filter((line) => line.startsWith('429')).length, 1);
  });

  await t.test("the limit of a deployment comes without Retry-After, so the pauses grow", async () => {
    await until('a pause of 4 s', async () => await ask(nodes[0], { model: 'terse' }) && /terse.*"pause_ms":4000/.test(nodes[0].log));
  });

  assert.deepEqual(accesses().filter((line) => !line.includes(' POST ')), [], 'it gets no probes');
  assert.ok(nodes.every(({ log }) => !log.includes(KEY)));
});
