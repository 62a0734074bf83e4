// The programs and the directory that the commands of a page meet. Pages write fixed ports; the stage knows which real
// port stands for each.
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import { ANY_PORTS, startDemo } from '../demo.js';
import { freePort, startLogged, until } from '../programs.js';
import { BIN } from './commands.js';

export const NODES = ['vine-a', 'vine-b', 'vine-c'];
const FIRST_PORTS = { http: 30000, metrics: 29000, mesh: 39527, engine: 9000 };
// After a loopback address, a colon alone, or a flag for a port.
const PORTS = /(?<=(?:127\.0\.0\.1|localhost|\s):|--[a-z-]*port[ =])[1-9]\d{1,4}\b/g;

export class Stage {
  #t;
  #ports = new Map();
  #dns = null;
  engines = [];
  nodes = [];

  // All that it starts ends with the test `t`.
  constructor(t) {
    this.#t = t;
    this.folder = mkdtempSync(`${tmpdir()}/grapevine-manual-`);
    this.home = `${this.folder}/home`; // where the commands run
    this.keyring = `${this.folder}/mesh.keys`;
    mkdirSync(this.home);
    process.once('exit', () => rmSync(this.folder, { recursive: true }));
  }

  // A port that no program of the stage has gets a free one.
  async withRealPorts(text) {
    for (const port of text.match(PORTS) ?? []) {
      if (!this.#ports.has(port)) this.#ports.set(port, String(await freePort()));
    }
    return text.replace(PORTS, (port) => this.#ports.get(port));
  }

  // Columns of tables stay in line.
  withPagePorts(text) {
    const written = new Map([...this.#ports].map(([page, real]) => [real, page]));
    return text.replace(/(?<=:)(\d+)\b( {2})?/g, (all, port, gap) =>
      (written.has(port) ? written.get(port).padEnd(gap ? all.length : 0) : all));
  }

  // In this environment our programs ask a name server that knows no name.
  async environment() {
    if (!this.#dns) {
      const server = createSocket('udp4').on('message', (query, { port, address }) => {
        query.writeUInt16BE(0x8183, 2); // a response, NXDOMAIN
        server.send(query, port, address);
      });
      this.#t.after(() => server.close());
      this.#dns = once(server.bind(0, '127.0.0.1'), 'listening').then(() => `127.0.0.1:${server.address().port}`);
    }
    return { GRAPEVINE_DNS_SERVERS: await this.#dns };
  }

  async vinectl(...words) {
    const endpoint = this.nodes.length ? ['--endpoint', this.nodes[0].url] : [];
    return promisify(execFile)(`${BIN}/vinectl`, [...endpoint, ...words], { cwd: this.home, env: {} });
  }

  // One process each, so that a scene can kill one. Pages know them as 127.0.0.1:9000, 9001 and so on.
  async startEngines(count, ...flags) {
    const started = [];
    while (started.length < count) {
      const address = await this.withRealPorts(`127.0.0.1:${FIRST_PORTS.engine + this.engines.length}`);
      const engine = startLogged(this.#t, `${BIN}/mockworker`, ['--port', address.split(':')[1], ...flags], {}, 'SIGKILL');
      engine.url = `http://${address}`;
      this.engines.push(engine);
      started.push(engine);
      await until(`the engine ${address}`, () => fetch(`${engine.url}/_mock/stats`).then(({ ok }) => ok, () => false));
    }
    return started;
  }

  // The next of NODES, with the first as its seed. Its log is also in the file `logFile`.
  async startNode(flags, keyring = this.keyring) {
    const index = this.nodes.length;
    const own = `${this.folder}/${NODES[index]}`; // a node rewrites its ring when keys are rotated
    if (index === 0) await this.vinectl('keys', 'generate', this.keyring);
    copyFileSync(keyring, `${own}.keys`);
    const node = startLogged(this.#t, `${BIN}/grapevine`, ['--node-name', NODES[index], '--threads', '1', '--decision-headers',
      '--host', '127.0.0.1', '--port', '0', '--prometheus-host', '127.0.0.1', '--prometheus-port', '0',
      '--mesh-host', '127.0.0.1', '--mesh-port', '0', '--mesh-keyring', `${own}.keys`, '--drain-settle-secs', '0',
      ...(index ? ['--seeds', this.nodes[0].mesh] : []), ...flags], await this.environment(), 'SIGKILL');
    node.logFile = `${own}.log`;
    node.child.stderr.on('data', (bytes) => appendFileSync(node.logFile, bytes));
    await node.logged(/node\.listening.*\n/);
    const address = (kind) => new RegExp(`node\\.listening.*[ "]${kind}(?:=|":")([^\\s"]+)`).exec(node.log)[1]; // text or JSON
    for (const kind of ['http', 'metrics', 'mesh']) this.#ports.set(String(FIRST_PORTS[kind] + index), address(kind).split(':')[1]);
    this.nodes.push(Object.assign(node, { url: `http://${address('http')}`, metrics: `http://${address('metrics')}`, mesh: address('mesh') }));
    return node;
  }

  // Nodes in front of all engines so far. Returns when each of them knows all nodes, and all workers as ready.
  async startNodes(count, ...flags) {
    const urls = this.engines.map(({ url }) => url);
    while (this.nodes.length < count) await this.startNode(['--worker-urls', ...urls, ...flags]);
    await this.vinectl('wait', '--for', 'ready', '--nodes', String(count));
    await this.everyNodeSays(new RegExp(`${count} of ${count} nodes? and ${urls.length} of ${urls.length} workers?`));
    await this.vinectl('wait', '--for', 'converged');
    return this.nodes;
  }

  // Instead of all other programs. Returns what it has printed.
  async startVinectlDemo() {
    const demo = await startDemo(this.#t, `${BIN}/vinectl`, ['demo', ...ANY_PORTS]);
    this.nodes = demo.nodes;
    for (const [index, { url, metrics }] of this.nodes.entries()) {
      this.#ports.set(String(FIRST_PORTS.http + index), new URL(url).port);
      this.#ports.set(String(FIRST_PORTS.metrics + index), new URL(metrics).port);
    }
    return demo.out;
  }

  // Until the overview of each node, as JSON, matches.
  async everyNodeSays(pattern) {
    for (const node of this.nodes) {
      let said;
      await until(pattern, async () => pattern.test(said = await (await fetch(`${node.metrics}/grapevine/v1/overview`)).text()))
        .catch((error) => { throw new Error(`${error.message}\n${said}`); });
    }
  }
}
