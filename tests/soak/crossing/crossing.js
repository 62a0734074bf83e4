// Crosses every route with what an engine does wrong and with what happens meanwhile. In each scene all clients send a
// request, most of which stall at some byte of their response; then one event happens, and the engines go on.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkGauges, checkSanitizers, samplesOf } from '../checks/rest.js';
import { Engine, Node } from '../cluster.js';
import { ADMIN_KEY, scriptOf } from '../features.js';
import { PATIENCE_MS, eventually } from '../programs.js';
import { randomOf } from '../random.js';
import { PROTOCOLS } from './clients.js';
import { EVENTS, TIMES, changeWorkers } from './events.js';
import { checkLine, checkNext, judge } from './judge.js';
import { ENDINGS, Relay, faultOf } from './relay.js';
import { KEYS, KINDS, ROUTES, isScripted, requestOf } from './routes.js';

const CLIENT_COUNT = 400;
const ENGINES = [...Object.keys(KINDS).map((kind) => ({ model: kind, kind, role: 'regular', workerCount: 3 })),
  ...['prefill', 'decode'].map((role) => ({ model: 'paired', kind: 'vllm', role, workerCount: 2 }))];

const OPTIONS = {
  ...TIMES,
  threads: 2,
  pd_protocol: 'vllm',
  model_alias: [...new Set(ENGINES.map(({ model }) => `alias-of-${model}=${model}`))],
  api_key: [KEYS.client],
  tenant_api_keys: [`acme:${KEYS.tenant}`],
  control_plane_api_keys: [`soak:soak:admin:${ADMIN_KEY}`],
  enable_rl: true,
  rl_control_timeout_secs: TIMES.request_timeout_secs,
  max_held_response_size: '32KiB', // so that some responses are held whole, and others are not
  // With so many failures, these two would soon leave nothing but refusals to look at.
  disable_circuit_breaker: true,
  retry_budget_ratio: 1,
  health_check_interval_secs: 0.2,
  client_idle_timeout_secs: 3600,
  pool_idle_timeout_secs: 1,
};

const deferred = () => {
  const made = {};
  return Object.assign(made, { promise: new Promise((resolve) => { made.resolve = resolve; }) });
};

export class Crossing {
  requestCount = 0;
  sceneCount = 0;
  exchanges = new Map(); // of this scene, by the id of the request
  relays = [];
  seen = new Set();
  // Cluster's members, which its nodes and faults use.
  nodes = [];
  options = OPTIONS;
  reloadCount = 0;

  // `report` collects the findings and counts.
  constructor(report, seed, { program, tools, folder }) {
    Object.assign(this, { report, seed, program, tools, folder });
    this.died = new Promise((resolve, reject) => { this.onDeath = this.onError = reject; });
    this.clients = Array.from({ length: CLIENT_COUNT }, (_, number) => {
      const [protocol, make] = Object.entries(PROTOCOLS)[number % Object.keys(PROTOCOLS).length];
      return Object.assign(make(), { protocol });
    });
  }

  async start() {
    const random = randomOf(this.seed, 'crossing');
    this.scene = { random, isOver: true };
    writeFileSync(`${this.folder}/crossed.json`, JSON.stringify({ turns: scriptOf(random).turns.slice(2) }));
    for (const { model, kind, role, workerCount } of ENGINES) {
      const scripted = isScripted(model) ? ['--turns', `${this.folder}/crossed.json`, '--enable-prompt-token-ids'] : [];
      const flags = ['--model', model, '--kind', kind, '--role', role, '--pd-protocol', 'vllm', '--speed', '0', '--count-on', ...scripted];
      const engine = await Engine.create(this, `crossed-${model}-${role}`, { role, flags });
      await engine.start();
      for (let count = 0; count < workerCount; count++) this.relays.push(await Relay.start(this, engine));
    }
    this.spare = await Relay.start(this, this.relays[0].engine);
    this.nodes = [this.node, this.peer] = [await Node.create(this, 'crossed-node'), await Node.create(this, 'crossed-peer')];
    await Promise.all(this.nodes.map((node) => node.start()));
    for (const { url, engine } of this.relays) await this.peer.admin('POST', '/workers', { url, worker_type: engine.role });
  }

  async awaitWorkers() {
    await eventually(async () => {
      const { workers } = await this.node.admin('GET', '/workers');
      const absent = this.relays.filter(({ url }) => !workers.some((worker) => worker.url === url && worker.is_healthy));
      assert.deepEqual(absent.map(({ url }) => url), [], 'workers that have not recovered');
    });
  }

  begin(client, scene) {
    const number = this.requestCount++;
    const random = randomOf(this.seed, 'crossed', number);
    const request = requestOf(random, `s${this.seed}x${number}`, number);
    // The faults are for the first attempts, including the node's questions with which it continues a stream.
    const faults = Array.from({ length: random.oneOf([1, 1, 1, 2, 2, 4]) }, () => faultOf(random));
    const exchange = { request, random, faults, scene, protocol: client.protocol, run: this.node.run, attempts: [], lines: [] };
    exchange.leave = () => {
      if (exchange.result) return;
      exchange.hasLeft = true;
      client.leave();
    };
    this.exchanges.set(request.id, exchange);
    const timer = setTimeout(() => { exchange.isStuck = true; client.close(); }, PATIENCE_MS);
    exchange.ended = this.report.check('crossed', async () => {
      exchange.result = await client.send(this.node, request).catch((error) => { client.close(); throw error; }).finally(() => clearTimeout(timer));
      assert.ok(!exchange.isStuck, 'the response never ended');
      exchange.ending = judge(exchange);
      checkNext(exchange);
    }, exchange);
    return exchange;
  }

  async play(event) {
    const random = randomOf(this.seed, 'scene', ++this.sceneCount);
    const { promise: released, resolve: release } = deferred();
    const scene = this.scene = { event, random, released, release };
    scene.exchanges = random.shuffled(this.clients).map((client) => this.begin(client, scene));
    scene.ended = Promise.all(scene.exchanges.map(({ ended }) => ended));
    await eventually(() => assert.ok(scene.exchanges.filter(({ attempts, result }) => attempts.length > 0 || result).length > 0.7 * CLIENT_COUNT));
    await EVENTS[event](this, scene).finally(release);
    await scene.ended;
    scene.isOver = true;
    await this.review(scene);
  }

  async review({ event, exchanges }) {
    await eventually(() => {
      for (const line of this.node.runs.slice(-2).flatMap((run) => run.newAccessLines())) this.exchanges.get(line.request_id)?.lines.push(line);
      assert.ok(exchanges.every(({ lines, result, request }) => lines.length > 0 || !result?.status || request.route.api === 'own'));
    }).catch(() => {}); // checkLine() names the requests
    for (const exchange of exchanges) {
      const { request: { route }, ending = 'WRONG', attempts: [first] } = exchange;
      if (exchange.result && route.api !== 'own') await this.report.check('crossed', () => checkLine(exchange), exchange);
      this.report.count('crossed endings', ending);
      if (first || ending === 'whole' || route.api === 'own') this.seen.add(`${route.method} ${route.path}`);
      if (first?.stalledAt !== undefined) this.seen.add(`${first.fault.ending} during ${event}`);
      if (ending === 'whole') this.seen.add(`whole ${route.api}`).add(`whole over ${exchange.protocol}`);
      if (exchange.isFaulty) this.keep(exchange);
    }
    this.exchanges.clear();
    this.report.count('crossed events', event);
    for (const { name, labels } of await samplesOf(this.node)) {
      if (name === 'gv_request_migrations_total') this.seen.add(`migration ${/outcome="(\w+)"/.exec(labels)[1]}`);
    }
  }

  // A crossing in which the node refused everything would have no finding.
  unseen() {
    const due = [
      ...ROUTES.flatMap(({ method, path, api }) => [`${method} ${path}`, `whole ${api}`]),
      ...Object.keys(EVENTS).flatMap((event) => Object.keys(ENDINGS).map((ending) => `${ending} during ${event}`)),
      ...Object.keys(PROTOCOLS).map((protocol) => `whole over ${protocol}`),
      'migration moved',
    ];
    return [...new Set(due)].filter((name) => !this.seen.has(name));
  }

  keep({ request: { bytes, ...request }, result, scene, protocol, attempts, lines, hasLeft }) {
    const known = { request, event: scene.event, protocol, hasLeft, result: { ...result, pieces: Buffer.concat(result?.pieces ?? []) }, attempts, lines };
    const asText = (name, value) => (value?.type === 'Buffer' ? Buffer.from(value.data).toString() : value);
    writeFileSync(`${this.folder}/${request.id}.json`, JSON.stringify(known, asText, 2));
  }

  async scenes({ requests, keepsGoing }) {
    const { findings } = this.report;
    const events = Object.keys(EVENTS);
    const lastScene = Math.ceil(requests / CLIENT_COUNT) + 10 * events.length; // with those for what has not shown yet
    const wantsMore = () => this.requestCount < requests || (findings.length === 0 && this.unseen().length > 0 && this.sceneCount < lastScene);
    await this.start();
    await this.awaitWorkers(); // A node is ready before it has listed them all.
    let isOver = false;
    const changing = (async (random) => {
      for (; !isOver; await sleep(random.between(0, 100))) await changeWorkers(this, random);
    })(randomOf(this.seed, 'changes')).catch(this.onError);
    while ((findings.length === 0 || keepsGoing) && wantsMore()) {
      await this.awaitWorkers();
      await this.play(events[this.sceneCount % events.length]);
      if (this.sceneCount % events.length === 0) console.log(`crossing: ${this.requestCount} requests and ${findings.length} findings so far`);
    }
    isOver = true;
    await changing;
    if (findings.length === 0) await this.report.check('coverage', () => assert.deepEqual(this.unseen(), [], `never seen: ${this.unseen()}`));
    this.clients.forEach((client) => client.close());
    await this.report.checkSoon('gauges', () => checkGauges(this.node));
    for (const node of this.nodes) assert.equal(await node.run.end('SIGTERM'), 0, `the exit code of ${node.name}`);
  }

  // It ends early if the promise `interrupted` is rejected.
  async run(options, interrupted) {
    await this.report.check('programs', () => Promise.race([this.scenes(options), this.died, interrupted]));
    this.clients.forEach((client) => client.close());
    [...this.relays, this.spare].forEach((relay) => relay?.stop());
    for (const node of this.nodes) await this.report.check('sanitizers', () => checkSanitizers(node));
  }
}
