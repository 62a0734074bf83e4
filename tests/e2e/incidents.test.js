// In each incident of incidents.js, the overview, `status`, `top` and the events name the same cause, culprit and next step.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startMember } from './cluster.js';
import { INCIDENTS, NODE_FLAGS, Scene } from './incidents.js';
import { chat } from './requests.js';
import { until } from './until.js';
import { overviewWhen, sumOf } from './views.js';
import { vinectlAt } from './vinectl.js';

const STAGED_MS = 300000;

// Stages the incident, and waits until the overview shows it. A new incident, of which nothing is expected yet, has
// `settleMs` instead.
const stage = async (t, { stage: start, title, verdict, exit = 0, settleMs }) => {
  const staged = await start(new Scene(t));
  if (settleMs) return sleep(settleMs, staged);
  const seen = await overviewWhen(staged.node, (overview) => overview.verdict === verdict && overview.failing === (exit === 1)
    && overview.alarms.some((alarm) => title.test(alarm.title)));
  return { ...staged, seen };
};

// What the figures must show besides the finding.
const FIGURES = {
  async engine_key({ seen, culprit, node }) {
    assert.ok(seen.traffic.failed_share >= 0.05);
    const { traffic, state } = seen.groups[0].workers.find(({ url }) => url === culprit);
    assert.ok(traffic.failed_share > 0.5);
    assert.equal(state, 'failing');
    assert.ok(!(seen.traffic.first_token_p50_ms < 5), 'an error is no first token');
    assert.ok(await sumOf(node, 'gv_http_faults_total{fault="service",cause="engine_key"}') > 0);
    const { healthy, traffic_checked, findings } = JSON.parse((await vinectlAt(node, 'status', '-o', 'json')).out);
    assert.deepEqual([healthy, traffic_checked, findings[0].kind], [false, true, 'failures']);
  },
  no_prefix_cache({ seen }) {
    assert.match(seen.alarms[0].title, /caches no prompts/);
    assert.ok(!seen.alarms.some(({ kind }) => kind === 'slow_worker'));
  },
  timestamp({ seen }) {
    assert.doesNotMatch(JSON.stringify(seen.alarms.filter(({ kind }) => kind === 'waste')), /amber|birch|dune/);
  },
  async closed_seed({ node, culprit }, t) {
    assert.ok((await fetch(`${node.url}/readiness`)).ok);
    assert.equal(await sumOf(node, 'gv_mesh_alarm{alarm="alone"}'), 1);
    await startMember(t, 'vine-2', null, ...NODE_FLAGS, '--mesh-port', culprit.split(':')[1]);
    await overviewWhen(node, ({ verdict, nodes }) => verdict === 'healthy' && nodes.length === 2);
  },
  async too_many_sessions({ node }) {
    const { traffic, groups, events } = await overviewWhen(node, (seen) => seen.traffic.longest_wait_ms > 10000);
    for (const times of [traffic, groups[0].traffic]) assert.ok(times.first_token_p95_ms > 5000, JSON.stringify(times));
    assert.equal(groups[0].saturation.more_engines, groups[0].engines_needed - 2);
    assert.equal(events.length, 1, JSON.stringify(events));
    await until('status counts the sessions', async () => {
      const [, active, carried] = /^sessions: \S+ has about (\d+), and its engines carry (\d+)/m.exec((await vinectlAt(node, 'status')).out) ?? [];
      return Number(active) > Number(carried);
    });
  },
  async unmeasured_speed({ node, seen }) {
    assert.ok(seen.groups[0].engines_needed_assumed);
    assert.match((await vinectlAt(node, 'workers', '-o', 'wide')).out, /31\.2 KiB \(assumed\)/);
    await chat(node, { stream: true, content: 'vine'.repeat(512) });
    await overviewWhen(node, ({ alarms }) => alarms.length === 0);
    assert.doesNotMatch((await vinectlAt(node, 'workers', '-o', 'wide')).out, /31\.2 KiB|assumed/);
  },
};

const check = async (t, name) => {
  const { title, evidence = /./, remedy, verdict, exit = 0, hasEvent = true } = INCIDENTS[name];
  const staged = await stage(t, INCIDENTS[name]);
  for (const command of ['status', 'top']) {
    const ended = await vinectlAt(staged.node, command);
    const [, , why, who, next] = [...ended.out.matchAll(/^\w+: (.*)\n {2}why: (.*)\n {2}who: (.*)\n {2}next: (.*)$/gm)]
      .find(([, line]) => title.test(line)) ?? assert.fail(ended.out);
    assert.match(why, evidence);
    assert.ok(who.includes(staged.culprit), who);
    assert.match(next, remedy);
    assert.match(ended.out, new RegExp(`\\n${verdict}: .*\\n$`, 'i'));
    assert.equal(ended.code, exit, ended.out);
  }
  if (hasEvent) {
    await overviewWhen(staged.node, ({ events }) => events.some(({ text }) => (verdict === 'saturated' ? /saturated/ : title).test(text)));
  }
  await FIGURES[name]?.(staged, t);
};

if (process.env.GV_INCIDENT) {
  test('one incident, to look at', async (t) => {
    const endMs = Date.now() + STAGED_MS;
    const { node } = await stage(t, INCIDENTS[process.env.GV_INCIDENT]);
    console.log(`vinectl --endpoint ${node.url} status\ndashboard: ${node.metrics}/`);
    await sleep(endMs - Date.now());
  });
} else {
  describe('incidents', { concurrency: 5 }, () => {
    for (const name of Object.keys(INCIDENTS)) test(name, (t) => check(t, name));

    test('well-behaved agents at good engines cause no finding', async (t) => {
      const scene = new Scene(t);
      const nodes = await scene.nodes(await scene.engines());
      scene.agents(nodes, { count: 8, pauseMs: 200 });
      const { verdict, alarms, events } = await overviewWhen(nodes[1], ({ tenants }) => tenants[3]?.requests > 50);
      assert.deepEqual([verdict, alarms, events], ['healthy', [], []]);
    });
  });
}
