// Starts `vinectl demo`, and reads its addresses from what it prints.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { until } from './programs.js';

// With these words a demo leaves the usual ports to whatever else runs on this machine.
export const ANY_PORTS = ['--', '--port', '0', '--prometheus-port', '0'];

// Returns when the demo is ready. It ends with the test `t`. `options` are those of spawn().
export const startDemo = async (t, program, words, options = {}) => {
  const child = spawn(program, words, { env: { SSL_CERT_FILE: '/dev/null' }, stdio: ['ignore', 'pipe', 'pipe'], ...options });
  const demo = { child, out: '', log: '', ended: once(child, 'close') };
  child.stdout.on('data', (bytes) => { demo.out += bytes; });
  child.stderr.on('data', (bytes) => { demo.log += bytes; });
  t.after(async () => {
    child.kill();
    await demo.ended;
    assert.doesNotMatch(demo.log, /Sanitizer|runtime error|assertion/);
  });
  await until('the demo', () => demo.out.includes('Ctrl-C') || child.exitCode !== null, 120);
  assert.match(demo.out, /Ctrl-C/, demo.log);
  demo.nodes = [...demo.out.matchAll(/^ +node \S+ +(\S+) +dashboard (\S+)\/$/gm)].map(([, url, metrics]) => ({ url, metrics }));
  demo.engines = [...demo.out.matchAll(/^ +(?:worker|prefill|decode) +(\S+)$/gm)].map(([, url]) => ({ url }));
  return demo;
};
