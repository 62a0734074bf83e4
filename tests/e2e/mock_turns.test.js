// mockworker's script of turns, its breaks and its log. tests/engines/blackbox compares its streams with real engines'.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { startEngine } from './cluster.js';
import { APIS, PATHS, control, eventsOf, isError, logOf, post, question, saidIn, stream } from './turns.js';
import { until } from './until.js';

const flags = ['--kind', 'vllm', '--enable-prompt-tokens-details', '--speed', '0'];
const [engine, older] = await Promise.all([
  startEngine({ after }, ...flags, '--enable-prompt-token-ids', '--store', '--count', '2'), startEngine({ after }, ...flags)]);
const first = {
  reasoning: 'Think of the vine.',
  text: 'Here it comes.',
  calls: [{ name: 'f', arguments: { a: 'one two' } }, { name: 'f', arguments: '{"b":2}' }],
};
const whole = { reasoning: first.reasoning, text: first.text, arguments: '{"a": "one two"}{"b": 2}' };
const script = { turns: [first, { text: 'Done.', expect: 'fine' }] };
const json = async (path, body, { url } = engine) => (await post(url + path, body)).json();
const said = async (api, more, { url } = engine) => saidIn((await stream(url, api, more)).events);
const user = (content) => ({ role: 'user', content });

// The second request of a client that has got `answer` whole, and whose tools have said `result`.
const followUps = {
  chat: ({ choices: [{ message }] }, result) => ({
    messages: [user('Go.'), message,
      ...message.tool_calls.map(({ id }) => ({ role: 'tool', tool_call_id: id, content: result }))],
  }),
  messages: ({ content }, result) => ({
    messages: [user('Go.'), { role: 'assistant', content },
      user(content.slice(2).map(({ id }) => ({ type: 'tool_result', tool_use_id: id, content: result })))],
  }),
  responses: ({ output }, result) => ({
    input: [user('Go.'), ...output,
      ...output.slice(2).map(({ call_id: id }) => ({ type: 'function_call_output', call_id: id, output: result }))],
  }),
};

test('the conversation chooses the turn, and is the same prompt in each API', async () => {
  await control(engine, 'turns', script);
  const counts = new Set();
  for (const api of APIS) {
    assert.deepEqual(await said(api), whole);
    const answer = await json(PATHS[api], question(api, { stream: false }));
    assert.equal((await said(api, followUps[api](answer, 'fine'))).text, 'Done.');
    assert.match((await said(api, followUps[api](answer, 'failed'))).text, /^WRONG/);
    const { usage } = await json(PATHS[api], question(api, { stream: false, ...followUps[api](answer, 'fine') }));
    counts.add(usage.prompt_tokens ?? usage.input_tokens + (usage.cache_read_input_tokens ?? 0));
  }
  assert.equal(counts.size, 1);
  const log = await logOf(engine);
  assert.deepEqual(log.answers.map(({ turn }) => turn), APIS.flatMap(() => [0, 0, 1, 1, 1]));
  assert.equal(log.wrong, APIS.length);
});

test('turns count from the task, and a request without tools gets the aside', async () => {
  await control(engine, 'turns', { turns: [first], task: 'the task', aside: 'A title' });
  const greeting = [user('Context.'), { role: 'assistant', content: 'Got it.' }];
  assert.deepEqual(await said('chat', { messages: [...greeting, user('Do the task.')] }), whole);
  assert.match((await said('chat', { messages: [...greeting, user('More.')] })).text, /no further turn/);
  await control(engine, 'break', { at: 'start' });
  assert.equal((await said('chat', { tools: undefined })).text, 'A title');
  assert.equal((await logOf(engine)).breaks_waiting, 1);
});

test('a stored response is followed, but only a whole one, and only with a store', async () => {
  await Promise.all([engine, older].map((one) => control(one, 'turns', script)));
  const next = (id) => ({ previous_response_id: id, input: [{ type: 'function_call_output', output: 'fine' }] });
  const idOf = async ({ url }) => (await stream(url, 'responses')).events[0].response.id;
  assert.equal((await said('responses', next(await idOf(engine)))).text, 'Done.');
  await control(engine, 'break', { at: 'text' });
  for (const one of [engine, older]) {
    assert.equal((await json(PATHS.responses, question('responses', next(await idOf(one))), one)).code, 404);
  }
  assert.equal((await json(PATHS.responses, { input: 'a', background: true }, older)).error.param, 'background');
});

test('calls of custom tools and of namespaces have their own items', async () => {
  const input = '*** "é"\n\\ end';
  const calls = [{ name: 'patch', arguments: { input } }, { name: 'g', namespace: 'n' }];
  await control(engine, 'turns', { turns: [{ calls }] });
  const tools = [{ type: 'custom', name: 'patch' },
    { type: 'namespace', name: 'n', tools: [{ type: 'function', name: 'g' }] }];
  const { events } = await stream(engine.url, 'responses', { tools });
  const [custom, named] = events.at(-1).response.output;
  assert.deepEqual([custom.type, custom.input, named.namespace, named.name], ['custom_tool_call', input, 'n', 'g']);
  const pieces = events.filter(({ type }) => type === 'response.custom_tool_call_input.delta');
  assert.equal(pieces.map(({ delta }) => delta).join(''), input);
});

test('a stream breaks inside the part that was ordered, at whichever engine', async () => {
  const places = [
    [{ at: 'start' }, { reasoning: '', text: '', arguments: '' }],
    [{ at: 'reasoning' }, { reasoning: 'Think of the', text: '', arguments: '' }],
    [{ at: 'text' }, { ...whole, text: 'Here it', arguments: '' }],
    [{ at: 'call' }, { ...whole, arguments: '{"a": "one' }],
    [{ at: 'call', call: 1 }, { ...whole, arguments: '{"a": "one two"}{"b"' }],
  ];
  for (const [order, expected] of places) {
    await control(engine, 'turns', script);
    await control(engine, 'break', { at: 'start', turn: 1 });
    await control(engine, 'break', { ...order, turn: 0, count: APIS.length });
    for (const [number, api] of APIS.entries()) {
      const { events, isTorn } = await stream(engine.urls[number % 2], api);
      assert.deepEqual([saidIn(events), isTorn], [expected, true]);
    }
    assert.deepEqual(await said('chat'), whole);
    const log = await logOf(engine);
    assert.deepEqual([log.broken, log.breaks_waiting], [APIS.length, 1]);
  }
});

test('a stream breaks after a number of events, with an error, or hangs until it is released', async () => {
  await control(engine, 'turns', script);
  for (const events of [0, 7]) {
    await control(engine, 'break', { at: 'event', events });
    assert.equal((await stream(engine.url, 'responses')).events.length, events);
  }
  await control(engine, 'break', { at: 'text', how: 'error' });
  const failed = await stream(engine.url, 'messages');
  assert.deepEqual([isError(failed.events.at(-1)), failed.isTorn], [true, false]);
  await control(engine, 'break', { at: 'text', how: 'hang' });
  const response = await post(engine.url + PATHS.chat, question('chat'));
  await until('the break', async () => (await logOf(engine)).broken === 4);
  assert.equal((await (await fetch(`${engine.url}/_mock/stats`)).json()).in_flight, 1);
  await control(engine, 'break', { release: true });
  assert.ok((await eventsOf(response)).isTorn);
});

test('ids are continued only if they are its own prompt and a beginning of the turn', async () => {
  await Promise.all([engine, older].map((one) => control(one, 'turns', script)));
  const { messages, tools } = question('chat');
  const idsOf = async (body) => (await json('/tokenize', body)).tokens;
  const [prompt, begun] = [await idsOf({ messages, tools }), await idsOf({ prompt: '<think>Think of' })];
  const sent = (...ids) => ({ kv_transfer_params: { prompt_token_ids: ids.flat() } });
  for (const api of APIS) {
    assert.deepEqual(await said(api, sent(prompt, begun)), { ...whole, reasoning: ' the vine.' });
    assert.deepEqual(await said(api, sent(prompt, begun), older), whole);
    const withoutTools = await idsOf({ messages });
    for (const ids of [sent(prompt.slice(1), begun), sent(prompt, begun.slice(1)), sent(withoutTools, begun)]) {
      assert.match(JSON.stringify(await said(api, ids)), /WRONG/);
    }
  }
  const image = [user([{ type: 'image_url', image_url: { url: 'data:,' } }])];
  assert.deepEqual(await said('chat', { messages: image, ...sent(prompt, begun) }), whole);
  const { way, from_token: from } = (await logOf(engine)).answers[0];
  assert.deepEqual([way, from], ['ids', begun.length]);
});

test('any text comes back from its tokens, and other ids are refused', async () => {
  await control(engine, 'turns', script);
  const bits = ['a', 'word', ' ', '  ', '\n', '\0', '"', '<', '<think>', '<|im_end|>',
    'é', '葡', '🍇', '\x7f', '\u07ff', '\uffff'];
  const prompt = bits.flatMap((a) => bits.map((b) => a + b)).join('');
  const { tokens } = await json('/tokenize', { prompt });
  assert.equal((await json('/detokenize', { tokens })).prompt, prompt);
  for (const id of [-1, 0xd800, 0x1fffff, 2 ** 31, 'a']) {
    assert.equal((await json('/detokenize', { tokens: [id] })).code, 400);
  }
});

test('a malformed script or break is refused, and limits hold', async () => {
  const calls = (count) => ({ turns: [{ calls: Array(count).fill({ name: 'f' }) }] });
  for (const bad of [[], { turns: {} }, { turns: [{ txet: 'a' }] }, { turns: [{ calls: [{}] }] }, calls(65)]) {
    assert.equal((await json('/_mock/turns', bad)).code, 400);
  }
  await control(engine, 'turns', calls(64));
  assert.equal((await said('chat')).arguments, '{}'.repeat(64));
  for (const bad of [{}, { at: 'end' }, { at: 'text', how: 'melt' }, { at: 'event', events: -1 }]) {
    assert.equal((await json('/_mock/break', bad)).code, 400);
  }
  for (let i = 0; i < 64; i++) await control(engine, 'break', { at: 'start' });
  assert.equal((await json('/_mock/break', { at: 'start' })).code, 409);
});
