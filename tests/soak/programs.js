// The processes of a soak, and the files that they write.
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { PROCESS } from '../e2e/programs.js';

// How long anything may take before it counts as stuck. It is far above what a busy machine needs.
export const PATIENCE_MS = 120_000;

// Calls `attempt` until it no longer throws, and gives its result. In the end its last error stands.
export const eventually = async (attempt, patienceMs = PATIENCE_MS) => {
  const deadline = Date.now() + patienceMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await sleep(100);
  }
};

// One run of a program, from its start to its end. Its stderr is appended to the file `log`.
export class Run {
  endedBy = null; // the signal with which the soak has ended it

  // `start` is startEngine or startNode of the cluster launcher, and gets `settings` and `flags`.
  static async start(start, settings, flags, log) {
    const file = openSync(log, 'a');
    const { child, ended } = await start(PROCESS, { ...settings, stdio: ['ignore', 'pipe', file] }, ...flags)
      .catch((error) => { throw new Error(`${error.message}see ${log}`); }).finally(() => closeSync(file));
    return Object.assign(new Run(), { child, ended: ended.then(([code, signal]) => signal ?? code) });
  }

  // Gives the exit code, or the signal of which it died.
  async end(signal) {
    this.endedBy = signal;
    this.child.kill(signal);
    const timer = setTimeout(() => this.child.kill('SIGKILL'), PATIENCE_MS);
    return this.ended.finally(() => clearTimeout(timer));
  }

  async pause(ms) {
    this.child.kill('SIGSTOP');
    await sleep(ms);
    this.child.kill('SIGCONT');
  }
}

// A function that gives the lines of JSON that the file has gained since its last call.
export const follow = (path) => {
  let offset = 0;
  return () => {
    if (!existsSync(path)) return [];
    const file = openSync(path, 'r');
    const bytes = Buffer.alloc(fstatSync(file).size - offset);
    readSync(file, bytes, 0, bytes.length, offset);
    closeSync(file);
    const whole = bytes.subarray(0, bytes.lastIndexOf('\n') + 1);
    offset += whole.length;
    return whole.toString().split('\n').slice(0, -1).map((line) => JSON.parse(line));
  };
};
