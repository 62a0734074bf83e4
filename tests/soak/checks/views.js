// The commands with which an operator looks for a cause work while everything misbehaves, and show nothing secret.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { PRIVATE_WORD, PROVIDER_KEY } from '../features.js';
import { PATIENCE_MS } from '../programs.js';

export const VIEWS = ['doctor', 'cache', 'tenants'];
const ANSWERED_CODES = [0, 1, 4]; // all is well, a finding, or a node that did not answer

// It asks the first node, which may be paused but never ends.
export const view = async ({ tools, folder, nodes }, command) => {
  const flags = ['--endpoint', nodes[0].adminUrl, '--api-key-file', `${folder}/admin.key`, '--timeout', `${PATIENCE_MS / 1000}`,
    '-o', 'json', command];
  const [error, said, complaint] = await new Promise((resolve) => execFile(`${tools}/vinectl`, flags, (...all) => resolve(all)));
  assert.ok(ANSWERED_CODES.includes(error ? error.code : 0), `vinectl ${command} ended with ${error?.code}: ${complaint}`);
  for (const secret of [`${PRIVATE_WORD} `, PROVIDER_KEY, 'key-of-']) assert.ok(!said.includes(secret), `vinectl ${command} shows ${secret}`);
  return JSON.parse(said);
};

export const checkViews = async (cluster) => {
  assert.deepEqual((await view(cluster, 'doctor')).untried, [], 'what vinectl doctor could not try');
  for (const { name, causes, computed_tokens: computed } of (await view(cluster, 'cache')).senders) {
    assert.equal(Object.values(causes).reduce((sum, tokens) => sum + tokens, 0), computed, `the causes of the prefill of ${name}`);
  }
};
