// Three nodes, their engines and a provider. Each keeps its ports and its files when it is started again.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { inMesh, startEngine, startNode } from '../e2e/cluster.js';
import { freePort } from '../e2e/ports.js';
import { ADMIN_KEY, PROVIDER_KEY, WORKER_KEY, modelsOf, optionsOf, scriptOf } from './features.js';
import { PATIENCE_MS, Run, eventually, follow } from './programs.js';
import { Provider } from './provider.js';

const HOST = '127.0.0.1';

// A request of the soak itself. It is repeated if its connection fails, as when the program is just restarting.
const ask = (url, { headers, ...rest }) => eventually(async () => {
  const signal = AbortSignal.timeout(PATIENCE_MS);
  const response = await fetch(url, { ...rest, headers: { ...headers, connection: 'close' }, signal })
    .catch((error) => assert.fail(`${url}: ${error.cause ?? error}`));
  return { response, text: await response.text() };
});

const linesOf = (ledger, port) => {
  const newLines = follow(ledger);
  return () => newLines().filter((line) => line.port === port);
};

export class Engine {
  static async create(cluster, name, { role, flags, labels }) {
    const engine = Object.assign(new Engine(), { cluster, name, role, labels, interruptions: [] });
    let [port, next] = [await freePort(), await freePort()];
    while (next !== port + 1) [port, next] = [next, await freePort()];
    const bootstrapPort = next; // or that of a second engine, since only prefill engines open this one
    const ledger = `${cluster.folder}/${name}.ledger`;
    engine.url = `http://${HOST}:${port}`;
    engine.flags = ['--port', port, '--bootstrap-port', bootstrapPort, '--ledger', ledger, ...flags].map(String);
    engine.newLedgerLines = linesOf(ledger, port);
    // The second engine of a process starts, pauses and ends with the first.
    if (flags.includes('--count')) {
      engine.twin = Object.assign(Object.create(engine),
        { name: `${name}-twin`, url: `http://${HOST}:${next}`, newLedgerLines: linesOf(ledger, next),
          start: () => engine.start(), isTwin: true, wasFrozen: false, lastUndrain: undefined });
      if (flags.includes('--peer-port')) engine.twin.labels = { kv_pulls: '5711' };
    }
    return engine;
  }

  async start() {
    const { folder, tools } = this.cluster;
    const run = await Run.start(startEngine, { programs: tools }, this.flags, `${folder}/${this.name}.log`);
    this.run = run;
    run.ended.then((end) => run.endedBy ?? this.cluster.onDeath(new Error(`${this.name} has ended with ${end}`)));
  }

  async control(path, order) {
    await ask(`${this.url}/_mock/${path}`, { method: 'POST', body: JSON.stringify(order) });
  }
}

export class Node {
  runs = []; // all, the present one last

  static async create(cluster, name) {
    const node = Object.assign(new Node(), { cluster, name });
    [node.port, node.adminPort, node.meshPort] = [await freePort(), await freePort(), await freePort()];
    node.url = `http://${HOST}:${node.port}`;
    node.adminUrl = `http://${HOST}:${node.adminPort}`;
    node.path = `${cluster.folder}/${name}`;
    return node;
  }

  get run() {
    return this.runs.at(-1);
  }

  // Each run has an access log of its own, since a node that is killed may leave half a line.
  configure(runNumber = this.runs.length) {
    const options = {
      ...this.cluster.options, ...this.cluster.change,
      seeds: this.cluster.nodes.map((node) => `${HOST}:${node.meshPort}`),
      state_dir: `${this.path}.state`, log_json: true, access_log: `${this.path}.${runNumber}.access`,
    };
    const lines = Object.entries(options).map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`);
    writeFileSync(`${this.path}.yaml`, lines.join(''));
    return options;
  }

  async start() {
    const { access_log: accessLog } = this.configure(this.runs.length + 1);
    const flags = ['--config', `${this.path}.yaml`, ...inMesh(this.name),
      '--port', this.port, '--prometheus-port', this.adminPort, '--mesh-port', this.meshPort];
    const run = await Run.start(startNode, { command: [this.cluster.program], hasDefaults: true }, flags, `${this.path}.log`);
    this.runs.push(Object.assign(run, { newAccessLines: follow(accessLog), bills: {}, entries: [], providerTokens: {} }));
    run.ended.then((end) => run.endedBy ?? this.cluster.onDeath(new Error(`${this.name} has ended with ${end}`)));
  }

  async statusFor(key, path) {
    return (await ask(this.adminUrl + path, { headers: { authorization: `Bearer ${key}` } })).response.status;
  }

  async admin(method, path, body) {
    const headers = { authorization: `Bearer ${ADMIN_KEY}` };
    const { response, text } = await ask(this.adminUrl + path, { method, headers, body: body && JSON.stringify(body) });
    assert.ok(response.ok, `${this.name}: ${method} ${path}: ${response.status} ${text}`);
    return path === '/metrics' ? text : JSON.parse(text);
  }
}

export class Cluster {
  engines = [];
  nodes = [];
  references = {}; // for each model an engine that no node knows and no fault touches
  change = {}; // the options that the last reload has changed
  reloadCount = 0;
  spareKeyCount = 0;

  // `program` is the node's, `tools` the folder of mockworker and vinectl, and `folder` takes all files.
  static async create({ program, tools, folder, clients }, random) {
    const cluster = Object.assign(new Cluster(), { program, tools, folder, models: modelsOf(random) });
    cluster.died = new Promise((resolve, reject) => { cluster.onDeath = reject; });
    for (const [model, { kind, engines, hidesHits }] of Object.entries(cluster.models)) {
      writeFileSync(`${folder}/${model}.json`, JSON.stringify(scriptOf(random)));
      const common = ['--model', model, '--kind', kind, '--turns', `${folder}/${model}.json`, '--count-on', '--no-store',
        '--enable-prompt-token-ids', ...(hidesHits ? [] : ['--enable-prompt-tokens-details'])];
      const timed = ['--decode-ms', '3', '--per-running-ms', '0.2', '--prefill-tps', '20000'];
      for (const [number, { role, flags, labels }] of engines.entries()) {
        const own = { role, labels, flags: [...common, ...timed, '--worker-api-key', WORKER_KEY, ...flags] };
        const engine = Object.assign(await Engine.create(cluster, `${model}-${number}`, own), { model, kind });
        cluster.engines.push(...[engine, engine.twin].filter(Boolean));
      }
      if (model === 'cloud') cluster.provider = await Provider.create(await Engine.create(cluster, model, { flags: [...common, ...timed] }));
      cluster.references[model] =
        await Engine.create(cluster, `${model}-reference`, { flags: [...common, '--speed', '0', '--adapters', '4'] });
    }
    writeFileSync(`${folder}/admin.key`, ADMIN_KEY, { mode: 0o600 });
    writeFileSync(`${folder}/provider.key`, PROVIDER_KEY, { mode: 0o600 });
    writeFileSync(`${folder}/spare.keys`, 'acme:spare-0\n', { mode: 0o600 });
    const workers = cluster.engines.map(({ url, role, labels }) => ({ url, worker_type: role, labels }));
    writeFileSync(`${folder}/workers.json`, JSON.stringify({ workers }));
    cluster.options = { ...optionsOf(cluster.models, clients), discovery_file: `${folder}/workers.json`,
      tenant_api_keys_file: `${folder}/spare.keys`,
      provider: [`paid=${cluster.provider.url}/v1`], provider_api_key_file: [`paid=${folder}/provider.key`] };
    for (const name of ['node-a', 'node-b', 'node-c']) cluster.nodes.push(await Node.create(cluster, name));
    return cluster;
  }

  async start() {
    const servers = [...this.engines, ...Object.values(this.references), this.provider.engine, this.provider];
    await Promise.all(servers.filter(({ isTwin }) => !isTwin).map((server) => server.start()));
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  // An operator's request. It is repeated at another node if the one that was asked is about to end.
  admin(random, method, path, body) {
    return eventually(() => random.oneOf(this.nodes).admin(method, path, body));
  }
}
