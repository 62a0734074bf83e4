// `vinectl demo` runs wherever its programs are, shows what it promises, and leaves nothing behind.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { describe, test } from 'node:test';
import { BIN, startEngine, startNode } from './cluster.js';
import { ANY_PORTS, startDemo } from './demo.js';
import { freePort } from './ports.js';
import { until } from './until.js';

const VINECTL = `${BIN}/vinectl`;

const run = (program, words, env = {}) => new Promise((resolve) => {
  execFile(program, words, { env, timeout: 180_000, killSignal: 'SIGKILL' },
    (error, stdout, stderr) => resolve({ code: error ? error.code : 0, out: stdout + stderr }));
});
const vinectl = (node, ...words) => run(VINECTL, ['--endpoint', node.url, '--timeout', '60', ...words]);

// Returns the groups of `pattern`.
const expectRun = ({ code, out }, wanted, pattern) => {
  assert.equal(code, wanted, out);
  assert.match(out, pattern);
  return pattern.exec(out).slice(1);
};

const start = (t, options) => startDemo(t, VINECTL, ['demo', ...ANY_PORTS], options);
const read = async (url) => (await fetch(url)).json();

const newFolder = (t, name = 'grapevine-demo-') => {
  const folder = mkdtempSync(`${tmpdir()}/${name}`);
  t.after(() => rmSync(folder, { recursive: true }));
  return folder;
};

// A file of a process in /proc; it is empty once the process has gone.
const about = (pid, file) => {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8');
  } catch {
    return '';
  }
};
const childrenOf = ({ child }) => readdirSync('/proc').filter((pid) => about(pid, 'status').includes(`\nPPid:\t${child.pid}\n`));
const childWith = (demo, word) => Number(childrenOf(demo).find((pid) => about(pid, 'cmdline').includes(word)));
const isRunning = (pid) => about(pid, 'cmdline') !== '';

const ASKED = /^([^]*)\n\n(\S+) chose (\S+): (\d+) of (\d+) tokens cached/;

describe('vinectl demo', { concurrency: 3 }, () => {
  test('a second node finds the prompt cached, and an answer outlives its engine', async (t) => {
    const demo = await start(t);
    const [a, b] = demo.nodes;
    const [text, first, worker, cold] = expectRun(await vinectl(a, 'demo', 'ask'), 0, ASKED);
    expectRun(await vinectl(a, 'wait', '--for', 'converged'), 0, /healthy/);
    const [, second, sameWorker, warm, whole] = expectRun(await vinectl(b, 'demo', 'ask'), 0, ASKED);
    assert.deepEqual([first, second, sameWorker, cold], ['vine-a', 'vine-b', worker, '0']);
    assert.ok(warm > 0.99 * whole, `${warm} of ${whole}`);

    // The engine stalls half way, so it cannot finish before the kill, however late that comes.
    assert.ok((await fetch(`${worker}/_mock/break`, { method: 'POST', body: '{"at": "text", "how": "hang"}' })).ok);
    const [before, killed, after] = expectRun(await vinectl(b, 'demo', 'kill'), 0, /^(.+\n)\[killed the engine at (\S+)\]\n([^]+)\n\n/);
    assert.deepEqual([before + after, killed], [text, worker]);
    const logs = await Promise.all(demo.engines.filter(({ url }) => url !== worker).map(({ url }) => read(`${url}/_mock/turns`)));
    assert.deepEqual(logs.flatMap(({ answers }) => answers).map((answer) => answer.from_token > 0), [true]);

    await until('the engine', () => demo.out.includes(`The engine ${worker} is running again.`));
    await until('four workers', async () => /healthy: 4 of 4/.test((await vinectl(b, 'workers')).out));
  });

  test('with prefill and decode pools, the doctor is content and a second node finds the prompt cached', async (t) => {
    const demo = await startDemo(t, VINECTL, ['demo', 'pd', ...ANY_PORTS]);
    const [a, b] = demo.nodes;
    assert.match(demo.out, /( {2}prefill .*\n){2}( {2}decode .*\n){2}/);
    expectRun(await vinectl(a, 'doctor'), 0, /prefill +mock-model +2 [^]*decode +mock-model +2 /);
    expectRun(await vinectl(a, 'demo', 'ask'), 0, /chose \S+: 0 of/);
    expectRun(await vinectl(a, 'wait', '--for', 'converged'), 0, /healthy/);
    const [warm, whole] = expectRun(await vinectl(b, 'demo', 'ask'), 0, /(\d+) of (\d+) tokens cached/);
    assert.ok(warm > 0.99 * whole, `${warm} of ${whole}`);
  });

  test('a killed node returns at its address, and a crash ends the demo', async (t) => {
    const demo = await start(t);
    process.kill(childWith(demo, 'vine-a'), 'SIGKILL');
    await until('the node', () => demo.out.includes('The node vine-a is running again.'));
    expectRun(await vinectl(demo.nodes[0], 'wait', '--for', 'ready', '--nodes', '3'), 0, /3 nodes, 3 alive/);
    const children = childrenOf(demo);
    process.kill(childWith(demo, '--answer'), 'SIGALRM');
    assert.deepEqual(await demo.ended, [1, null]);
    assert.match(demo.log, /the engine \S+ has failed with signal 14/);
    assert.deepEqual(children.filter(isRunning), []);
  });

  test('the printed commands work from an odd folder, with the variables of a real cluster', async (t) => {
    const folder = newFolder(t, "grapevine's $demo ");
    const links = newFolder(t, "grapevine's $links ");
    copyFileSync(VINECTL, `${folder}/vinectl`);
    symlinkSync(`${folder}/vinectl`, `${links}/vinectl`);
    for (const [built, installed] of [['grapevine', 'grapevine'], ['mockworker', 'grapevine-mockworker']]) {
      expectRun(await run(`${links}/vinectl`, ['demo', ...ANY_PORTS]), 1, new RegExp(`no binary ${installed} in .*demo `));
      symlinkSync(`${BIN}/${built}`, `${folder}/${installed}`);
    }
    const nobody = `http://127.0.0.1:${await freePort()}`;
    const missing = `${folder}/missing`;
    const env = { GRAPEVINE_ENDPOINT: nobody, GRAPEVINE_CONFIG: missing, GRAPEVINE_API_KEY: 'a-key-of-another-cluster',
      http_proxy: nobody, HTTPS_PROXY: nobody, TMPDIR: missing };
    const demo = await startDemo(t, `${links}/vinectl`, ['demo', ...ANY_PORTS], { env: { ...env, GRAPEVINE_API_KEY_FILE: missing } });
    const commands = demo.out.match(/^ {2}(?!node|worker).*/gm).join('\n').replace('demo traffic', 'demo traffic 1');
    const result = await run('/bin/sh', ['-ec', commands], { ...env, PATH: process.env.PATH });
    expectRun(result, 0, /"content":"This response[^]*4 of 4 workers[^]*vine-b chose[^]*12 requests, 0 failed[^]*whole response/);
    assert.doesNotMatch((await vinectl(demo.nodes[0], 'cache')).out, /changed_message/);
  });

  test('two demos that want the same ports at once stay apart', async (t) => {
    const demos = await Promise.all([1, 2].map(() => startDemo(t, VINECTL, ['demo'])));
    assert.equal(new Set(demos.flatMap(({ nodes }) => nodes.flatMap(Object.values))).size, 12);
    const urls = (list) => list.map(({ url }) => url).sort();
    for (const { nodes, engines } of demos) {
      for (const node of nodes) assert.deepEqual(urls((await read(`${node.url}/workers`)).workers), urls(engines));
    }
  });

  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGKILL']) {
    test(`${signal} leaves no process and no file`, async (t) => {
      const folder = newFolder(t);
      const demo = await start(t, { cwd: folder, env: { HOME: folder, TMPDIR: folder, SSL_CERT_FILE: '/dev/null' } });
      const children = childrenOf(demo);
      assert.equal(children.length, 7);
      demo.child.kill(signal);
      await until('the end of all programs', () => !children.some(isRunning));
      assert.deepEqual(await demo.ended, signal === 'SIGKILL' ? [null, signal] : [0, null]);
      assert.deepEqual(readdirSync(folder), []);
    });
  }

  test("the nodes alone run in front of the user's engines, also with a key", async (t) => {
    const engine = await startEngine(t);
    const key = 'a-key-for-this-demo';
    const demo = await startDemo(t, VINECTL, ['demo', 'nodes', ...ANY_PORTS, '--worker-urls', engine.url, '--api-key', key]);
    assert.equal(childrenOf(demo).length, 3);
    const models = `${demo.nodes[2].url}/v1/models`;
    assert.match(await (await fetch(models, { headers: { authorization: `Bearer ${key}` } })).text(), /mock-model/);
    expectRun(await vinectl(demo.nodes[0], 'demo', 'ask'), 5, /sends no key/);
  });

  test("the user's engines are listed, and the printed request names their model", async (t) => {
    const engine = await startEngine(t, '--model', "ann's $model");
    const demo = await startDemo(t, VINECTL, ['demo', 'nodes', ...ANY_PORTS, '--worker-urls', engine.url]);
    assert.deepEqual(demo.engines, [{ url: engine.url }]);
    const [command] = /curl .*\n.*/.exec(demo.out);
    expectRun(await run('/bin/sh', ['-c', command], { PATH: process.env.PATH }), 0, /"model":"ann's \$model"/);
  });

  test('another cluster gets no request', async (t) => {
    const engine = await startEngine(t);
    const node = await startNode(t, '--worker-urls', engine.url);
    for (const verb of ['ask', 'kill', 'traffic']) expectRun(await vinectl(node, 'demo', verb), 2, /not a node of 'vinectl demo'/);
    assert.equal((await read(`${engine.url}/_mock/stats`)).requests, 0);
  });

  test('mistakes are explained', async () => {
    const nobody = { url: `http://127.0.0.1:${await freePort()}` };
    for (const [words, code, pattern] of [
      ['ask', 3, /start 'vinectl demo' in another terminal/], ['traffic 86400', 3, /another terminal/],
      ['traffic 86401', 2, /from 1 to 86400/], ['traffic 0', 2, /from 1 to/], ['-o json', 2, /only text/],
      ['stop', 2, /demo takes/], ['ask me', 2, /demo takes/], ['nodes', 2, /demo takes/], ['ask -- --port 0', 2, /demo takes/],
      ['pd ask', 2, /demo takes/], ['-- --polcy random', 2, /--policy[^]*vine-a did not start/],
    ]) expectRun(await vinectl(nobody, 'demo', ...words.split(' ')), code, pattern);
  });
});
