// Runs a test file in a network namespace of its own, in which nodes and callers have addresses other than loopback.
import { execFileSync, spawnSync } from 'node:child_process';
import { Agent, request } from 'node:http';

export const HOSTS = ['192.0.2.1', '192.0.2.2', '192.0.2.3'];
export const OTHER_HOST = '192.0.2.99';

const UNSHARE = ['--map-root-user', '--net'];
const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin`, GV_OWN_NETWORK: '1' };

// For the option `skip` of a test.
export const noNetwork = !process.env.GV_OWN_NETWORK && spawnSync('unshare', [...UNSHARE, 'ip', 'link', 'set', 'lo', 'up'], { env }).status !== 0
  && 'this system allows no network namespace';

if (process.env.GV_OWN_NETWORK) {
  const commands = ['link set lo up', ...[...HOSTS, OTHER_HOST].map((host) => `address add ${host}/32 dev lo`)];
  execFileSync('ip', ['-batch', '-'], { input: commands.join('\n') });
} else if (!noNetwork) {
  const words = [...UNSHARE, process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.exit(spawnSync('unshare', words, { env, stdio: 'inherit' }).status ?? 1);
}

const agent = new Agent({ keepAlive: true });

// Unlike fetch(), it can choose its own address (`from`) and the header Host.
export const call = (url, { method = 'GET', from, headers, body } = {}) => new Promise((resolve, reject) => {
  const options = { method, agent, localAddress: from, headers: { ...headers, ...(body && { 'content-length': Buffer.byteLength(body) }) } };
  request(url, options, async (response) => {
    resolve({ status: response.statusCode, headers: response.headers, text: Buffer.concat(await response.toArray()).toString() });
  }).on('error', reject).end(body);
});

// The URL of a port of a node that listens on all addresses.
export const at = (host, url) => `http://${host}:${new URL(url).port}`;
