// Requests in the three APIs of agents, and what their streams say, for tests with mockworker's script of turns.
import assert from 'node:assert/strict';

export const PATHS = { chat: '/v1/chat/completions', messages: '/v1/messages', responses: '/v1/responses' };
export const APIS = Object.keys(PATHS);

export const post = (url, body) =>
  fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
export const control = async (engine, path, body) =>
  assert.equal((await post(`${engine.url}/_mock/${path}`, body)).status, 200);
export const logOf = async (engine) => (await fetch(`${engine.url}/_mock/turns`)).json();

// A first turn with one tool. It has no temperature, so a router cannot count on the same answer again.
export const question = (api, more = {}) => {
  const asked = [{ role: 'user', content: 'Do the task.' }];
  const [name, description, parameters] = ['f', 'Does it.', { type: 'object' }];
  const own = {
    chat: {
      messages: asked,
      tools: [{ type: 'function', function: { name, description, parameters } }],
      stream_options: { include_usage: true },
    },
    messages: { messages: asked, tools: [{ name, description, input_schema: parameters }], max_tokens: 500 },
    responses: { input: asked, tools: [{ type: 'function', name, description, parameters }] },
  };
  return { model: 'mock-model', stream: true, ...own[api], ...more };
};

// The data of a stream's events without comments and pings, and whether its connection was torn.
export const eventsOf = async (response) => {
  const decoder = new TextDecoder();
  let text = '';
  let isTorn = false;
  try {
    for await (const bytes of response.body) text += decoder.decode(bytes, { stream: true });
  } catch {
    isTorn = true;
  }
  assert.equal(response.status, 200, text);
  const events = [...text.matchAll(/^(?:event: (.*)\n)?data: (.*)\n\n/gm)].map(([, name, data]) => {
    const event = data === '[DONE]' ? { type: 'done' } : JSON.parse(data);
    if (name) assert.equal(event.type, name);
    return event;
  });
  return { events: events.filter((event) => event.type !== 'ping'), isTorn };
};

export const stream = async (url, api, more) => eventsOf(await post(url + PATHS[api], question(api, more)));

export const isError = (event) => Boolean(event.error) || ['error', 'response.failed'].includes(event.type);

// The object in an event that holds a piece of the answer, and the name of that member.
const pieceOf = (event) => {
  const delta = event.choices?.[0]?.delta ?? event.delta;
  if (typeof delta === 'string') return [event, 'delta'];
  const holder = delta?.tool_calls?.[0].function ?? delta ?? {};
  const names = ['reasoning', 'reasoning_content', 'content', 'arguments', 'thinking', 'text', 'partial_json'];
  return [holder, names.find((name) => holder[name])];
};

// The pieces, joined by kind: { reasoning, text, arguments }.
export const saidIn = (events) => {
  const said = { reasoning: '', text: '', arguments: '' };
  for (const event of events) {
    const [holder, name] = pieceOf(event);
    const kind = name === 'delta' ? event.type : name;
    const part = /reason|think/.test(kind) ? 'reasoning' : /text|content/.test(kind) ? 'text' : 'arguments';
    if (name) said[part] += holder[name];
  }
  return said;
};

// A copy of a JSON value in which `replace` has changed each member. Those that it makes undefined are left out.
export const copyOf = (value, replace) => {
  if (Array.isArray(value)) return value.map((item) => copyOf(item, replace));
  if (value === null || typeof value !== 'object') return value;
  const copy = {};
  for (const name in value) {
    const member = replace(name, value[name]);
    if (member !== undefined) copy[name] = copyOf(member, replace);
  }
  return copy;
};

// A stream without what differs between two right answers: its ids are numbered in the order of their first use,
// runs of pieces are joined, and times and counts of cached tokens are left out. Sequence numbers are checked here.
export const essenceOf = (events) => {
  const ids = new Map();
  const plain = (name, value) => {
    if (['id', 'item_id', 'call_id'].includes(name) && value) {
      if (!ids.has(value)) ids.set(value, ids.size);
      return ids.get(value);
    }
    if (name === 'signature') return Boolean(value);
    if (name === 'usage' && value?.cache_read_input_tokens !== undefined) {
      const { cache_read_input_tokens: read, cache_creation_input_tokens: written = 0, ...rest } = value;
      return { ...rest, input_tokens: rest.input_tokens + read + written };
    }
    return ['created', 'created_at', 'cached_tokens', 'sequence_number'].includes(name) ? undefined : value;
  };
  const essence = [];
  let frameBefore; // the event before, without its piece
  let runHolder; // of the pieces so far of the present run
  events.forEach((given, number) => {
    assert.equal(given.sequence_number ?? number, number);
    const event = copyOf(given, plain);
    const [holder, name] = pieceOf(event);
    const piece = holder[name];
    if (name) holder[name] = '';
    const frame = name && JSON.stringify(event);
    if (!frame || frame !== frameBefore) {
      essence.push(event);
      runHolder = holder;
    }
    if (name) runHolder[name] += piece;
    frameBefore = frame;
  });
  return essence;
};
