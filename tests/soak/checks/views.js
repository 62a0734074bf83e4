// The commands with which an operator looks for a cause work while everything misbehaves, and show nothing secret.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { PRIVATE_WORD, PROVIDER_KEY } from '../features.js';
import { PATIENCE_MS } from '../programs.js';
import { samplesOf } from './rest.js';

export const VIEWS = ['doctor', 'cache', 'tenants', 'sessions'];
const ANSWERED_CODES = [0, 1, 4]; // all is well, a finding, or a node that did not answer

// It asks the first node, which may be paused but never ends.
export const view = async ({ tools, folder, nodes }, command, ...words) => {
  const flags = ['--endpoint', nodes[0].adminUrl, '--api-key-file', `${folder}/admin.key`, '--timeout', `${PATIENCE_MS / 1000}`,
    '-o', 'json', command, ...words];
  const [error, said, complaint] = await new Promise((resolve) => execFile(`${tools}/vinectl`, flags, (...all) => resolve(all)));
  assert.ok(ANSWERED_CODES.includes(error ? error.code : 0), `vinectl ${command} ended with ${error?.code}: ${complaint}`);
  for (const secret of [`${PRIVATE_WORD} `, PROVIDER_KEY, 'key-of-']) assert.ok(!said.includes(secret), `vinectl ${command} shows ${secret}`);
  return JSON.parse(said);
};

// However a request has ended, its turn is no longer in flight, and all views agree.
const checkSessions = async (cluster) => {
  const { sessions, states } = await view(cluster, 'sessions');
  assert.ok(sessions.length > 0, 'vinectl sessions lists none');
  assert.deepEqual(sessions.filter(({ state }) => ['running', 'queued'].includes(state)), [], 'sessions in flight');
  const { sessions: counts } = await cluster.nodes[0].admin('GET', '/grapevine/v1/overview');
  assert.deepEqual(counts, { ...states, node_count: cluster.nodes.length }, 'the sessions of the overview');
  const samples = (await Promise.all(cluster.nodes.map(samplesOf))).flat();
  assert.deepEqual(samples.filter(({ line }) => /^gv_sessions.*(running|queued)"\} [^0]/.test(line)), [], 'gauges of sessions');
  const { turns } = await view(cluster, 'sessions', sessions[0].id);
  assert.ok(turns.length > 0 && turns.every(({ status }) => status > 0), JSON.stringify(turns));
};

export const checkViews = async (cluster) => {
  await checkSessions(cluster);
  assert.deepEqual((await view(cluster, 'doctor')).untried, [], 'what vinectl doctor could not try');
  for (const { name, causes, computed_tokens: computed, cached_tokens: cached, loaded_tokens: loaded } of (await view(cluster, 'cache')).senders) {
    assert.ok(loaded <= cached, `${name} has loaded ${loaded} of ${cached} cached tokens`);
    assert.equal(Object.values(causes).reduce((sum, tokens) => sum + tokens, 0), computed, `the causes of the prefill of ${name}`);
  }
};
