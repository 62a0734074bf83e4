// Two tenants who send the same id or prompt never give an engine or a provider the same id or salt.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startEngine } from './cluster.js';
import { flagsFor, startProvider } from './providers.js';
import { listen, sendJson } from './servers.js';
import { json, startStandIn } from './stand_in.js';
import { fast, model, routes, startTenantNode, textOf } from './tenancy.js';
import { PATHS, control, question } from './turns.js';

const ID = 'page-1';
const image = { type: 'image_url', image_url: { url: 'data:image/png;base64,AAAA' }, uuid: ID };
const messages = [{ role: 'user', content: [image] }];
const idsIn = (text) => text.match(/[^"]*page-1/g) ?? [];

const standIn = await startStandIn({ after });
const node = await startTenantNode({ after }, '--worker-urls', standIn.url);

// The body that the engine gets.
const sent = async (tenant, path, body, at = node, engine = standIn) => {
  let text;
  engine.answer = (response, request) => {
    text = request.text;
    json({})(response);
  };
  const response = await at.send(tenant, path, body);
  assert.equal(response.status, 200, `${path}: ${await response.text()}`);
  return text;
};

// Each place at which vLLM or SGLang reads such an id.
const BODIES = [
  { messages },
  { messages: [messages, messages] },
  { messages: [{ role: 'user', content: [{ type: 'tool_result', content: [image] }] }] },
  { input: [...messages, { type: 'function_call_output', output: [image] }] },
  { data_1: { content: [image] }, documents: [{ content: [image] }] },
  { content_parts: [image] },
  { features: { mm_hashes: { image: [ID, ID], audio: [ID] } } },
  { session_id: ID, session_params: { id: ID } },
  { parameters: { session_params: { id: ID } } },
];

test("an id is the tenant's own on every path, and that of a caller without a tenant stays", async () => {
  const open = routes.filter(({ path }) => !path.includes('resp_1'));
  for (const { path } of open) {
    const body = Object.assign({}, BODIES[0], ...BODIES.slice(3));
    const [a, b] = [idsIn(await sent('a', path, body)), idsIn(await sent('b', path, body))];
    assert.ok(a.length >= 11 && new Set(a).size === 1 && new Set([ID, ...a, ...b]).size === 3, `${path}: ${a} ${b}`);
  }
  for (const body of BODIES) {
    const [a, again, b, nobody] = [await sent('a', PATHS.chat, body), await sent('a', PATHS.chat, body),
      await sent('b', PATHS.chat, body), await sent(null, PATHS.chat, body)].map(idsIn);
    assert.deepEqual(nobody, idsIn(JSON.stringify(body)));
    assert.deepEqual([again, a.length], [a, nobody.length]);
    assert.equal(new Set([ID, ...a, ...b]).size, 3, JSON.stringify(body));
  }
});

test("no tenant can spell another's id, and its own passes again unchanged", async () => {
  const named = async (tenant, uuid, filler = '') => {
    const text = `{"model":"${model}","messages":[{"content":[{"text":"${filler}"},{${uuid}}]}]}`;
    return JSON.parse(await sent(tenant, PATHS.chat, text)).messages[0].content[1].uuid;
  };
  const own = await named('a', '"uuid":"7"');
  for (const filler of ['', textOf(200000)]) { // A large body is read on another thread.
    for (const uuid of ['"uuid":"7"', '"uuid":7', '"\\u0075uid" : "\\u0037"', '"uuid":null,"uuid":"7"', `"uuid":"${own}"`]) {
      assert.equal(await named('a', uuid, filler), own, uuid);
      assert.notEqual(await named('b', uuid, filler), own, uuid);
    }
  }
  for (const uuid of ['["7"]', '{}', '"7","x":NaN']) {
    const response = await node.send('b', '/tokenize', `{"messages":[{"content":[{"uuid":${uuid}}]}]}`);
    assert.equal(response.status, 400, uuid);
  }
});

test('a uuid that the model reads stays as it is', async () => {
  const free = { uuid: ID, content: [{ uuid: ID }] };
  const body = {
    messages: [{ role: 'assistant', content: [{ type: 'tool_use', input: free }] }, { role: 'user', content: JSON.stringify(free) }],
    tools: [{ name: 'f', input_schema: { properties: { uuid: { default: ID } }, default: free } }],
    chat_template_kwargs: free,
  };
  const { cache_salt: salt, ...rest } = JSON.parse(await sent('a', PATHS.messages, body));
  assert.deepEqual([rest, salt.length], [{ model, ...body }, 32]);
});

test('an engine gets no other id that it would trust', async () => {
  const body = { request_id: ID, lora_id: ID, mm_hashes: [ID], mm_content_hashes: [ID], image_data: [{ content_hash: ID, hash: ID }],
    messages: [{ content: [{ image_url: { content_hash: ID } }] }] };
  for (const path of ['/generate', PATHS.responses]) assert.deepEqual(idsIn(await sent('a', path, body)), [], path);
});

test('every path that reads a prompt has the salt where its engine takes it', async (t) => {
  const saltOf = async (tenant, path, more) => {
    const body = JSON.parse(await sent(tenant, path, more));
    return (path === '/vertex_generate' ? body.parameters : body).cache_salt;
  };
  for (const { path } of routes.filter(({ computes }) => ['text', 'prompt'].includes(computes))) {
    const own = await saltOf('a', path, {});
    assert.match(own, /^[0-9a-f]{32}$/, path);
    assert.notEqual(await saltOf('b', path, { cache_salt: own, parameters: { cache_salt: own } }), own, path);
  }
  const strict = await startStandIn(t, { owned_by: 'tensorrt_llm' });
  const front = await startTenantNode(t, '--worker-urls', strict.url);
  for (const [path, isSalted] of [[PATHS.chat, true], ['/v1/completions', false], [PATHS.responses, false]]) {
    assert.equal('cache_salt' in JSON.parse(await sent('a', path, {}, front, strict)), isSalted, path);
  }
});

// Forwards to `url`, and adds the path and body of each POST to `seen`.
const startTap = (t, url, seen) => listen(t, async (request, response) => {
  const body = Buffer.concat(await request.toArray());
  if (body.length > 0) seen.push({ path: request.url, text: body.toString() });
  try {
    const answer = await fetch(url + request.url, { method: request.method, body: body.length > 0 ? body : undefined });
    response.writeHead(answer.status, { 'content-type': answer.headers.get('content-type') ?? 'text/plain' });
    for await (const bytes of answer.body ?? []) await new Promise((resolve) => response.write(bytes, resolve));
    response.end();
  } catch {
    response.destroy();
  }
});

for (const kind of ['vllm', 'sglang']) {
  test(`both legs of a pair of ${kind}, and a failover, have the tenant's id and salt`, async (t) => {
    const seen = [];
    const flags = ['--kind', kind, '--pd-protocol', kind, ...fast];
    const prefill = await startEngine(t, ...flags, '--role', 'prefill', ...(kind === 'sglang' ? ['--bootstrap-port', '0'] : []));
    const decode = await startEngine(t, ...flags, '--role', 'decode', '--count', '2');
    for (const engine of [prefill, decode]) await control(engine, 'turns', { turns: [{ text: 'it grows '.repeat(20) }] });
    const taps = await Promise.all([prefill.url, ...decode.urls].map((url) => startTap(t, url, seen)));
    const pair = await startTenantNode(t, '--pd-disaggregation', '--pd-protocol', kind, '--prefill', taps[0],
      '--decode', taps[1], '--decode', taps[2]);
    await control(decode, 'break', { at: 'text' });
    await pair.bill('a', PATHS.chat, { ...question('chat'), messages });
    const chats = seen.filter(({ path }) => path === PATHS.chat).map(({ text }) => JSON.parse(text));
    const asked = chats.filter((chat) => JSON.stringify(chat).includes(ID));
    const alone = JSON.parse(await sent('a', PATHS.chat, { messages }));
    assert.ok(asked.length >= 3, `${asked.length} requests`);
    for (const chat of asked) assert.deepEqual([chat.messages[0], chat.cache_salt], [alone.messages[0], alone.cache_salt]);
    assert.ok(seen.every(({ text }) => !idsIn(text).includes(ID)));
  });
}

test('a provider gets the salt in the field that it has for one', async (t) => {
  const provider = await startProvider(t);
  const FIELDS = { other: 'cache_salt', openai: 'prompt_cache_key', fireworks: 'prompt_cache_isolation_key', deepseek: 'user_id' };
  for (const [kind, field] of [...Object.entries(FIELDS), ['anthropic']]) {
    const front = await startTenantNode(t, ...flagsFor(provider.url), '--provider-kind', `p=${kind}`, '--tenant-models', 'a=cloud', 'b=cloud');
    const got = async (tenant, more) => {
      await front.bill(tenant, PATHS.chat, { model: 'cloud', messages, ...more });
      return JSON.parse(provider.got.at(-1).text);
    };
    const own = await got('a');
    assert.deepEqual(Object.keys(own).sort(), ['messages', 'model', ...(field ? [field] : [])].sort(), kind);
    assert.notEqual(own.messages[0].content[0].uuid, ID);
    if (!field) continue;
    assert.equal((await got('a'))[field], own[field]);
    const others = [await got('b'), await got('b', { [field]: own[field] }), await got('a', { [field]: 'mine' })];
    assert.equal(new Set([own, ...others].map((body) => body[field])).size, 4, kind);
  }
});

test('if a provider rejects the salt, the log names the option that leaves it out', async (t) => {
  const provider = await startProvider(t);
  provider.answer = (request, response) => (request.text.includes('cache_salt')
    ? sendJson(response, 400, { error: { message: "property 'cache_salt' is unsupported" } }) : sendJson(response, 200, {}));
  const start = (...flags) => startTenantNode(t, ...flagsFor(provider.url), '--tenant-models', 'a=cloud', ...flags);
  const ask = async (front) => (await front.send('a', PATHS.chat, { model: 'cloud', messages })).status;
  const front = await start();
  assert.equal(await ask(front), 400);
  await front.logged(/provider\.rejected.*--provider-drop-field NAME=cache_salt/);
  assert.equal(await ask(await start('--provider-drop-field', 'p=cache_salt')), 200);
});

for (const trust of [[], ['--trusted-peers', 'a']]) {
  test(`tenants stay apart in another cluster ${trust.length > 0 ? 'that takes their names' : 'to which they are one'}`, async (t) => {
    const west = await startTenantNode(t, '--worker-urls', standIn.url, ...trust);
    const east = await startTenantNode(t, ...flagsFor(west.url, 'key-a'), '--provider-api', 'p=grapevine',
      '--provider-model', `far=p:${model}`, '--tenant-models', 'a=far', 'b=far');
    const got = async (tenant) => {
      const body = JSON.parse(await sent(tenant, PATHS.chat, { model: 'far', messages }, east));
      return [body.cache_salt, body.messages[0].content[0].uuid];
    };
    const [a, again, b] = [await got('a'), await got('a'), await got('b')];
    assert.deepEqual(again, a);
    assert.equal(new Set([...a, ...b]).size, 4);
  });
}
