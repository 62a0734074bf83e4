// What goes wrong, and what operators do meanwhile. Each fault undoes itself before it returns.
import assert from 'node:assert/strict';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { VIEWS, view } from './checks/views.js';
import { CHANGES, NAMES } from './features.js';
import { eventually } from './programs.js';

const restart = async (engine, signal, random) => {
  const { run } = engine;
  // An SGLang that is told to stop goes on while it has requests. Its supervisor does not wait for ever.
  const timer = setTimeout(() => run.child.kill('SIGKILL'), 2000);
  await run.end(signal);
  clearTimeout(timer);
  await sleep(random.oneOf([0, 0, 200, 1000]));
  await engine.start();
};

// A pause or a dropped connection leaves no trace in the engine's ledger, so its time is kept for the check of bills.
const noteInterruption = (engine) => engine.interruptions.push(new Date());

const pause = (engine, random) => {
  noteInterruption(engine);
  return engine.run.pause(random.between(200, 3500));
};

export const whileDrained = async (cluster, engine, random, action) => {
  // A node that has just started may not know the worker yet.
  const path = await eventually(async () => {
    const { workers } = await cluster.admin(random, 'GET', '/workers');
    return `/grapevine/v1/drained/${workers.find(({ url }) => url === engine.url).id}`;
  });
  await cluster.admin(random, 'PUT', path);
  await action();
  await eventually(async () => {
    const node = random.oneOf(cluster.nodes);
    await node.admin('DELETE', path);
    engine.lastUndrain = { path, run: node.run };
  });
};

// A node that is killed may take an order with it that it has not yet passed on.
export const repeatLostUndrains = async ({ engines, nodes }) => {
  for (const { lastUndrain } of engines) {
    if (lastUndrain?.run.endedBy === 'SIGKILL') await nodes[0].admin('DELETE', lastUndrain.path);
  }
};

const ofEngine = {
  'engine killed': (engine, random) => restart(engine, 'SIGKILL', random),
  'engine terminated': (engine, random) => restart(engine, 'SIGTERM', random),
  'engine stopped': pause,
  async 'engine frozen'(engine, random) {
    noteInterruption(engine);
    engine.wasFrozen = true;
    await engine.control('speed', { percent: 0 });
    await sleep(random.between(2500, 4500));
    await engine.control('speed', { percent: 100 });
  },
  'engine drained and restarted': (engine, random, cluster) => whileDrained(cluster, engine, random, async () => {
    await sleep(random.between(0, 1500));
    await restart(engine, 'SIGTERM', random);
  }),
  'engine drained for a moment': (engine, random, cluster) =>
    whileDrained(cluster, engine, random, () => sleep(random.oneOf([0, 50]))),
  async 'engine breaks streams'(engine, random) {
    for (let count = 0; count < 4; count++) {
      await engine.control('break', { at: 'event', events: random.between(0, 25), how: random.oneOf(['close', 'error']) });
    }
  },
  'engine fails requests': (engine, random) => engine.control('fault', {
    kind: random.oneOf(['error', 'close_before_head', 'close_mid_stream']),
    status: random.oneOf([500, 503]),
    after_bytes: random.between(1, 3000),
    count: random.between(1, 3),
  }),
};

const setRanks = (engine, count) => { engine.flags[engine.flags.indexOf('--dp-size') + 1] = `${count}`; };

// The engine has three ranks before and after each of these.
const ofRanks = {
  async 'rank frozen'(engine, random) {
    const rank = random.between(0, 2);
    noteInterruption(engine);
    engine.wasFrozen = true; // nodes that do not choose among its ranks can blame only the engine
    await engine.control('hold', { rank, frozen: true });
    await sleep(random.between(2500, 4500));
    await engine.control('hold', { rank });
  },
  async 'engine restarted with fewer ranks'(engine, random) {
    setRanks(engine, random.between(1, 2));
    await restart(engine, 'SIGKILL', random);
    await sleep(random.between(500, 2500));
    setRanks(engine, 3);
    await restart(engine, 'SIGTERM', random);
  },
  async 'engine ignores the rank'(engine, random) {
    await engine.control('ranks', { ignored: random.oneOf(['all', 'responses']) });
    await sleep(random.between(500, 2500));
    await engine.control('ranks', {});
  },
};

const ofStore = {
  async 'store fails'({ engines }, random) {
    const member = engines.find(({ labels }) => labels?.kv_store);
    await member.control('store', { failed: true });
    await sleep(random.between(1000, 4000));
    await member.control('store', {});
  },
  'store is well': () => sleep(3000),
};

const inMode = async (provider, mode, ms) => {
  provider.mode = mode;
  await sleep(ms);
  provider.mode = 'serves';
};

const ofProvider = {
  'provider throttles': ({ provider }, random) => inMode(provider, 'throttles', random.between(500, 1500)),
  async 'provider hangs'({ provider }, random) {
    await inMode(provider, 'hangs', random.between(500, 3500));
    noteInterruption(provider.engine);
    provider.dropConnections();
  },
  'provider stalls in its answers': ({ provider }, random) => pause(provider.engine, random),
  async 'provider dies'({ provider }, random) {
    noteInterruption(provider.engine);
    await provider.stop();
    await sleep(random.between(0, 1500));
    await provider.start();
  },
  'provider is well': () => sleep(2000),
};

// The first node is never restarted, so that its memory can be compared from round to round.
const restartNode = (signal, dueEnd) => async (cluster, random) => {
  const node = random.oneOf(cluster.nodes.slice(1));
  assert.equal(await node.run.end(signal), dueEnd, `how ${node.name} ended after ${signal}; see ${node.path}.log`);
  await sleep(random.between(0, 1000));
  await node.start();
  // Not even a kill leaves a file that cannot be used.
  assert.doesNotMatch(readFileSync(`${node.path}.log`, 'utf8'), /routing\.un(restored|saved)/, `the warm restart of ${node.name}`);
};

export const reload = async (cluster, change) => {
  cluster.change = change;
  cluster.reloadCount += 1;
  for (const node of cluster.nodes) {
    node.configure();
    await node.admin('POST', '/grapevine/v1/reload');
  }
};

const ofNodes = {
  'nodes reloaded': (cluster, random) => reload(cluster, random.oneOf(CHANGES)),
  'node paused': (cluster, random) => random.oneOf(cluster.nodes).run.pause(random.between(200, 2000)),
  'node paused for long': (cluster, random) => random.oneOf(cluster.nodes).run.pause(random.between(2000, 5000)),
  'node restarted': restartNode('SIGTERM', 0),
  'node killed': restartNode('SIGKILL', 'SIGKILL'),
};

const RULES_PATH = '/grapevine/v1/models';
const setRule = (ruleOf) => (cluster, random) =>
  cluster.admin(random, 'POST', RULES_PATH,
    { name: 'moving', force: true, revoke: true, ...ruleOf(random.shuffled(NAMES.moving.models), random) });

const ofRules = {
  'alias set': setRule(([model]) => ({ targets: [{ model }], fallbacks: [] })),
  'split set': setRule((models, random) => ({ targets: models.map((model) => ({ model, weight: random.between(1, 9) })) })),
  'fallback set': setRule(([model, other]) => ({ targets: [{ model }], fallbacks: [other], fallback_wait_ms: 200 })),
  // A node refuses to unset a rule that it does not have, so it gets one first.
  'rule unset': (cluster, random) => eventually(async () => {
    const node = random.oneOf(cluster.nodes);
    await node.admin('POST', RULES_PATH, { name: 'moving', force: true, revoke: true, targets: [{ model: 'large' }] });
    await node.admin('POST', RULES_PATH, { name: 'moving', revoke: true, unset: true });
  }),
};

// No client uses the spare key, but each edit of its file gives the nodes new tables of all keys.
const ofKeys = {
  'key replaced': async (cluster) => {
    const [old, fresh] = [`spare-${cluster.spareKeyCount}`, `spare-${++cluster.spareKeyCount}`];
    cluster.reloadCount += 1;
    writeFileSync(`${cluster.folder}/spare.new`, `acme:${fresh}\n`, { mode: 0o600 });
    renameSync(`${cluster.folder}/spare.new`, `${cluster.folder}/spare.keys`);
    for (const node of cluster.nodes) {
      await eventually(async () => assert.deepEqual(
        [await node.statusFor(old, '/v1/models'), await node.statusFor(fresh, '/v1/models'), await node.statusFor(fresh, '/workers')],
        [401, 200, 401]));
    }
  },
};

const ofViews = Object.fromEntries(VIEWS.map((command) => [`vinectl ${command}`, (cluster) => view(cluster, command)]));

// A lane is a list of faults that happen one after the other. Lanes run at the same time, so their faults overlap.
export const lanesOf = (cluster) => {
  const lane = (faults, apply) => Object.entries(faults).map(([name, fault]) => ({ name, happen: apply(fault) }));
  const among = (faults, engines) =>
    (engines.length === 0 ? [] : lane(faults, (fault) => (random) => fault(random.oneOf(engines), random, cluster)));
  const ofModel = (model) => {
    const engines = cluster.engines.filter((engine) => engine.model === model);
    return [...among(ofEngine, engines), ...among(ofRanks, engines.filter(({ flags }) => flags.includes('--dp-size')))];
  };
  const ofCluster = (faults) => lane(faults, (fault) => (random) => fault(cluster, random));
  const models = new Set(cluster.engines.map(({ model }) => model));
  return [...[...models].map(ofModel), ...[ofNodes, ofRules, ofProvider, ofViews, ofStore, ofKeys].map(ofCluster)];
};
