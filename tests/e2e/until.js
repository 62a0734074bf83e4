// Waiting for a condition.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

const PAUSE_MIN_MS = 10;
const PAUSE_MAX_MS = 500;
const PATIENCE_S = 60;
const REPORTING_MS = 3000;

// After a wait has run out, the file's other tests would mostly wait in vain as well. The failed one reports first.
const endSoon = () => setTimeout(() => {
  console.log('not ok - the file ends here, because a wait has run out');
  process.exit(1);
}, REPORTING_MS).unref();

// Returns the first truthy value of `condition`. Each pause is a fifth of the time waited so far, so a long wait takes
// little CPU time from the programs that it waits for.
export const until = async (what, condition, seconds = PATIENCE_S) => {
  const began = performance.now();
  for (;;) {
    const waitedMs = performance.now() - began;
    const value = await condition();
    if (value) return value;
    if (waitedMs >= seconds * 1000) {
      if (seconds >= PATIENCE_S) endSoon();
      assert.fail(`waited ${seconds} s for: ${what}`);
    }
    await sleep(Math.min(Math.max(waitedMs / 5, PAUSE_MIN_MS), PAUSE_MAX_MS));
  }
};

// Waits until `condition` holds for all of `items` in the same poll.
export const untilAll = (what, items, condition) =>
  until(what, async () => (await Promise.all(items.map((item) => condition(item)))).every(Boolean));

// Returns the first result of `read` for which `condition` holds. A failure shows the last result.
export const readUntil = async (read, condition, seconds) => {
  let last;
  await until(condition, async () => condition(last = await read()), seconds)
    .catch((error) => { throw new Error(`${error.message}\n${JSON.stringify(last)}`, { cause: error }); });
  return last;
};
