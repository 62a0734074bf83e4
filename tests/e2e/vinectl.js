// Runs vinectl with the API key "sesame", which nodes without keys ignore.
import assert from 'node:assert/strict';
import { BIN } from './cluster.js';
import { makeFile } from './files.js';
import { ENVIRONMENT, run } from './programs.js';

const KEY_FILE = makeFile('sesame\n');

// Resolves to the exit code, the output, and the JSON if that was asked for.
export const vinectl = async (words, { env, input } = {}) => {
  const { code, out, err } = await run(`${BIN}/vinectl`, ['--api-key-file', KEY_FILE, ...words], { env: { ...ENVIRONMENT, ...env }, input });
  return { code, out, err, all: `${words.join(' ')}\n${out}${err}`, json: out.startsWith('{') ? JSON.parse(out) : undefined };
};

export const vinectlAt = (node, ...words) => vinectl(['--endpoint', node.url, '--timeout', '60', ...words]);

export const expectRun = ({ code, all }, wanted, ...patterns) => {
  assert.equal(code, wanted, all);
  patterns.forEach((pattern) => assert.match(all.slice(all.indexOf('\n')), pattern));
};
