// A provider that a test writes itself, and nodes that use it as the model "cloud".
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { bearer } from './cluster.js';
import { OPERATOR_KEY, sendJson } from './nodes.js';
import { accepts, freePort, startLogged, until } from './programs.js';
import { listen } from './servers.js';

export const KEY = 'sk-of-the-provider';

export const makeFolder = (t) => {
  const folder = mkdtempSync(`${tmpdir()}/grapevine-providers-`);
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
};

export const makeFile = (t, text) => {
  const path = `${makeFolder(t)}/file`;
  writeFileSync(path, text, { mode: 0o600 });
  return path;
};

// The paths of a certificate that is its own authority, and of its key.
export const makeCertificate = (t, name) => {
  const folder = makeFolder(t);
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-days', '2',
    '-subj', '/CN=provider', '-addext', `subjectAltName=${name}`, '-keyout', 'key', '-out', 'cert'], { cwd: folder, stdio: 'ignore' });
  return { cert: `${folder}/cert`, key: `${folder}/key` };
};

// All requests are in `got`, and `answer` may be replaced.
export const startProvider = async (t) => {
  const provider = { got: [], answer: (request, response) => sendJson(response, 200, { model: 'theirs' }) };
  provider.url = await listen(t, async (request, response) => {
    request.text = Buffer.concat(await request.toArray()).toString();
    provider.got.push(request);
    provider.answer(request, response);
  });
  return provider;
};

export const flagsFor = (t, url, key = KEY) => ['--provider', `p=${url}`, '--provider-model', 'cloud=p:theirs',
  '--provider-api-key-file', `p=${makeFile(t, key)}`, '--allow-providers-without-tenant'];

export const admin = (node, path, method) =>
  fetch(`${node.metrics}/grapevine/v1/${path}`, { method, headers: bearer(OPERATOR_KEY) });

export const stateOf = async (node, name = 'cloud') =>
  (await (await admin(node, 'providers')).json()).providers.flatMap(({ models }) => models).find((model) => model.name === name);

// A node with a `log`, whose only proxy variables are those of `env`.
export const startNodeWith = async (t, env, ...flags) => {
  const [port, adminPort] = [await freePort(), await freePort()];
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/_proxy$/i.test(name)));
  const node = startLogged(t, `${process.env.GV_BIN}/grapevine`, ['--host', '127.0.0.1', '--port', port, '--threads', '1',
    '--prometheus-host', '127.0.0.1', '--prometheus-port', adminPort, '--drain-settle-secs', '0', ...flags],
  { ...inherited, ...env }, 'SIGINT');
  await until('the node listens or has ended', async () => node.child.exitCode !== null || await accepts(port));
  return Object.assign(node, { url: `http://127.0.0.1:${port}`, metrics: `http://127.0.0.1:${adminPort}` });
};
