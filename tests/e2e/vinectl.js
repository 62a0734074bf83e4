// For the tests of vinectl: nodes on one port of three loopback addresses, a name for all of them in dnsmasq, and
// HAProxy in front of them.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { folder, replaceFile } from './discovery.js';
import { accepts, freePort, startLogged, until } from './programs.js';

export const NAME = 'router.test';
export const NODES = ['a', 'b', 'c'];
const KEY_FILE = `${folder}/operator.key`;
replaceFile(KEY_FILE, 'sesame\n');

// Resolves to the exit code, the output, and the JSON if that was asked for.
export const vinectl = (words, env = {}) => new Promise((resolve) => {
  execFile(`${process.env.GV_BIN}/vinectl`, ['--api-key-file', KEY_FILE, ...words], { env }, (error, out, err) =>
    resolve({ code: error?.code ?? 0, out, err, all: `${words.join(' ')}\n${out}${err}`,
      json: out.startsWith('{') ? JSON.parse(out) : undefined }));
});

export const expectRun = ({ code, all }, wanted, ...patterns) => {
  assert.equal(code, wanted, all);
  patterns.forEach((pattern) => assert.match(all.slice(all.indexOf('\n')), pattern));
};

const start = (t, program, flags) => startLogged(t, program, flags, { PATH: `${process.env.PATH}:/usr/sbin` }, 'SIGKILL');

// Returns the environment in which NAME has these addresses.
export const startDnsmasq = async (t, addresses) => {
  const port = await freePort();
  const dns = start(t, 'dnsmasq', ['--keep-in-foreground', '--conf-file=/dev/null', '--no-hosts', '--no-resolv',
    '--pid-file=', '--log-facility=-', '--listen-address=127.0.0.1', '--bind-interfaces', `--port=${port}`, '--local=/#/',
    ...addresses.map((address) => `--host-record=${NAME},${address}`)]);
  await dns.logged(/started/);
  return { GRAPEVINE_DNS_SERVERS: `127.0.0.1:${port}` };
};

export const startHaproxy = async (t, port, targets) => {
  const path = `${folder}/haproxy-${port}.cfg`;
  replaceFile(path, ['global', 'maxconn 256', 'nbthread 1', 'listen routers', `bind 127.0.0.1:${port}`, 'mode http',
    'balance roundrobin', ...['connect', 'client', 'server'].map((what) => `timeout ${what} 60s`),
    ...targets.map((target, i) => `server node-${i} ${target}`), ''].join('\n'));
  start(t, 'haproxy', ['-db', '-f', path]);
  await until('HAProxy', () => accepts(port));
};

// `options(name)` gives the lines of a node's file, `programs(name)` the folder of its program.
export const startCluster = async (t, { options = () => [], programs = () => process.env.GV_BIN, hasRing = true,
  scheme = 'http' } = {}) => {
  const [port, meshPort] = [await freePort(), await freePort()];
  const home = `${folder}/cluster-${port}`;
  const hosts = NODES.map((_, i) => `127.0.61.${i + 1}`);
  const cluster = { home, port, hosts, nodes: {}, ring: `${home}/first.keys` };
  mkdirSync(home);
  expectRun(await vinectl(['keys', 'generate', cluster.ring]), 0);
  cluster.configure = (name, lines) => replaceFile(`${home}/${name}.yaml`, ['api_key: [sesame]', ...lines, ''].join('\n'));
  cluster.start = async (name, host = hosts[NODES.indexOf(name)]) => {
    const node = start(t, `${programs(name)}/grapevine`, ['--config', `${home}/${name}.yaml`, '--node-name', name,
      '--host', host, '--port', port, '--prometheus-host', host, '--prometheus-port', '0', '--threads', '1',
      '--mesh-host', host, '--mesh-port', meshPort, '--seeds', ...hosts.map((other) => `${other}:${meshPort}`),
      '--state-dir', `${home}/${name}`, '--drain-settle-secs', '0', ...(hasRing ? ['--mesh-keyring', `${home}/${name}.keys`] : [])]);
    cluster.nodes[name] = Object.assign(node, { url: `${scheme}://${host}:${port}` });
    await node.logged(/node.listening.*\n/);
    [, node.admin] = /metrics=(\S+)/.exec(node.log);
  };
  cluster.add = (name, host) => {
    copyFileSync(cluster.ring, `${home}/${name}.keys`);
    cluster.configure(name, options(name));
    return cluster.start(name, host);
  };
  for (const name of NODES) await cluster.add(name);
  const env = await startDnsmasq(t, hosts);
  cluster.byName = (...words) => vinectl(['--endpoint', `${scheme}://${NAME}:${port}`, '--timeout', '60', ...words], env);
  cluster.at = (name, ...words) => vinectl(['--endpoint', cluster.nodes[name].url, '--timeout', '60', ...words]);
  // Until each of `names` lists exactly these members, given as "a alive".
  cluster.listing = (names, members, ...flags) => until(`${names} to list ${members}`, async () => {
    const runs = await Promise.all(names.map((name) => cluster.at(name, 'nodes', '-o', 'json', ...flags)));
    const isSo = runs.every(({ json }) => `${json?.nodes.map(({ name, status }) => `${name} ${status}`)}` === `${members}`);
    return isSo || setTimeout(200, false); // each look starts programs
  });
  cluster.formed = (...flags) => cluster.listing(NODES, NODES.map((name) => `${name} alive`), ...flags);
  return cluster;
};
