// The first minute with only programs for arm64, whose wrappers are in GV_ARM64_BIN; see `run`.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { test } from 'node:test';
import { stop, until } from '../e2e/programs.js';
import { run } from '../e2e/releases.js';

const folder = process.env.GV_ARM64_BIN;

test('the demo starts three nodes, which answer, agree and end', async (t) => {
  const child = spawn(`${folder}/vinectl`, ['demo', '--', '--port', '0', '--prometheus-port', '0'],
    { env: { ...process.env, VINECTL_DEMO_BIN: folder }, stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.on('data', (bytes) => { output += bytes; });
  t.after(() => child.kill());
  await until('the demo is ready', () => output.includes('Ctrl-C') || assert.equal(child.exitCode, null, output), 300);

  const urls = [...output.matchAll(/node vine-\w +(http:\S+)/g)].map((match) => match[1]);
  assert.equal(urls.length, 3, output);
  for (const words of [...urls.map((url) => [url, 'demo', 'ask']), [urls[0], 'wait', '--for', 'converged', '--nodes', '3']]) {
    const { code, stdout } = await run(`${folder}/vinectl`, ['--timeout', '120', '--endpoint', ...words]);
    assert.equal(code, 0, `${words.join(' ')}\n${stdout}`);
  }
  assert.equal(await stop({ child }, 'SIGINT'), 0);
});
