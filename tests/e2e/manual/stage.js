// The programs and the directory that the commands of a page meet. Pages write fixed ports; the stage knows which real
// port stands for each.
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { copyFileSync, mkdirSync } from 'node:fs';
import { promisify } from 'node:util';
import { BIN, inMesh, startEngine, startNode } from '../cluster.js';
import { ANY_PORTS, startDemo } from '../demo.js';
import { makeFolder } from '../files.js';
import { freePort } from '../ports.js';
import { ENVIRONMENT } from '../programs.js';
import { overviewWhen } from '../views.js';

export const NODES = ['vine-a', 'vine-b', 'vine-c'];
const FIRST_PORTS = { url: 30000, metrics: 29000, mesh: 39527, engine: 9000 };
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
    this.folder = makeFolder();
    this.home = `${this.folder}/home`; // where the commands run
    this.keyring = `${this.folder}/mesh.keys`;
    mkdirSync(this.home);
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
    return { GRAPEVINE_DNS_SERVERS: await this.#dns, SSL_CERT_FILE: ENVIRONMENT.SSL_CERT_FILE };
  }

  async vinectl(...words) {
    const endpoint = this.nodes.length ? ['--endpoint', this.nodes[0].url] : [];
    return promisify(execFile)(`${BIN}/vinectl`, [...endpoint, ...words], { cwd: this.home, env: ENVIRONMENT });
  }

  // One process each, so that a scene can kill one. Pages know them as 127.0.0.1:9000, 9001 and so on.
  async startEngines(count, ...flags) {
    const started = [];
    while (started.length < count) {
      const address = await this.withRealPorts(`127.0.0.1:${FIRST_PORTS.engine + this.engines.length}`);
      const engine = await startEngine(this.#t, '--port', address.split(':')[1], ...flags);
      this.engines.push(engine);
      started.push(engine);
    }
    return started;
  }

  // The next of NODES, with the first as its seed.
  async startNode(flags, keyring = this.keyring) {
    const index = this.nodes.length;
    const own = `${this.folder}/${NODES[index]}`; // a node rewrites its ring when keys are rotated
    if (index === 0) await this.vinectl('keys', 'generate', this.keyring);
    copyFileSync(keyring, `${own}.keys`);
    const node = await startNode(this.#t, { env: await this.environment() }, ...inMesh(NODES[index], this.nodes[0]),
      '--decision-headers', '--mesh-keyring', `${own}.keys`, '--state-dir', `${own}.state`, ...flags);
    for (const kind of ['url', 'metrics', 'mesh']) this.#ports.set(String(FIRST_PORTS[kind] + index), node[kind].split(':').at(-1));
    this.nodes.push(node);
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
      this.#ports.set(String(FIRST_PORTS.url + index), new URL(url).port);
      this.#ports.set(String(FIRST_PORTS.metrics + index), new URL(metrics).port);
    }
    return demo.out;
  }

  // Until the overview of each node, as JSON, matches.
  async everyNodeSays(pattern) {
    for (const node of this.nodes) await overviewWhen(node, (overview) => pattern.test(JSON.stringify(overview)));
  }
}
