// The soak of one seed. In each round, clients send while every fault happens; then the cluster rests, and is checked.
import assert from 'node:assert/strict';
import { appendFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { killAll } from '../e2e/programs.js';
import { checkLine, needsLine } from './checks/access.js';
import { judgeAnswer } from './checks/answers.js';
import { checkEntry, entryOf } from './checks/audit/entries.js';
import { checkCache, checkMetrics, checkTenants, checkTop, describeHitRate } from './checks/audit/figures.js';
import { checkGrafana } from './checks/audit/grafana.js';
import { addToBills, checkBill, checkTallies } from './checks/bills.js';
import { checkBlame } from './checks/blame.js';
import { featuresOf, migrationsOf, unseenOf } from './checks/coverage.js';
import { addToDailyCount, checkArrivals, checkDailyCount, checkNodeLog } from './checks/egress.js';
import { Moves, crowdOneEngine, isMove } from './checks/moves.js';
import { checkAgreement, checkGauges, checkMemory, checkSanitizers, checkWorkers, memoryOf } from './checks/rest.js';
import { moveByPulls, moveThroughStore } from './checks/store.js';
import { checkAttainment, checkTarget } from './checks/targets.js';
import { checkViews } from './checks/views.js';
import { Connections, send } from './clients.js';
import { Cluster } from './cluster.js';
import { lanesOf, reload, repeatLostUndrains } from './faults.js';
import { NAMES } from './features.js';
import { eventually } from './programs.js';
import { randomOf } from './random.js';
import { Report } from './report.js';
import { APIS, requestOf } from './requests.js';

// A slow machine takes longer over a round instead of testing less. Coverage and the first reading of memory rely on it.
const ROUND_REQUESTS_MIN = 1000;
// All clients open a round with one of these at once. Their usual pace reaches the limits only on a fast machine.
const BURSTS = [{ caller: 'thrifty' }, { caller: 'beta', api: 'chat', name: 'small' }];
const EXTRA_ROUNDS_MAX = 10; // for features that have not shown in the planned ones

export class Soak extends Report {
  requestCount = 0;
  roundCount = 0;
  connections = new Connections();
  moves = new Moves();
  exchanges = new Map(); // of this round, by the id of the request

  constructor(seed, options) {
    super(options);
    this.seed = seed;
  }

  // Sends a request to a node that runs, as a load balancer would, and judges the answer.
  async exchange(fixed, node) {
    const request = requestOf(this.seed, ++this.requestCount, fixed);
    node ??= request.random.shuffled(this.cluster.nodes).find(({ run }) => !run.endedBy);
    const exchange = { request, node: node.name, run: node.run, sentAt: new Date(), lines: [], jobs: [], atProvider: [] };
    this.exchanges.set(request.id, exchange);
    exchange.result = await send(this.connections, node.url, request);
    exchange.endedAt = new Date();
    exchange.verdict = await this.check('answers', () => judgeAnswer(this, request, exchange.result, exchange.run), exchange);
    this.count('endings', exchange.verdict?.ending ?? 'WRONG');
    return exchange;
  }

  // Clients send until each lane has played all its faults, and the round has its requests. Lanes repeat until then.
  async storm() {
    const lanes = lanesOf(this.cluster);
    const unplayed = new Set(lanes);
    const goesOn = () => unplayed.size > 0 || this.exchanges.size < ROUND_REQUESTS_MIN;
    const play = async (lane, number) => {
      const random = randomOf(this.seed, 'faults', this.roundCount, number);
      for (let faults = []; goesOn();) {
        if (faults.length === 0) faults = random.shuffled(lane);
        const { name, happen } = faults.pop();
        await sleep(random.between(100, 1500));
        appendFileSync(`${this.options.folder}/faults.log`, `${new Date().toISOString()} lane ${number}: ${name}\n`);
        await happen(random);
        this.count('faults', name);
        if (faults.length === 0) unplayed.delete(lane);
      }
    };
    const ask = async () => {
      await this.exchange(BURSTS[this.roundCount % BURSTS.length]);
      while (goesOn()) {
        const { verdict } = await this.exchange();
        if (verdict?.ending !== 'exact') await sleep(100);
      }
    };
    await Promise.all([...lanes.map(play), ...Array.from({ length: this.options.clients }, ask)]);
  }

  // Errors are right only while something is wrong. So afterwards each node must answer every API and name exactly.
  async checkRecovery() {
    const plain = { caller: 'acme', manner: 'patient', mistake: 'none', mayWaitBriefly: false };
    const kinds = [...Object.keys(APIS).map((api) => ({ api })),
      ...Object.keys(NAMES).map((name) => ({ api: 'chat', name }))];
    await Promise.all(this.cluster.nodes.map((node) => this.checkSoon('recovery', async () => {
      await checkWorkers(node);
      for (const kind of kinds) {
        const { verdict } = await this.exchange({ ...plain, ...kind }, node);
        assert.equal(verdict?.ending, 'exact', `${node.name} answers ${JSON.stringify(kind)} with ${verdict?.ending}`);
      }
    })));
  }

  // Hands the new access lines and the engines' jobs to their requests.
  readLogs() {
    for (const run of this.cluster.nodes.flatMap((node) => node.runs)) {
      for (const line of run.newAccessLines()) {
        addToBills(run.bills, line);
        const exchange = this.exchanges.get(line.request_id);
        if (exchange) exchange.lines.push({ ...line, pid: run.child.pid });
        else if (line.prompt_tokens > 0 || /^s\d+n\d+$/.test(line.request_id)) this.findings.push({ check: 'access', message: `a line has no request: ${JSON.stringify(line)}` });
      }
    }
    for (const { name: engine, url, role, interruptions = [], newLedgerLines } of [...this.cluster.engines, this.cluster.provider.engine]) {
      for (const line of newLedgerLines()) {
        // A node adds a dash and the number of its attempt to the id.
        const jobs = this.exchanges.get(line.request_id.split('-')[0])?.jobs;
        const begun = jobs?.findLast((job) => job.engine === engine && job.job === line.job);
        if (line.event === 'begin') jobs?.push({ ...line, engine, url, role, interruptions });
        else if (begun) Object.assign(begun, line);
      }
    }
  }

  async checkLogs() {
    const exchanges = [...this.exchanges.values()];
    await eventually(() => {
      this.readLogs();
      assert.ok(exchanges.every((exchange) => exchange.lines.length > 0 || !needsLine(exchange)));
    }, this.options.patienceMs).catch(() => {}); // checkLine() names the requests
    await this.check('egress', () => checkArrivals(this));
    exchanges.forEach((exchange) => this.moves.add(exchange));
    for (const exchange of exchanges) {
      await this.check('access', () => checkLine(exchange), exchange);
      await this.check('bills', () => checkBill(this, exchange), exchange);
      await this.check('audit', () => checkEntry(exchange), exchange);
      await this.check('targets', () => checkTarget(exchange, this.cluster.nodes), exchange);
      await this.check('moves', () => this.moves.check(exchange), exchange);
      if (isMove(exchange.lines[0])) this.count('moves', exchange.lines[0].model);
      addToDailyCount(exchange);
      featuresOf(exchange).forEach((name) => this.count('features', name));
      if (exchange.isFaulty) this.keep(exchange);
    }
    for (const node of this.cluster.nodes) {
      await this.checkSoon('bills', () => { this.readLogs(); return checkTallies(node); });
      await this.check('egress', () => checkNodeLog(node));
      await this.check('blame', () => checkBlame(node, this.cluster.engines));
      (await migrationsOf(node)).forEach((name) => this.count('features', name));
    }
    await this.checkSoon('bills', () => checkDailyCount(this.cluster));
    await this.audit();
    this.exchanges.clear();
  }

  // Compares the views with all requests that the running nodes have served. A line that was not required may come late.
  async audit() {
    const { cluster } = this;
    const earlier = new Map(cluster.nodes.map(({ run }) => [run, run.entries]));
    const update = () => {
      this.readLogs();
      for (const [run, entries] of earlier) {
        run.entries = entries.concat([...this.exchanges.values()]
          .flatMap((exchange) => exchange.lines.filter((line) => line.pid === run.child.pid).map((line) => entryOf(line, exchange))));
      }
    };
    await this.checkSoon('audit', () => { update(); return Promise.all(cluster.nodes.map(checkMetrics)); });
    await this.checkSoon('targets', () => Promise.all(cluster.nodes.map(checkAttainment)));
    await Promise.all([checkTop, checkCache, checkTenants].map((check) => this.checkSoon('audit', () => check(cluster))));
    await this.check('audit', () => checkGrafana(cluster));
    this.hitRate = await describeHitRate(cluster);
  }

  // Writes down all that is known of a request with a finding.
  keep({ request: { random, bytes, text, ...request }, run, ...rest }) {
    const known = { request, nodeEndedBy: run.endedBy, ...rest };
    writeFileSync(`${this.options.folder}/${request.id}.json`, JSON.stringify(known, null, 2));
  }

  async rest() {
    const { cluster } = this;
    await reload(cluster, {});
    await repeatLostUndrains(cluster);
    await this.checkRecovery();
    await this.checkSoon('views', () => checkViews(cluster));
    this.connections.close();
    for (const node of cluster.nodes) await this.checkSoon('gauges', () => checkGauges(node));
    await this.checkLogs();
    await this.checkSoon('digests', () => checkAgreement(cluster));
    this.firstMemory ??= await memoryOf(cluster.nodes[0]);
    this.lastMemory = await this.checkSoon('memory', () => checkMemory(cluster.nodes[0], this.firstMemory));
  }

  async rounds() {
    const { seconds, requests } = this.options;
    const endAt = Date.now() + seconds * 1000;
    await this.cluster.start();
    for (const node of this.cluster.nodes) await eventually(() => checkWorkers(node));
    await crowdOneEngine(this);
    await moveThroughStore(this);
    await moveByPulls(this);
    const playWhile = async (wantsMore) => {
      while ((this.findings.length === 0 || this.options.keepsGoing) && wantsMore()) {
        this.roundCount += 1;
        await this.storm();
        await this.rest();
        console.log(`round ${this.roundCount}: ${this.requestCount} requests and ${this.findings.length} findings so far`);
      }
    };
    await playWhile(() => this.roundCount < 2 || Date.now() < endAt || this.requestCount < requests);
    const unseen = () => unseenOf(this.counts.features);
    const lastRound = this.roundCount + EXTRA_ROUNDS_MAX;
    await playWhile(() => this.findings.length === 0 && unseen().length > 0 && this.roundCount < lastRound);
    if (this.findings.length === 0) await this.check('coverage', () => assert.deepEqual(unseen(), [], `never seen: ${unseen()}`));
    // A node looks for leaks when it ends in order.
    await Promise.all(this.cluster.nodes.map(async (node) =>
      assert.equal(await node.run.end('SIGTERM'), 0, `the exit code of ${node.name}`)));
  }

  // It ends early if the promise `interrupted` is rejected.
  async run(interrupted) {
    this.cluster = await Cluster.create(this.options, randomOf(this.seed, 'cluster'));
    await this.check('programs', () => Promise.race([this.rounds(), this.cluster.died, interrupted]));
    killAll();
    this.connections.close();
    for (const node of this.cluster.nodes) await this.check('sanitizers', () => checkSanitizers(node));
  }
}
