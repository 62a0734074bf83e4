// With default options a node stays within the memory and the cores of its container, and refuses before it dies.
// The loads grow with the container. GV_CONTAINER_MIB=512 GV_CGROUP=1 chooses another one; each test prints its peak.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { availableParallelism } from 'node:os';
import { describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import { MiB, bytesOf, memoryFiles, noNamespace, startBy, startInContainer, startSink } from './container.js';
import { until } from './until.js';
import { read, sumOf } from './views.js';

const LIMIT = Number(process.env.GV_CONTAINER_MIB ?? 128) * MiB;
const VERSION = Number(process.env.GV_CGROUP ?? 2);
const CHAT = '/v1/chat/completions';

const repeated = (front, piece, bytes, back) => Buffer.concat(
  [Buffer.from(front), Buffer.alloc(Math.floor(bytes / piece.length) * piece.length, piece), Buffer.from(back)]);
const [CHAT_FRONT, CHAT_BACK] = ['{"model":"m","messages":[{"role":"user","content":"', '"}]}'];
const chatOf = (bytes) => repeated(CHAT_FRONT, 'vine ', bytes, CHAT_BACK);
const tokenIds = (bytes) => repeated('{"model":"m","prompt":[', '1,', bytes, '1]}');
const times = (count, make) => Array.from({ length: Math.floor(count) }, make);

// The status, or 'reset': a client that is refused while it sends may miss the answer.
const post = (node, body, { path = CHAT, headers = {}, signal, onResponse = (response) => response.resume() } = {}) =>
  new Promise((resolve) => {
    request(`${node.url}${path}`, { method: 'POST', headers, signal, agent: false }, (response) => {
      onResponse(response.on('error', () => {}));
      resolve(response.statusCode);
    }).on('error', () => resolve(signal?.aborted ? 'waiting' : 'reset')).end(body);
  });

// The engine gives no whole answer until each request has reached it, waits in the node or was refused.
// `begin` sends a part before.
const holdAll = async ({ node, sink }, send, begin = () => {}) => {
  const held = [];
  let refused = 0;
  sink.answer = (response) => held.push(Promise.resolve(begin(response)).then(() => response));
  let ended = 0;
  const impatience = new AbortController();
  setMaxListeners(0, impatience.signal);
  const calls = send(impatience.signal);
  calls.forEach((call) => call.then((status) => { refused += status === 200 ? 0 : 1; ended += 1; }));
  await until('each request is at the engine, waits or was refused', async () =>
    (await read(node, 'queues')).waiting_here + held.length + refused >= calls.length);
  sink.answer = sink.finish;
  (await Promise.all(held)).forEach((response) => (response.headersSent ? response.end('\n') : sink.finish(response)));
  // A prompt as large as an engine's whole cache may wait for its turn for minutes.
  await until('each request has ended or waits', async () => (await read(node, 'queues')).waiting_here + ended >= calls.length);
  impatience.abort();
  return Promise.all(calls);
};
const flood = ({ node, sink }, count, body, options) =>
  holdAll({ node, sink }, (signal) => times(count, () => post(node, body, { ...options, signal })));
const written = (response, bytes) => new Promise((resolve) => response.on('close', resolve).write(bytes, resolve));

// A frame of RFC 8878 that does not tell its size: a chat whose text is blocks of one repeated letter.
const zstdChat = (bytes) => {
  const BLOCK = 128 * 1024;
  const block = (type, size, data, isLast = 0) => {
    const head = Buffer.alloc(3);
    head.writeUIntLE(size * 8 + type * 2 + isLast, 0, 3);
    return Buffer.concat([head, Buffer.from(data)]);
  };
  return Buffer.concat([Buffer.from('28b52ffd0058', 'hex'), block(0, CHAT_FRONT.length, CHAT_FRONT),
    ...times(bytes / BLOCK, () => block(1, BLOCK, 'a')), block(0, CHAT_BACK.length, CHAT_BACK, 1)]);
};

const FORM = { path: '/v1/audio/transcriptions', headers: { 'content-type': 'multipart/form-data; boundary=b' } };
const formOf = (bytes) => repeated('--b\r\ncontent-disposition: form-data; name="model"\r\n\r\nm\r\n--b\r\n'
  + 'content-disposition: form-data; name="file"\r\n\r\n', 'wave', bytes, '\r\n--b--\r\n');
const STREAM = '{"model":"m","stream":true,"messages":[{"role":"user","content":"hi"}]}';
const eventOf = (delta) => `data: ${JSON.stringify({ id: 'c', choices: [{ index: 0, delta }] })}\n\n`;
const asEvents = (response) => response.setHeader('content-type', 'text/event-stream');

const fillTries = async (node, bytes) => {
  const prompt = () => CHAT_FRONT + randomBytes(MiB / 8).toString('hex') + CHAT_BACK;
  await Promise.all(times(4, async () => {
    for (let sent = 0; sent < bytes / 4; sent += MiB / 4) assert.equal(await post(node, prompt()), 200);
  }));
};

// `run` returns the statuses. All must be among `allowed`, and the first of those must occur.
const loads = {
  'one chat of 0.3 times the memory': { allowed: [200], run: (world) => flood(world, 1, chatOf(0.3 * LIMIT)) },
  'one chat of 0.586 times the memory': { allowed: [413], run: (world) => flood(world, 1, chatOf(0.586 * LIMIT)) },
  'one such chat without a length': {
    allowed: [413], run: (world) => flood(world, 1, chatOf(0.586 * LIMIT), { headers: { 'transfer-encoding': 'chunked' } }),
  },
  'twelve chats of an eighth': { allowed: [503, 200], run: (world) => flood(world, 12, chatOf(LIMIT / 8)) },
  'six chats of 0.3': { allowed: [503, 200], run: (world) => flood(world, 6, chatOf(0.3 * LIMIT)) },
  'chats of 400 KB, and then of a quarter': {
    allowed: [200, 503],
    run: async (world) => [...await flood(world, LIMIT / 400000, chatOf(400000)), ...await flood(world, 4, chatOf(LIMIT / 4))],
  },
  'chats in UTF-16': {
    allowed: [503, 200],
    run: (world) => flood(world, 4, Buffer.from(CHAT_FRONT + '葡'.repeat(0.15 * LIMIT) + CHAT_BACK, 'utf16le')),
  },
  'chats in gzip': {
    allowed: [503, 200],
    run: (world) => flood(world, 24, gzipSync(chatOf(Math.min(LIMIT / 4, 63 * MiB))), { headers: { 'content-encoding': 'gzip' } }),
  },
  'chats in zstd': {
    allowed: [503, 200],
    run: (world) => flood(world, 24, zstdChat(Math.min(LIMIT / 4, 63 * MiB)), { headers: { 'content-encoding': 'zstd' } }),
  },
  'one form of 0.9 times the memory': { allowed: [200], run: (world) => flood(world, 1, formOf(0.9 * LIMIT), FORM) },
  'forms of 1 MB': { allowed: [200, 503], run: (world) => flood(world, 1.2 * LIMIT / MiB, formOf(1000000), FORM) },
  'one prompt of token ids': {
    allowed: [413], run: (world) => flood(world, 1, tokenIds(0.3 * LIMIT), { path: '/v1/completions' }),
  },
  'eight prompts of token ids': {
    allowed: [503, 200], run: (world) => flood(world, 8, tokenIds(0.08 * LIMIT), { path: '/v1/completions' }),
  },
  'chats of very many messages': {
    allowed: [503, 200],
    run: (world) => flood(world, 6, repeated('{"model":"m","messages":[', '{"role":"user","content":"a"},', LIMIT / 6, '{}]}')),
  },
  'members with huge names': {
    allowed: [503, 200], run: (world) => flood(world, 4, repeated('{"model":"m","messages":[],"', 'n', 0.3 * LIMIT, '":1}')),
  },
  'a thousand streams of HTTP/2': {
    allowed: [503, 200],
    run: ({ t, node, sink }) => {
      const session = connectHttp2(node.url, { maxSessionMemory: 4096 }).on('error', () => {});
      t.after(() => session.destroy());
      const body = chatOf(LIMIT / 800);
      return holdAll({ node, sink }, () => times(1000, () => new Promise((resolve) => {
        session.request({ ':method': 'POST', ':path': CHAT }).on('response', (head) => resolve(head[':status']))
          .on('error', () => {}).on('close', () => resolve('reset')).resume().end(body);
      })));
    },
  },
  'answers of 1 MB that are held until they are whole': {
    allowed: [200, 503],
    run: ({ node, sink }) => {
      const answer = repeated('{"choices":[{"text":"', 'a', 1000000, '"}]}');
      return holdAll({ node, sink }, () => times(1.2 * LIMIT / MiB, () => post(node, chatOf(10))),
        (response) => written(response.setHeader('content-length', answer.length + 1).setHeader('content-type', 'application/json'),
          answer));
    },
  },
  'tool calls that are held until they are whole': {
    allowed: [200, 503],
    run: ({ node, sink }) => {
      const call = (more, text) => eventOf({ tool_calls: [{ index: 0, ...more, function: text }] });
      const answer = repeated(eventOf({ content: 'a' }) + call({ id: 'a', type: 'function' }, { name: 'f', arguments: '' }),
        call({}, { arguments: 'a'.repeat(4000) }), LIMIT / 40, '');
      return holdAll({ node, sink }, () => times(60, () => post(node, STREAM)), (response) => written(asEvents(response), answer));
    },
  },
  'long streams that nobody reads': {
    allowed: [200, 503],
    run: async ({ t, node, sink }) => {
      const answer = repeated('', eventOf({ content: 'a'.repeat(4000) }), LIMIT / 4, '');
      sink.answer = (response) => asEvents(response).write(answer);
      const onResponse = (response) => t.after(() => response.destroy());
      const statuses = await Promise.all(times(LIMIT / MiB / 2, () => post(node, STREAM, { onResponse })));
      await until('the node holds answers back', async () =>
        /gv_client_queued_bytes\S* [1-9]/.test(await (await fetch(`${node.url}/metrics`)).text()));
      sink.answer = sink.finish;
      return statuses;
    },
  },
  'heads of 60 KB that do not end': {
    allowed: ['sent'],
    run: async ({ node }) => {
      const head = repeated(`POST ${CHAT} HTTP/1.1\r\nhost: a\r\nx-long: `, 'a', 60000, '');
      const sockets = [];
      while (sockets.length < 1.2 * LIMIT / head.length) {
        const socket = connect(new URL(node.url).port, '127.0.0.1').on('error', () => {}).resume();
        sockets.push({ socket, closed: new Promise((resolve) => socket.on('close', resolve)) });
        await written(socket, head);
      }
      await Promise.all(sockets.map(({ socket, closed }) => socket.end() && closed));
      return ['sent'];
    },
  },
  // Small blocks and many workers fill the tries with a sixteenth of the prompts that it takes by default.
  'distinct prompts, and then chats of an eighth': {
    allowed: [503, 200], engines: 8, flags: ['--block-bytes', '16'],
    run: async (world) => {
      await fillTries(world.node, 1.5 * LIMIT);
      const metrics = await (await fetch(`${world.node.url}/metrics`)).text();
      const bytes = Number(/^gv_trie_memory_bytes (\S+)/m.exec(metrics)[1]);
      assert.ok(bytes > LIMIT / 6 && bytes <= LIMIT / 3, `the tries have ${bytes} bytes`);
      return flood(world, 12, chatOf(LIMIT / 8));
    },
  },
};

describe(`a container of ${LIMIT / MiB} MiB under cgroup v${VERSION}`, { skip: noNamespace }, () => {
  for (const [name, { allowed, run, engines, flags = [] }] of Object.entries(loads)) {
    it(`holds ${name}`, async (t) => {
      const sink = await startSink(t, engines);
      const node = await startInContainer(t, memoryFiles(VERSION, LIMIT), ['--worker-urls', ...sink.urls, ...flags]);
      const statuses = await run({ t, node, sink });
      const peak = bytesOf(node, 'VmHWM');
      const counts = [...new Set(statuses)].map((one) => `${statuses.filter((status) => status === one).length} x ${one}`);
      t.diagnostic(`${name}: peak ${Math.ceil(peak / MiB)} MiB; ${counts.join(', ')}`);
      assert.ok(peak < LIMIT, `the peak is ${peak / MiB} MiB`);
      assert.deepEqual(statuses.filter((status) => !['reset', 'waiting', ...allowed].includes(status)), []);
      assert.ok(statuses.includes(allowed[0]) || (allowed[0] !== 200 && statuses.includes('reset')), `${counts}`);
      await until('the node serves again', async () => await post(node, chatOf(100)) === 200);
    });
  }
});

describe('the limits of a container', { skip: noNamespace }, () => {
  for (const version of [1, 2]) {
    it(`let a body take a third of the memory, under cgroup v${version}`, async (t) => {
      const sink = await startSink(t);
      const node = await startInContainer(t, memoryFiles(version, 300 * MiB), ['--worker-urls', ...sink.urls]);
      const body = Buffer.alloc(100 * MiB, 'a');
      body.write(CHAT_FRONT);
      body.write(CHAT_BACK, body.length - CHAT_BACK.length);
      assert.equal(await post(node, body), 200);
      const refusal = await new Promise((resolve) => {
        request(`${node.url}${CHAT}`, { method: 'POST', headers: { 'content-length': body.length + 1 } }, resolve).write('{');
      });
      assert.equal(refusal.statusCode, 413);
      assert.match(`${await refusal.toArray()}`, /a third of the router's memory/);
    });
  }

  it('of 64 MiB let the node refuse some of twelve bodies of 8 MB', async (t) => {
    const sink = await startSink(t);
    const node = await startInContainer(t, memoryFiles(2, 64 * MiB), ['--worker-urls', ...sink.urls]);
    assert.ok((await flood({ node, sink }, 12, chatOf(8000000))).filter((status) => status === 200).length < 6);
    const peak = bytesOf(node, 'VmHWM');
    assert.ok(peak < 64 * MiB, `the peak is ${peak / MiB} MiB`);
  });

  const tables = [['history of prompts', '--prefill-history-bytes', 0, '--session-memory-bytes'],
    ['table of sessions', '--session-memory-bytes', '64KiB', '--prefill-history-bytes']];
  for (const [table, flag, least, other] of tables) {
    it(`give the ${table} at most 1/64 of the memory, unless its size is set`, async (t) => {
      const { urls } = await startSink(t);
      const fixed = ['--worker-urls', ...urls, `${other}=1MiB`, '--listed-sessions=100'];
      const tablesOf = async (mib, ...flags) => sumOf(
        await startInContainer(t, memoryFiles(2, mib * MiB), [...fixed, ...flags]), 'gv_memory_bytes{kind="general"}');
      const others = await tablesOf(64, `${flag}=${least}`);
      for (const [expected, ...container] of [[1, 64], [7, 448], [8, 512], [8, 1024], [8, 64, `${flag}=8MiB`]]) {
        assert.equal(Math.round((await tablesOf(...container) - others) / MiB), expected, `${container}`);
      }
    });
  }

  const quotas = [[{ 'cpu.max': '50000 100000' }, [], 1], [{ 'cpu.max': '50000 100000' }, ['--threads', '3'], 3],
    [{ 'cpu/cpu.cfs_quota_us': 100000, 'cpu/cpu.cfs_period_us': 100000 }, [], 1],
    [{ 'cpu.max': 'max 100000' }, [], Math.min(availableParallelism(), 256)]];
  for (const [files, flags, count] of quotas) {
    it(`give ${count} threads with ${JSON.stringify(files)} ${flags.join(' ')}`, async (t) => {
      const node = await startInContainer(t, files, ['--worker-urls', ...(await startSink(t)).urls, ...flags]);
      const tasks = `/proc/${node.child.pid}/task`;
      const loops = () => readdirSync(tasks).filter((id) => readFileSync(`${tasks}/${id}/comm`, 'utf8').startsWith('gv-data'));
      await until('the loops have their names', () => loops().length >= count);
      assert.equal(loops().length, count);
    });
  }
});

it('reads a large body although no further thread can start', async (t) => {
  const sink = await startSink(t);
  const node = await startBy(t, ['prlimit', `--stack=${64 * MiB}`], ['--worker-urls', ...sink.urls, '--threads', '1']);
  execFileSync('prlimit', ['--pid', `${node.child.pid}`, `--data=${bytesOf(node, 'VmData') + 32 * MiB}`]);
  assert.equal(await post(node, chatOf(520 * 1024)), 200);
});
