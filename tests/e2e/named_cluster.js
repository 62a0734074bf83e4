// For the tests of vinectl: nodes on one port of three loopback addresses, a name for all of them in dnsmasq, and
// HAProxy in front of them.
import { copyFileSync, mkdirSync } from 'node:fs';
import { BIN, startNode } from './cluster.js';
import { folder, replaceFile } from './files.js';
import { freePort } from './ports.js';
import { launch, startServer } from './programs.js';
import { until } from './until.js';
import { SHARING } from './views.js';
import { expectRun, vinectl, vinectlAt } from './vinectl.js';

export const NAME = 'router.test';
export const NODES = ['a', 'b', 'c'];

// Returns the environment in which NAME has these addresses.
export const startDnsmasq = async (t, addresses) => {
  const port = await freePort();
  const dns = launch(t, 'dnsmasq', ['--keep-in-foreground', '--conf-file=/dev/null', '--no-hosts', '--no-resolv',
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
  await startServer(t, port, 'haproxy', ['-db', '-f', path]);
};

// `options(name)` gives the lines of a node's file, `programs(name)` the folder of its program.
export const startBehindName = async (t, { options = () => [], programs = () => BIN, hasRing = true,
  scheme = 'http' } = {}) => {
  const [port, meshPort] = [await freePort(), await freePort()];
  const home = `${folder}/cluster-${port}`;
  const hosts = NODES.map((_, i) => `127.0.61.${i + 1}`);
  const cluster = { home, port, hosts, nodes: {}, ring: `${home}/first.keys` };
  mkdirSync(home);
  expectRun(await vinectl(['keys', 'generate', cluster.ring]), 0);
  cluster.configure = (name, lines) => replaceFile(`${home}/${name}.yaml`, ['api_key: [sesame]', ...lines, ''].join('\n'));
  cluster.start = async (name, host = hosts[NODES.indexOf(name)]) => {
    const node = await startNode(t, { ...SHARING, programs: programs(name) }, '--config', `${home}/${name}.yaml`, '--node-name', name,
      '--host', host, '--port', port, '--prometheus-host', host,
      '--mesh-host', host, '--mesh-port', meshPort, '--seeds', ...hosts.map((other) => `${other}:${meshPort}`),
      '--state-dir', `${home}/${name}`, ...(hasRing ? ['--mesh-keyring', `${home}/${name}.keys`] : ['--mesh-insecure']));
    cluster.nodes[name] = Object.assign(node, { url: `${scheme}://${host}:${port}` });
  };
  cluster.add = (name, host) => {
    copyFileSync(cluster.ring, `${home}/${name}.keys`);
    cluster.configure(name, options(name));
    return cluster.start(name, host);
  };
  for (const name of NODES) await cluster.add(name);
  const env = await startDnsmasq(t, hosts);
  cluster.byName = (...words) => vinectl(['--endpoint', `${scheme}://${NAME}:${port}`, '--timeout', '60', ...words], { env });
  cluster.at = (name, ...words) => vinectlAt(cluster.nodes[name], ...words);
  // Until each of `names` lists exactly these members, given as "a alive".
  cluster.listing = (names, members, ...flags) => until(`${names} to list ${members}`, async () => {
    const runs = await Promise.all(names.map((name) => cluster.at(name, 'nodes', '-o', 'json', ...flags)));
    return runs.every(({ json }) => `${json?.nodes.map(({ name, status }) => `${name} ${status}`)}` === `${members}`);
  });
  cluster.formed = (...flags) => cluster.listing(NODES, NODES.map((name) => `${name} alive`), ...flags);
  return cluster;
};
