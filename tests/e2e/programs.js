// Starts a mock engine, or a router with flags of its own. Both end with the test file.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { after } from 'node:test';

export { accepts, freePort } from './ports.js';

const running = new Set();
after(() => running.forEach((child) => child.kill('SIGKILL')));

// The program's first line of output.
const start = (program, flags, folder = process.env.GV_BIN) => new Promise((resolve, reject) => {
  const child = spawn(`${folder}/${program}`, flags, { stdio: ['ignore', 'pipe', 'ignore'] });
  let said = '';
  running.add(child);
  child.on('exit', (code) => {
    running.delete(child);
    reject(new Error(`${program} ${flags.join(' ')} ended with ${code}`));
  });
  child.stdout.on('data', (bytes) => {
    said += bytes;
    if (said.includes('\n')) resolve({ child, line: said });
  });
});

export const startEngine = async (...flags) => {
  const { child, line } = await start('mockworker', ['--port', '0', '--speed', '1', ...flags]);
  const urls = line.match(/\S+:\d+/g).map((address) => `http://${address}`); // several with --count
  return { child, url: urls[0], urls };
};

export const startRouter = (...flags) => startRouterOf(process.env.GV_BIN, ...flags);

// A router of another build, whose programs are in `folder`.
export const startRouterOf = async (folder, ...flags) => {
  const { child, line } = await start('grapevine', [
    '--host', '127.0.0.1', '--port', '0', '--prometheus-host', '127.0.0.1', '--prometheus-port', '0',
    '--threads', '1', ...flags], folder);
  const url = (name) => `http://${new RegExp(` ${name}=(\\S+)`).exec(line)[1]}`;
  return { child, url: url('http'), metrics: url('metrics'), mesh: url('mesh').slice('http://'.length) };
};

// The end of a program that was told to stop; its exit code.
export const stop = (program, signal = 'SIGTERM') => new Promise((resolve) => {
  program.child.on('exit', resolve);
  program.child.kill(signal);
});

// The first value of `condition` that is truthy.
export const until = async (what, condition, seconds = 60) => {
  const deadline = Date.now() + seconds * 1000;
  for (;;) {
    const value = await condition();
    if (value) return value;
    assert.ok(Date.now() < deadline, `waited ${seconds} s for: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
};

// A program that gets `lastSignal` at the end of the test `t`. What it writes to stderr is in `log`.
export const startLogged = (t, program, flags, env, lastSignal) => {
  const child = spawn(program, flags, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  const ended = once(child, 'close');
  const started = { child, log: '', ended, kill: (signal = 'SIGKILL') => { child.kill(signal); return ended; } };
  child.stderr.on('data', (bytes) => { started.log += bytes; });
  started.logged = (pattern) =>
    until(pattern, () => pattern.test(started.log)).catch(() => assert.match(started.log, pattern));
  t.after(async () => {
    await started.kill(lastSignal);
    assert.doesNotMatch(started.log, /Sanitizer|runtime error|assertion/);
  });
  return started;
};
