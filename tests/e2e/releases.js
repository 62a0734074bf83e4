// What the programs in a folder offer, found by asking them: options, commands, routes, JSON fields, metrics and error
// codes. Each function returns a set of short texts, so that two versions can be compared.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { inMesh, startEngine, startNode } from './cluster.js';
import { makeFile } from './files.js';
import { run, stop } from './programs.js';
import { until } from './until.js';
import { SHARING } from './views.js';

export const KEY = 'key-of-the-test';
const NO_ID = '00000000-0000-4000-8000-000000000000';
const CHAT = JSON.stringify({ model: 'mock-model', max_tokens: 2,
  messages: [{ role: 'user', content: 'vine '.repeat(400) }] });
const agent = new Agent({ keepAlive: true, maxSockets: 8 });

export const ask = (base, method, path, body, headers = {}) => new Promise((resolve, reject) => {
  const all = { authorization: `Bearer ${KEY}`, 'content-type': 'application/json', ...headers };
  request(`${base}${path}`, { method, agent, headers: all }, (response) => text(response).then(
    (said) => resolve({ status: response.statusCode, code: response.headers['x-smg-error-code'], text: said }), reject))
    .on('error', reject).end(body);
});

// A stream that keeps an engine busy until it is destroyed. That of fetch() would end when its response is collected.
export const startEndless = (base) => new Promise((resolve, reject) => {
  const body = { model: 'mock-model', prompt: 'a', max_tokens: 100000, ignore_eos: true, stream: true };
  request(`${base}/v1/completions`, { method: 'POST', headers: { authorization: `Bearer ${KEY}` } },
    (response) => resolve(response.on('error', () => {}).resume())).on('error', reject).end(JSON.stringify(body));
});

const startVersion = (t, folder, ...flags) => startNode(t, { ...SHARING, programs: folder }, '--api-key', KEY, '--load-monitor-interval', '1',
  '--health-check-interval-secs', '0.2', ...flags);

export const awaitAnswer = (node) =>
  until('the node answers', async () => (await ask(node.url, 'POST', '/v1/chat/completions', CHAT)).status === 200);

// The first of two nodes in one mesh, which have both served a request.
export const startServingPair = async (t, folder, ...flags) => {
  const first = await startVersion(t, folder, ...inMesh('first'), ...flags);
  await awaitAnswer(await startVersion(t, folder, ...inMesh('second', first), ...flags));
  await awaitAnswer(first);
  return first;
};

// A node that serves one request at a time, and the endless stream behind which all others are queued.
const startBusyNode = async (t, folder, engine, ...flags) => {
  const node = await startVersion(t, folder, '--worker-urls', engine.url, '--max-concurrent-requests', '1', ...flags);
  await awaitAnswer(node);
  return { node, stream: await startEndless(node.url) };
};

const matchesOf = (said, pattern) => [...said.matchAll(pattern)].map((match) => match[1]);

// ---- without a cluster ----

// Without the symbols, since the name of a function can look like that of a metric.
export const programText = (folder) => {
  const stripped = makeFile('');
  execFileSync('strip', ['-o', stripped, `${folder}/grapevine`]);
  return readFileSync(stripped, 'latin1');
};

// The string constants of the router that have this form.
const constants = (folder, form) =>
  new Set(matchesOf(programText(folder), new RegExp(`\0(${form.source})(?=\0)`, 'g')));

export const logEvents = (folder) =>
  new Set([...constants(folder, /[a-z][a-z0-9_]+\.[a-z_]{3,}/)].filter((name) =>
    !/\.(proto|json|yaml|html|css|conf|state|key|cpp|cold|part|localalias|local|org|com|net)$/.test(name)));

// Also of metrics that a node shows only when a feature is used.
export const counterNames = (folder) => constants(folder, /gv_[a-z0-9_]+_total/);

// Flags, file keys and variables: the first three columns of the table, and the variables of the text above it.
export const options = async (folder) => {
  const { out } = await run(`${folder}/grapevine`, ['--help-markdown']);
  const columns = out.split('\n').filter((line) => line.startsWith('| `--')).flatMap((line) => line.split('|').slice(1, 4));
  return new Set([...matchesOf(columns.join(' '), /`([^`]+)`/g), ...matchesOf(out, /\b(GRAPEVINE_[A-Z0-9_]+)/g)]);
};

// Commands, such as "keys" and "keys list", flags and variables.
export const vinectlWords = async (folder) => {
  const { out } = await run(`${folder}/vinectl`, ['--help']);
  const section = out.slice(out.indexOf('\nCommands:'), out.indexOf('\nFlags:'));
  const words = [...matchesOf(out, /[ ,](--[a-z-]+|-[a-z])\b/g), ...matchesOf(out, /(\$[A-Z_]+)/g)];
  for (const command of matchesOf(section, /^ {2}([a-z]+)/gm)) {
    const help = await run(`${folder}/vinectl`, [command, '--help']);
    words.push(command, ...matchesOf(help.out, new RegExp(`^ {2}(${command} [a-z]+)`, 'gm')));
  }
  return new Set(words);
};

// ---- routes ----

// Every path that the program mentions, with each method and at each port: "METHOD port path". A linker may store a
// path as the end of a longer one.
export const possibleRoutes = (folder) => {
  const ends = (path) => [...path.matchAll(/\//g)].map((slash) => path.slice(slash.index));
  const isSourceFile = (path) => /\.(c|h|cpp)$/.test(path); // Assertions name these, and they are most of all paths.
  const mentioned = [...constants(folder, /\/[a-z][a-z0-9_./{}-]+/)].filter((path) => !isSourceFile(path));
  const paths = new Set(mentioned.flatMap(ends).filter((path) => path.length > 1));
  return [...paths].flatMap((path) => ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'].flatMap((method) =>
    ['url', 'metrics'].map((port) => `${method} ${port} ${path}`)));
};

// Those of the routes that the node does not refuse. The requests name nothing that exists, and so change nothing.
export const servedRoutes = async (node, routes) => {
  const refusals = ['unknown_url', 'method_not_allowed', 'closed_path'];
  const served = await Promise.all([...routes].map(async (route) => {
    const [method, port, path] = route.split(' ');
    const answer = await ask(node[port], method, path.replace(/\{\w+\}/, NO_ID), method.startsWith('P') ? '{}' : undefined);
    return refusals.includes(answer.code) ? [] : [route];
  }));
  return new Set(served.flat());
};

// ---- JSON fields and metrics ----

// The path of every member, and that of every value with its type: "at.workers[].url", "at.workers[].url: string".
const fieldsOf = (value, at) => {
  if (Array.isArray(value)) return value.flatMap((item) => fieldsOf(item, `${at}[]`));
  if (value === null) return [];
  if (typeof value !== 'object') return [`${at}: ${typeof value}`];
  const members = Object.entries(value).filter(([name]) => !/^\d/.test(name)); // those are buckets that a time fell into
  return members.flatMap(([name, member]) => [`${at}.${name}`, ...fieldsOf(member, `${at}.${name}`)]);
};

const fieldsOfText = (said, at) => (/^[[{]/.test(said) ? fieldsOf(JSON.parse(said), at) : []);

// The overview has this only while most requests are queued, which one poll of an engine may show by chance.
const MOST_WAIT = 'most_wait';

// Of what the admin port answers to those of the routes that only read, without what queueFields() finds.
export const readFields = async (node, routes) => {
  const { id } = JSON.parse((await ask(node.url, 'GET', '/workers')).text).workers[0];
  const fields = fieldsOfText((await ask(node.url, 'POST', '/grapevine/v1/explain', CHAT)).text, 'explain');
  for (const route of [...routes].filter((one) => one.startsWith('GET metrics '))) {
    const answer = await ask(node.metrics, 'GET', route.split(' ')[2].replace('{id}', id).replace('{path}', 'mock-model'));
    if (answer.status === 200) fields.push(...fieldsOfText(answer.text, route));
  }
  return new Set(fields.filter((field) => !field.includes(`.${MOST_WAIT}`)));
};

// Of a node at which one request runs and two are queued.
export const queueFields = async (t, folder, engine) => {
  const { node, stream } = await startBusyNode(t, folder, engine, '--queue-size', '2', '--queue-timeout-secs', '3600');
  const queued = Promise.allSettled([1, 2].map(() => ask(node.url, 'POST', '/v1/chat/completions', CHAT)));
  let shown;
  await until('the overview shows that most requests are queued', async () => {
    shown = JSON.parse((await ask(node.metrics, 'GET', '/grapevine/v1/overview')).text)[MOST_WAIT];
    return shown !== undefined;
  });
  await stop(node, 'SIGKILL');
  stream.destroy();
  await queued;
  return new Set(fieldsOf(shown, MOST_WAIT));
};

const addWorker = async (node, engine) => {
  const answer = await ask(node.url, 'POST', '/workers', JSON.stringify({ url: engine.url }));
  const path = `/workers/${JSON.parse(answer.text).worker_id}`;
  await until('the worker is ready', async () => JSON.parse((await ask(node.url, 'GET', path)).text).is_healthy);
  return { answer, path };
};

const awaitGone = (node, worker) =>
  until('the worker is gone', async () => (await ask(node.url, 'GET', worker.path)).status === 404);

// Of the answers to changes. The worker is gone again afterwards; the setting stays, so that lists have one.
export const changeFields = async (node, engine) => {
  const worker = await addWorker(node, engine);
  const answers = {
    added: worker.answer,
    changed: await ask(node.url, 'PATCH', worker.path, '{"labels": {"a": "b"}}'),
    removed: await ask(node.url, 'DELETE', worker.path),
    set: await ask(node.url, 'PUT', '/grapevine/v1/settings/log-level', '{"value": "info"}'),
    flushed: await ask(node.url, 'POST', '/flush_cache'),
  };
  await awaitGone(node, worker);
  await ask(node.url, 'POST', '/v1/chat/completions', CHAT); // the tries are empty after the flush
  return new Set(Object.entries(answers).flatMap(([name, answer]) =>
    [`${name}: status ${answer.status}`, ...fieldsOfText(answer.text, name)]));
};

// A conversation changes its system prompt, so that the overview names a cause of recomputed tokens. Otherwise it has one
// only by chance, when another test has flushed the engine's cache.
export const causeWaste = async (node) => {
  const messages = [{ role: 'user', content: `${node.url} ${'grape '.repeat(1000)}` }];
  await until('the overview names a cause', async () => {
    const system = { role: 'system', content: `It is turn ${messages.length}. ${'leaf '.repeat(200)}` };
    await ask(node.url, 'POST', '/v1/chat/completions', JSON.stringify({ model: 'mock-model', max_tokens: 2, messages: [system, ...messages] }));
    messages.push({ role: 'assistant', content: 'Yes.' }, { role: 'user', content: 'Go on.' });
    const answer = await ask(node.metrics, 'GET', '/grapevine/v1/overview');
    const report = JSON.parse(answer.text).prefill;
    return [report.models, report.senders].every((rows) => rows.some((row) => row.cause !== null));
  });
};

// A request that has no response until it is destroyed, so that the reports count one that waits. Otherwise they do only
// by chance, when the node has sampled its requests while one was open.
export const causeWait = async (node) => {
  const body = { model: 'mock-model', prompt: 'a', max_tokens: 100000, ignore_eos: true };
  const waiting = request(`${node.url}/v1/completions`, { method: 'POST', headers: { authorization: `Bearer ${KEY}` } });
  waiting.on('error', () => {}).end(JSON.stringify(body));
  await until('the report counts a request that waits', async () => {
    const answer = await ask(node.metrics, 'GET', '/grapevine/v1/report');
    const waits = JSON.parse(answer.text).waits;
    return waits['mock-model']?.whole?.longest_ms > 0;
  });
  return waiting;
};

// A worker fails and is removed, so that the overview has an event. Otherwise it has one only by chance, when the
// node has looked at a worker just as it drained.
export const causeEvent = async (t, node) => {
  const engine = await startEngine(t);
  const worker = await addWorker(node, engine);
  await stop(engine, 'SIGKILL');
  await until('the overview has an event', async () => {
    const answer = await ask(node.metrics, 'GET', '/grapevine/v1/overview');
    return JSON.parse(answer.text).events.length > 0;
  });
  await ask(node.url, 'DELETE', worker.path);
  await awaitGone(node, worker);
};

// Of `vinectl -o json` with those of the commands that only read.
export const vinectlFields = async (folder, node, keyFile, commands) => {
  const readers = ['status', 'nodes', 'reachability', 'gossip', 'workers', 'tree', 'explain -', 'diff', 'settings list', 'config'];
  const fields = [];
  for (const command of readers.filter((one) => commands.has(one.split(' ')[0]))) {
    const flags = ['--endpoint', node.url, '--api-key-file', keyFile, '--timeout', '60', '-o', 'json'];
    fields.push(...fieldsOfText((await run(`${folder}/vinectl`, [...flags, ...command.split(' ')], { input: CHAT })).out, command));
  }
  return new Set(fields);
};

// Every metric with its type, and with each name of a label.
export const metrics = async (node) => {
  const page = (await ask(node.metrics, 'GET', '/metrics')).text;
  const labels = [...page.matchAll(/^(\w+)\{(.*)\}/gm)].flatMap(([, name, all]) =>
    matchesOf(all, /(\w+)="[^"]*"/g).map((label) => `${name}{${label}}`));
  return new Set([...matchesOf(page, /^# TYPE (.*)$/gm), ...labels]);
};

// ---- errors ----

const BAD_REQUESTS = {
  'broken JSON': ['POST /v1/chat/completions', '{'],
  'a model that is a number': ['POST /v1/chat/completions', '{"model": 1}'],
  'a worker that is no object': ['POST /workers', '[]'],
  'a worker without URL': ['POST /workers', '{}'],
  'an id that is none': ['GET /workers/x'],
  'an unknown worker': [`GET /workers/${NO_ID}`],
  'an unknown path': ['GET /grapevine/v1/nothing'],
  'a wrong method': ['GET /v1/chat/completions'],
  'a large body': ['POST /v1/completions', '', 'Content-Length: 99999999999'],
  'a wrong key': ['GET /workers', '', 'Authorization: Bearer wrong'],
  'a header without name': ['GET /health', '', ': x'],
  'a second host': ['GET /health', '', 'Host: other'],
  'two framings': ['POST /v1/completions', '{}', 'Transfer-Encoding: chunked'],
  'a broken chunk': ['POST /v1/completions', null, 'Transfer-Encoding: chunked\r\n\r\nxyz'],
  'an unknown coding': ['POST /v1/completions', null, 'Transfer-Encoding: gzip, chunked'],
  'an unknown expectation': ['POST /v1/completions', '{}', 'Expect: nothing'],
  'a long target': [`GET /${'x'.repeat(9000)}`],
  'a target without slash': ['GET health'],
};

const describeError = (what, status, header, body) => {
  const json = JSON.parse(body);
  return `${what}: ${status}, header ${header}, code ${json.code ?? json.error.code}, type ${json.error.type}`;
};

// `body` is null where `line` frames one.
const sendRaw = async (base, start, body = '', line = 'Accept: */*') => {
  const key = line.startsWith('Authorization') ? '' : `Authorization: Bearer ${KEY}\r\n`;
  const length = body ? `Content-Length: ${body.length}\r\n` : '';
  const socket = connect(new URL(base).port, '127.0.0.1');
  socket.write(`${start} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json\r\n${key}${length}` +
    `${line}\r\n\r\n${body ?? ''}`);
  let said = '';
  for await (const bytes of socket) {
    said += bytes;
    if (said.endsWith('}')) break; // some versions close only seconds later
  }
  return said;
};

export const errors = async (node) => {
  const all = [];
  for (const port of ['url', 'metrics']) {
    for (const [what, parts] of Object.entries(BAD_REQUESTS)) {
      const [head, body] = (await sendRaw(node[port], ...parts)).split('\r\n\r\n');
      all.push(describeError(`${what} at ${port}`, head.split(' ')[1], /x-smg-error-code: (\S+)/i.exec(head)?.[1], body));
    }
  }
  return new Set(all);
};

// Of a node that serves one request at a time and lets one wait. Its engine does not end the first one.
export const admissionErrors = async (t, folder, engine) => {
  const { node, stream } = await startBusyNode(t, folder, engine, '--queue-size', '1', '--queue-timeout-secs', '200ms');
  const seen = new Map();
  await until('one request has timed out in the queue and one has found it full', async () => {
    for (const answer of await Promise.all([1, 2].map(() => ask(node.url, 'POST', '/v1/chat/completions', CHAT)))) {
      seen.set(answer.status, describeError('admission', answer.status, answer.code, answer.text));
    }
    return seen.has(408) && seen.has(429);
  });
  stream.destroy();
  await stop(node, 'SIGKILL');
  return new Set(seen.values());
};
