// Whatever 0.7.0 offered, today's programs offer too. Only exceptions are listed here: the release
// is asked what it has (releases.js), so every name that is removed or changed fails.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { BIN, needsRelease, releaseOf, startEngine } from './cluster.js';
import { makeFile } from './files.js';
import { freePort } from './ports.js';
import { run } from './programs.js';
import * as offered from './releases.js';

// `least` guards against a way of asking that finds nothing. Some fields appear a while after the start, so `askToday`
// is repeated until it has them.
const assertKept = async (old, least, askToday, seconds = 0) => {
  assert.ok(old.size >= least, `only ${old.size} were found in the release`);
  const deadline = Date.now() + seconds * 1000;
  let gone = [...old];
  for (;;) {
    const now = await askToday();
    gone = gone.filter((one) => !now.has(one));
    if (gone.length === 0 || Date.now() >= deadline) break;
    await setTimeout(200);
  }
  assert.deepEqual(gone, []);
};

const compare = async (t, version, [engine, spare], keyFile) => {
  const release = releaseOf(version);
  const flags = ['--worker-urls', engine.url, '--forward-paths', 'known'];
  const [old, node, oldAdmission, admission] = await Promise.all([
    offered.startServingPair(t, release, ...flags),
    offered.startServingPair(t, BIN, ...flags),
    offered.admissionErrors(t, release, spare),
    offered.admissionErrors(t, BIN, spare)]);
  const routes = await offered.servedRoutes(old, offered.possibleRoutes(release));
  const commands = await offered.vinectlWords(release);

  await t.test(`the flags, file keys and variables of ${version} are kept`, async () => {
    const options = await offered.options(release);
    // The changelog has the step for this option.
    ['--error-codes', 'error_codes', 'GRAPEVINE_ERROR_CODES'].forEach((name) => options.delete(name));
    await assertKept(options, 300, () => offered.options(BIN));
  });

  await t.test(`the commands, flags and variables of vinectl ${version} are kept`, () =>
    assertKept(commands, 35, () => offered.vinectlWords(BIN)));

  await t.test(`the exit codes of vinectl ${version} are kept`, async () => {
    const closed = `http://127.0.0.1:${await freePort()}`;
    const codesOf = (folder, url) => Promise.all([['nothing'], ['--endpoint', closed, 'status'], ['--endpoint', url, 'status']]
      .map(async (args) => (await run(`${folder}/vinectl`, ['--timeout', '60', ...args])).code));
    assert.deepEqual(await codesOf(BIN, node.url), await codesOf(release, old.url));
  });

  await t.test(`the routes of ${version} are kept`, () =>
    assertKept(routes, 50, () => offered.servedRoutes(node, routes)));

  await t.test(`the error codes of ${version} are kept`, async () => {
    await assertKept(await offered.errors(old), 36, () => offered.errors(node));
    await assertKept(oldAdmission, 2, () => admission);
  });

  await t.test(`the JSON fields of ${version} are kept`, async (fields) => {
    await Promise.all([old, node].map((one) => offered.causeEvent(t, one)));
    await assertKept(await offered.changeFields(old, spare), 20, () => offered.changeFields(node, spare));
    await Promise.all([old, node].map(offered.causeWaste));
    for (const waiting of await Promise.all([old, node].map(offered.causeWait))) fields.after(() => waiting.destroy());
    // These causes of failures now have the codes that clients get, as the changelog says.
    const renamed = (field) => field.replace('.json_parse_error', '.invalid_json').replace('.invalid_field', '.invalid_type');
    const oldFields = new Set([...await offered.readFields(old, routes)].map(renamed));
    oldFields.delete('GET metrics /grapevine/v1/openapi.json.paths./health_generate.get.security[].key'); // This probe reads no key now.
    for (const field of oldFields) {
      // The schema of this member has moved into "anyOf", since it now takes a list as well as a string.
      if (/queues\/abort\.post\.requestBody.*\.rid\.(type|minLength)/.test(field)) oldFields.delete(field);
      // These objects were described only as a whole, and now list their members.
      if (/schemas\.(Overview\.properties\.providers\.items\.(additionalProperties|description)|Report\.properties\.((attainment|overflow)\.additionalProperties: |tenants(\.additionalProperties){2}))/.test(field)) oldFields.delete(field);
      // The same holds for these members of a node's report, of which the histograms now refer to a schema of their own.
      if (/schemas\.Report\.properties\.((history\.items\.properties\.)?token_times\.(type|additionalProperties)|(status|config|keys|causes|prefill)\.additionalProperties|(waits|model_token_times)\.additionalProperties: )/.test(field)) oldFields.delete(field);
    }
    await assertKept(oldFields, 400, async () => {
      // A report omits figures that are zero lately.
      await offered.awaitAnswer(node);
      return offered.readFields(node, routes);
    }, 60);
    await assertKept(await offered.vinectlFields(release, old, keyFile, commands), 200,
      () => offered.vinectlFields(BIN, node, keyFile, commands), 60);
    await assertKept(await offered.queueFields(t, release, spare), 6, () => offered.queueFields(t, BIN, spare));
  });

  await t.test(`the metrics of ${version} are kept`, async () =>
    assertKept(await offered.metrics(old), 80, () => offered.metrics(node), 60));

  await t.test(`the log events and the rarer counters of ${version} are kept`, async () => {
    const program = offered.programText(BIN);
    const inProgram = () => ({ has: (name) => program.includes(`${name}\0`) });
    const events = offered.logEvents(release);
    ['admission.suspended', 'admission.resumed'].forEach((name) => events.delete(name)); // Only a node of 0.2.0 caused these.
    events.delete('metrics.open'); // Metrics that name tenants with keys are never open now.
    await assertKept(events, 60, inProgram);
    await assertKept(offered.counterNames(release), 30, inProgram);
  });
};

test('what 0.7.0 offered is kept', needsRelease('0.7.0'), async (t) => {
  const engines = await Promise.all([1, 2].map(() => startEngine(t, '--decode-ms', '10', '--output-tokens-max', '100000')));
  await offered.startEndless(engines[0].url); // some fields are there only while an engine has load
  await compare(t, '0.7.0', engines, makeFile(offered.KEY));
});
