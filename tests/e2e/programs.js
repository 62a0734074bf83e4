// Child processes. Each ends with its owner `t`: a test, `{ after }` of node:test for a whole file, or PROCESS.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { makeFolder } from './files.js';
import { accepts } from './ports.js';
import { until } from './until.js';

export const PROCESS = { after: () => {} };

// No program may find the user's proxy, Grapevine settings, state or Kubernetes cluster. No test trusts the system's
// certificate authorities either, and reading them takes most of the time that a node needs to start.
export const ENVIRONMENT = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/_proxy$|^GRAPEVINE_|^KUBERNETES_|^SLURM_/i.test(name))),
  PATH: `${process.env.PATH}:/usr/sbin`,
  SSL_CERT_FILE: '/dev/null',
  XDG_STATE_HOME: makeFolder(),
};

const running = new Set();
export const killAll = () => running.forEach((child) => child.kill('SIGKILL'));
process.prependListener('exit', killAll);

// Returns the exit code, or null if the signal has killed the program.
export const stop = async ({ child, ended }, signal = 'SIGTERM') => {
  child.kill(signal);
  return (await ended)[0];
};

// An owner has one hook for all its programs, because node:test skips the remaining hooks when one fails.
const programsByOwner = new WeakMap();
const programsOf = (t) => {
  if (!programsByOwner.has(t)) {
    const programs = [];
    programsByOwner.set(t, programs);
    t.after(async () => {
      await Promise.all(programs.map((program) => stop(program, program.lastSignal)));
      for (const { log } of programs) assert.doesNotMatch(log, /Sanitizer|runtime error|assertion/);
    });
  }
  return programsByOwner.get(t);
};

// Starts a program without waiting for it. Its stdout is collected in `out`, and its stderr in `log`. It gets
// `lastSignal` when its owner ends; the other options are those of spawn().
export const launch = (t, command, flags, { lastSignal = 'SIGKILL', ...options } = {}) => {
  t.signal?.throwIfAborted(); // Nothing would stop a program that starts after its test has failed.
  const child = spawn(command, flags, { env: ENVIRONMENT, stdio: ['ignore', 'pipe', 'pipe'], ...options });
  const program = { child, lastSignal, out: '', log: '', ended: once(child, 'close') };
  running.add(child.on('exit', () => running.delete(child)));
  if (t !== PROCESS) programsOf(t).push(program);
  child.stdout?.setEncoding('utf8').on('data', (text) => { program.out += text; });
  child.stderr?.setEncoding('utf8').on('data', (text) => { program.log += text; });
  program.logged = (pattern) =>
    until(pattern, () => pattern.test(program.log)).catch(() => assert.match(program.log, pattern));
  return program;
};

// Waits until the stdout of a program that was just launched matches `pattern`, and returns the match.
export const printed = (program, pattern) => new Promise((resolve, reject) => {
  const { child, ended } = program;
  child.stdout.on('data', () => {
    if (pattern.test(program.out)) resolve(pattern.exec(program.out));
  });
  ended.then(([code, signal]) => reject(new Error(`${child.spawnargs.join(' ')} ended with ${signal ?? code}\n${program.log}`)), reject);
});

// Launches a third-party server, and waits until it accepts connections at `port`.
export const startServer = async (t, port, command, flags, options) => {
  const server = launch(t, command, flags, options);
  await until(`${command} listens`, () => (server.child.exitCode === null ? accepts(port) : assert.fail(server.log)), 300);
  return server;
};

// Runs a command to its end, with `input` as its stdin.
export const run = async (command, words, { input, ...options } = {}) => {
  const program = launch(PROCESS, command, words, { stdio: 'pipe', ...options });
  program.child.stdin.on('error', () => {}).end(input); // Most commands end without reading it.
  const [code] = await program.ended;
  return { code, out: program.out, err: program.log };
};
