// Without --state-dir, a node keeps its state in the user's folder, apart from that of every other node.
import assert from 'node:assert/strict';
import { chownSync, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { test } from 'node:test';
import { providerOptions, startRecorder } from './access.js';
import { BIN, launchNode, startNode } from './cluster.js';
import { makeFile, makeFolder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { ENVIRONMENT, run, stop } from './programs.js';
import { until } from './until.js';
import { awaitWorkers, read, workersOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const needsRoot = { skip: process.getuid() !== 0 && 'needs root' };
const userWith = (home) => ({ env: { HOME: home, XDG_STATE_HOME: '' } });
const baseOf = (home) => `${home}/.local/state/grapevine`;
const dirsOf = (home) => readdirSync(baseOf(home)).filter((name) => name.includes('@')).sort();
const modeOf = (path) => statSync(path).mode & 0o777;
const chat = (node, model) => fetch(`${node.url}/v1/chat/completions`, { method: 'POST', headers: { 'content-type': 'application/json' },
  body: JSON.stringify({ model, messages: [{ role: 'user', content: 'vine '.repeat(800) }], max_tokens: 10 }) });
const setAlias = async (node, name) => expectRun(await vinectlAt(node, 'models', 'alias', name, 'own'), 0);
const hasAlias = async (node, name) => (await vinectlAt(node, 'models')).out.includes(name);

const startAlone = async (t, user, ...flags) => {
  const node = await startNode(t, user, '--worker-urls', (await startRecorder(t, 'own')).url, ...flags);
  await awaitWorkers(node, 1);
  return node;
};

test('drains, aliases and token usage survive a restart of all nodes', async (t) => {
  const DAY_MS = 86400000;
  await until('the day is not about to end', () => Date.now() % DAY_MS < DAY_MS - 120000, 130);
  const [kept, drained, provider] = [await startRecorder(t, 'own'), await startRecorder(t, 'own'), await startRecorder(t)];
  const home = makeFolder();
  const ports = [[await freePort(), await freePort()], [await freePort(), await freePort()], [await freePort(), await freePort()]];
  const config = makeFile(JSON.stringify({ ...providerOptions(provider), provider_daily_token_limit: ['paid=2500'], allow_providers_without_tenant: true,
    worker_urls: [kept.url, drained.url], seeds: [`127.0.0.1:${ports[0][1]}`] }));
  const startAll = async () => {
    const nodes = await Promise.all(ports.map(([http, mesh]) =>
      startNode(t, userWith(home), '--config', config, '--port', `${http}`, '--mesh-port', `${mesh}`)));
    expectRun(await vinectlAt(nodes[0], 'wait', '--for', 'ready', '--nodes', '3'), 0);
    return nodes;
  };
  const isDrained = async (node) => (await read(node, 'workers')).workers.find(({ url }) => url === drained.url).status !== 'ready';
  const tokensAt = async (node) => (await read(node, 'tenants')).providers[0].tokens_today;

  let nodes = await startAll();
  expectRun(await vinectlAt(nodes[0], 'workers', 'drain', drained.url), 0);
  await setAlias(nodes[1], 'coder');
  for (const node of nodes.slice(1)) assert.equal((await chat(node, 'cloud')).status, 200);
  for (const node of nodes) await until('the node knows all', async () => await tokensAt(node) === 2020 && isDrained(node));
  await Promise.all(nodes.map((node) => stop(node)));

  nodes = await startAll();
  for (const node of nodes) {
    await until('the engine has told its model', async () => (await workersOf(node)).some((one) => one.url === kept.url && one.model_id === 'own'));
    for (let i = 0; i < 4; i++) assert.equal((await chat(node, 'coder')).status, 200);
    assert.equal((await chat(node, 'cloud')).status, 429);
  }
  assert.deepEqual([kept.seen.length, drained.seen.length, provider.seen.length], [12, 0, 2]);
  assert.ok(kept.seen.every(({ body }) => JSON.parse(body).model === 'own'));
  assert.deepEqual(dirsOf(home), ports.map(([http]) => `grapevine@${hostname()}-${http}`).sort());
  for (const dir of ['', ...dirsOf(home)]) assert.equal(modeOf(`${baseOf(home)}/${dir}`), 0o700);
});

test('a node finds its state at any --host, and no other cluster, port or loopback address does', async (t) => {
  const user = userWith(makeFolder());
  const port = `${await freePort()}`;
  const first = await startAlone(t, user, '--port', port);
  await setAlias(first, 'coder');
  await stop(first);
  for (const [flags, isSame] of [[['--cluster-id', '..'], false], [['--port', `${await freePort()}`], false],
    [['--host', '127.0.0.2'], false], [['--host', 'localhost', '--node-name', 'renamed'], true]]) {
    const node = await startAlone(t, user, '--port', port, ...flags);
    assert.equal(await hasAlias(node, 'coder'), isSame, flags.join(' '));
    await stop(node);
  }
  assert.equal(dirsOf(user.env.HOME).length, 4);
});

test('hosts that share a home have their own directories', needsRoot, async (t) => {
  if ((await run('unshare', ['--uts', 'true'])).code !== 0) return t.skip('needs a namespace for the host name');
  const [home, port] = [makeFolder(), await freePort()];
  for (const name of ['gpu-1', 'gpu-2']) {
    const command = ['unshare', '--uts', 'sh', '-c', `hostname ${name} && exec "$0" "$@"`, `${BIN}/grapevine`];
    await stop(await startNode(t, { ...userWith(home), command }, '--port', `${port}`));
  }
  assert.deepEqual(dirsOf(home), [`grapevine@gpu-1-${port}`, `grapevine@gpu-2-${port}`]);
});

test("in the folder of the service and the image, a container finds its predecessor's state", needsRoot, async (t) => {
  if ((await run('unshare', ['--uts', '--mount', 'true'])).code !== 0) return t.skip('needs namespaces');
  const [volume, port] = [makeFolder(), `${await freePort()}`];
  const start = (name) => startAlone(t, { env: { XDG_STATE_HOME: '/var/lib' }, command: ['unshare', '--uts', '--mount', 'sh', '-c',
    `hostname ${name} && mount --bind ${volume} /var/lib && exec "$0" "$@"`, `${BIN}/grapevine`] }, '--port', port);
  const first = await start('4f1c09');
  await setAlias(first, 'coder');
  await stop(first);
  assert.ok(await hasAlias(await start('b72e55'), 'coder'));
  assert.deepEqual(readdirSync(`${volume}/grapevine`), [`grapevine@${port}`]);
});

test("a Slurm job and a trainer's run do not get the engines of the one before", async (t) => {
  const engine = await startRecorder(t, 'own');
  const register = async (node) => (await fetch(`${node.url}/workers`, { method: 'POST', body: JSON.stringify({ url: engine.url }) })).status;
  for (const [runs, flags] of [[[['7', 202], ['7', 409], ['8', 202]], []], [[['', 202], ['', 202]], ['--enable-rl']],
    [[['', 202], ['', 409]], ['--enable-rl', '--state-dir', makeFolder()]]]) {
    const [{ env }, port] = [userWith(makeFolder()), `${await freePort()}`];
    for (const [SLURM_JOB_ID, status] of runs) {
      const node = await startNode(t, { env: { ...env, SLURM_JOB_ID } }, '--port', port, ...flags);
      if (status === 409) await awaitWorkers(node, 1);
      assert.equal(await register(node), status);
      await awaitWorkers(node, 1);
      await stop(node);
    }
  }
});

test('XDG_STATE_HOME comes before HOME unless it is relative, and --state-dir before both', async (t) => {
  const [home, xdg, given, port] = [makeFolder(), makeFolder(), makeFolder(), await freePort()];
  const name = `grapevine@${hostname()}-${port}`;
  for (const [XDG_STATE_HOME, flags, wanted] of [[xdg, ['--state-dir', given], given], [xdg, [], `${xdg}/grapevine/${name}`],
    ['relative', [], `${baseOf(home)}/${name}`]]) {
    assert.deepEqual(readdirSync(home), []);
    await stop(await startNode(t, { env: { HOME: home, XDG_STATE_HOME }, cwd: home }, '--port', `${port}`, ...flags));
    assert.ok(existsSync(`${wanted}/mesh.state`), wanted);
  }
});

test('a reload keeps the directory', async (t) => {
  const user = userWith(makeFolder());
  const [config, port] = [makeFile('request_timeout_secs: 100\n'), `${await freePort()}`];
  const node = await startAlone(t, user, '--port', port, '--config', config);
  replaceFile(config, 'request_timeout_secs: 200\n');
  expectRun(await vinectlAt(node, 'reload'), 0, /changed request-timeout-secs\n/);
  assert.equal((await read(node, 'workers')).saves_workers, true);
});

test('a second node is refused a directory that is in use, until the first has ended in any way', async (t) => {
  const user = userWith(makeFolder());
  for (const [flags, advice] of [[['--port', `${await freePort()}`], /another node has this port: stop it, or choose another --port/],
    [['--state-dir', makeFolder()], /give each node its own --state-dir/]]) {
    const first = await startNode(t, user, ...flags);
    const second = launchNode(t, user, ...flags);
    await second.logged(advice);
    assert.equal((await second.ended)[0], 1);
    await stop(first, 'SIGKILL');
    await startNode(t, user, ...flags);
  }
});

test('with --reuse-port, each successor inherits the directory', async (t) => {
  const user = userWith(makeFolder());
  const flags = ['--port', `${await freePort()}`, '--reuse-port'];
  // The data port leads to both processes.
  const start = async () => {
    const node = await startNode(t, user, ...flags, '--worker-urls', engine.url);
    return Object.assign(node, { url: node.metrics });
  };
  const engine = await startRecorder(t, 'own');
  const names = ['first', 'second', 'third'];
  let node = await start();
  for (const name of names) {
    expectRun(await vinectlAt(node, 'wait', '--for', 'ready'), 0);
    await setAlias(node, name);
    const successor = await start();
    await stop(node);
    node = successor;
  }
  for (const name of names) assert.ok(await hasAlias(node, name), name);
  assert.equal(dirsOf(user.env.HOME).length, 1);
});

test('port 0, --config-test and --print-config write nothing', async (t) => {
  const home = makeFolder();
  await stop(await startNode(t, userWith(home)));
  for (const flag of ['--config-test', '--print-config']) {
    const { code, err } = await run(`${BIN}/grapevine`, [flag, '--enable-mesh'], { env: { ...ENVIRONMENT, ...userWith(home).env } });
    assert.equal(code, 0, err);
  }
  assert.deepEqual(readdirSync(home), []);
});

test('without a usable home, a node runs and says what it cannot keep', async (t) => {
  const homes = [['', /neither XDG_STATE_HOME nor HOME/], [makeFile(''), /Not a directory/], [`${makeFolder()}${'/vine'.repeat(200)}`, /too long/]];
  if (!needsRoot.skip) {
    const foreign = makeFolder();
    mkdirSync(baseOf(foreign), { recursive: true });
    chownSync(baseOf(foreign), 65534, 65534);
    homes.push([foreign, /belongs to another user/]);
  }
  for (const [home, why] of homes) {
    const node = await startNode(t, userWith(home), '--port', `${await freePort()}`);
    await node.logged(/state\.homeless.*give --state-dir/);
    assert.match(node.log, why);
    assert.equal((await read(node, 'workers')).saves_workers, false);
  }
});
