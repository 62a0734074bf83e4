// The overview, `top`, `status` and `doctor` say the same of real nodes, or say that they cannot tell.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { PATIENT_OVERVIEW, inMesh, needsRelease, releaseOf, startEngine, startMember, startNode, startReadyCluster } from './cluster.js';
import { chat } from './requests.js';
import { listen, sendJson } from './servers.js';
import { readUntil } from './until.js';
import { overviewWhen, read, sharedKey } from './views.js';
import { vinectl } from './vinectl.js';

const KEY = 'sesame'; // the one that vinectl() sends
const engine = await startEngine({ after }, '--speed', '0');
const FLAGS = ['--worker-urls', engine.url];

const ask = (node, command) => vinectl(['--endpoint', node.url, command, '-o', 'json']);
const ofKind = (findings, wanted) => findings.find(({ kind }) => kind === wanted);

for (const [option, value] of [['retry-max-retries', '7'], ['tenant-api-keys', 'acme:private']]) {
  test(`all views name the node that differs in --${option}`, async (t) => {
    const nodes = await startReadyCluster(t, 3, (name) => [...FLAGS, ...sharedKey(KEY), ...(name === 'b' ? [`--${option}`, value] : [])]);
    for (const node of nodes.slice(0, 2)) {
      const overview = await overviewWhen(node, (seen) => seen.nodes.every(({ traffic }) => traffic), KEY);
      const finding = ofKind(overview.alarms, 'options');
      assert.equal(overview.state, 'degraded');
      assert.match(finding.culprit, new RegExp(`${option} .* on a, c, ${option} .* on b\\.`));
      assert.doesNotMatch(JSON.stringify(await read(node, 'report', KEY)), /private|sesame/);
      const [top, status, doctor] = await Promise.all(['top', 'status', 'doctor'].map((command) => ask(node, command)));
      assert.deepEqual([top.code, status.code, doctor.code], [1, 1, 1]);
      assert.deepEqual([ofKind(top.json.alarms, 'options'), ofKind(status.json.findings, 'options')], [finding, finding]);
      const { problem, lost, remedy } = doctor.json.findings.find(({ check }) => check === 'options');
      assert.deepEqual([problem, lost, remedy], [`${finding.title}.`, finding.evidence, finding.remedy]);
    }
  });
}

test('the overview compares a state once it has rested', async (t) => {
  const [a] = await startReadyCluster(t, 1, FLAGS);
  const report = { node: 'b', ready: true, status: { mesh: { settled_digest: 'other' } } };
  await startMember(t, 'b', a, ...FLAGS, '--advertise-url', await listen(t, (_, response) => sendJson(response, 200, report)));
  await overviewWhen(a, ({ state, alarms }) => state === 'degraded' && /b \(digest other\)/.test(ofKind(alarms, 'state')?.culprit));
  report.status.mesh = { digest: 'other' };
  await overviewWhen(a, ({ state }) => state === 'healthy');
});

test('status compares the options of a node of 0.7.0 from either side', needsRelease('0.7.0'), async (t) => {
  const [a] = await startReadyCluster(t, 1, FLAGS);
  const old = await startNode(t, { programs: releaseOf('0.7.0') }, ...inMesh('old', a), ...PATIENT_OVERVIEW, ...FLAGS, '--retry-max-retries', '7');
  for (const node of [a, old]) {
    const { code, json } = await readUntil(() => ask(node, 'status'), (run) => run.json.nodes.length === 2);
    assert.deepEqual([code, json.healthy, json.agree], [1, false, false]);
    assert.match(ofKind(json.findings, 'options').culprit, /7 on old/);
  }
});

test('clients whose names differ beyond ASCII are different senders', async (t) => {
  const [a] = await startReadyCluster(t, 1, FLAGS);
  const utf8 = (text) => Buffer.from(text).toString('latin1');
  const shown = {
    [utf8('Büro-App/1.0')]: 'Büro-App', [utf8('Bücher')]: 'Bücher', 'B\xfccher': 'B\\xfccher', [utf8('a\u202eb')]: 'a\\u202eb',
    [utf8('書'.repeat(11))]: '書'.repeat(10), [utf8('ü'.repeat(17))]: 'ü'.repeat(16), ['\xff'.repeat(40)]: '\\xff'.repeat(32),
  };
  const expected = Object.values(shown).sort();
  for (const agent of Object.keys(shown)) await chat(a, { content: agent.repeat(100), headers: { 'user-agent': agent } });
  for (const [command, list] of [['cache', 'senders'], ['sessions', 'sessions']]) {
    const { json } = await readUntil(() => ask(a, command), (run) => run.json[list].length === expected.length);
    assert.deepEqual(json[list].map(({ client }) => client).sort(), expected);
  }
});
