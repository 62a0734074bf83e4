// For the tests of service discovery: routers whose environment and log a test controls, and their workers.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { startLogged, until } from './programs.js';

export const folder = mkdtempSync(`${tmpdir()}/grapevine-discovery-`);
process.on('exit', () => rmSync(folder, { recursive: true }));

export const replaceFile = (path, text) => {
  writeFileSync(`${path}.new`, text, { mode: 0o600 });
  renameSync(`${path}.new`, path);
};

// A self-signed certificate for "IP:..." or "DNS:...".
export const certificateFor = (subject) => {
  const path = `${folder}/${subject.replace(':', '-')}.pem`;
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc',
    '-subj', `/CN=${subject}`, '-addext', `subjectAltName=${subject}`, '-keyout', `${path}.key`, '-out', path],
  { stdio: 'ignore' });
  return { path, cert: readFileSync(path), key: readFileSync(`${path}.key`) };
};

// Start a router that ends with the test `t`. It gets no environment but `env`, so that it cannot find the
// Kubernetes cluster in which the tests may be running.
export const launch = (t, flags, env = {}, programs = process.env.GV_BIN) =>
  startLogged(t, `${programs}/grapevine`, ['--host', '127.0.0.1', '--port', '0', '--threads', '1',
    '--prometheus-host', '127.0.0.1', '--prometheus-port', '0', '--drain-settle-secs', '0', ...flags], env, 'SIGTERM');

export const startNode = async (t, flags, env, programs) => {
  const node = launch(t, flags, env, programs);
  await node.logged(/node.listening.*\n/);
  const [, http, mesh] = /node.listening.* http=(\S+) mesh=(\S+)/.exec(node.log);
  return Object.assign(node, { url: `http://${http}`, mesh });
};

export const MESH = ['--enable-mesh', '--mesh-host', '127.0.0.1', '--mesh-port', '0'];

export const workersOf = async (node) => (await (await fetch(`${node.url}/workers`)).json()).workers;

// Wait until the node has the workers of these engines, all ready, and no others.
export const expectWorkers = async (node, engines) => {
  const wanted = engines.map(({ url }) => `${url} ready`).sort();
  const found = async () => (await workersOf(node)).map(({ url, status }) => `${url} ${status}`).sort();
  await until('workers', async () => isDeepStrictEqual(await found(), wanted))
    .catch(async () => assert.fail(`wanted ${wanted}, found ${await found()}\n${node.log.slice(-3000)}`));
};

export const chat = (node, content, more = {}) => fetch(`${node.url}/v1/chat/completions`, {
  method: 'POST',
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify({ model: 'mock-model', max_tokens: 2, messages: [{ role: 'user', content }], ...more }),
});
