// etcd, kube-apiserver with RBAC, and kube-controller-manager, inside of the namespaces of tests/helm/isolated.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { certificateFor } from '../e2e/files.js';
import { PROCESS, launch } from '../e2e/programs.js';

assert.ok(process.env.GV_HELM_ISOLATED, 'start this by packaging/helm/try or tests/gateways/run');

export const PORT = 16443;
export const certificate = certificateFor('IP:127.0.0.1');
export const run = async (program, ...words) => (await promisify(execFile)(program, words)).stdout;
export const helm = (...words) => run('helm', '--kubeconfig=/run/kubeconfig', ...words);
export const token = randomUUID();
const children = {};

// Repeat `check` until it no longer throws.
export const eventually = async (check) => {
  for (const deadline = Date.now() + 180000; ; await sleep(300)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
};

// A request as the administrator. A `body` that is a string is YAML.
export const api = async (method, path, body) => {
  const isYaml = typeof body === 'string';
  const type = method === 'PATCH' ? 'application/merge-patch+json' : `application/${isYaml ? 'yaml' : 'json'}`;
  const headers = { authorization: `Bearer ${token}`, 'content-type': type };
  const [response] = await once(request(`https://127.0.0.1:${PORT}${path}`, { method, headers, ca: certificate.cert })
    .end(isYaml ? body : JSON.stringify(body)), 'response');
  const answer = await text(response);
  assert.ok(response.statusCode < 300, `${method} ${path}: ${answer}`);
  return answer.startsWith('{') ? JSON.parse(answer) : answer;
};

const start = (program, ...flags) => {
  const started = launch(PROCESS, program, flags);
  children[program] = started.child;
  started.ended.then(() => {
    if (started.child.killed) return;
    console.error(`${program} has ended:\n${started.log.slice(-2000)}`);
    process.exit(1);
  });
};

export const startApiServer = (...flags) => {
  const key = `${certificate.path}.key`;
  start('kube-apiserver', '--etcd-servers=http://127.0.0.1:2379', '--bind-address=127.0.0.1', `--secure-port=${PORT}`,
    '--advertise-address=127.0.0.1', '--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.96.0.0/24',
    `--tls-cert-file=${certificate.path}`, `--tls-private-key-file=${key}`, '--token-auth-file=/run/tokens',
    '--authorization-mode=RBAC', '--service-account-issuer=https://issuer.test',
    `--service-account-key-file=${certificate.path}`, `--service-account-signing-key-file=${key}`, ...flags);
  return eventually(() => api('GET', '/readyz'));
};

export const killApiServer = () => children['kube-apiserver'].kill('SIGKILL');

export const startControlPlane = async (...apiServerFlags) => {
  writeFileSync('/run/tokens', `${token},admin,admin,system:masters\n`);
  writeFileSync('/run/kubeconfig', JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'try', cluster: { server: `https://127.0.0.1:${PORT}`, 'certificate-authority': certificate.path } }],
    users: [{ name: 'try', user: { token } }],
    contexts: [{ name: 'try', context: { cluster: 'try', user: 'try' } }],
    'current-context': 'try',
  }), { mode: 0o600 });
  start('etcd', '--data-dir=/run/etcd');
  await startApiServer(...apiServerFlags);
  start('kube-controller-manager', '--kubeconfig=/run/kubeconfig', '--leader-elect=false', '--secure-port=0',
    '--controllers=garbagecollector,statefulset,disruption,serviceaccount,endpointslice');
};

export const stopControlPlane = () => Object.values(children).forEach((child) => child.kill('SIGKILL'));
