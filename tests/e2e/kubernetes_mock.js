// The part of the Kubernetes API that lists and watches pods and InferencePools, as "Kubernetes API Concepts" describes it:
// label selectors, pages, resource versions, bookmarks, 410 Gone, and bearer tokens over TLS.
import { createServer } from 'node:https';
import { GRACEFUL, startNode } from './cluster.js';
import { certificateFor, folder, replaceFile } from './files.js';
import { until } from './until.js';

const certificate = certificateFor('IP:127.0.0.1');
const POOLS = /^\/apis\/inference\.networking\.k8s\.io\/v1\/namespaces\/([^/]+)\/inferencepools$/;
const status = (code, message) => ({ kind: 'Status', apiVersion: 'v1', status: 'Failure', message, code });

const matcher = (url) => {
  if (POOLS.test(url.pathname)) {
    return (pool) => pool?.kind === 'InferencePool' && pool.metadata.namespace === POOLS.exec(url.pathname)[1] &&
      url.searchParams.get('fieldSelector') === `metadata.name=${pool.metadata.name}`;
  }
  const namespace = /^\/api\/v1\/(?:namespaces\/([^/]+)\/)?pods$/.exec(url.pathname)[1];
  const requirements = url.searchParams.get('labelSelector').split(',').map((text) => text.split(/(!=|==?)/));
  return (pod) => pod !== undefined && pod.kind !== 'InferencePool' &&
    (namespace ?? pod.metadata.namespace) === pod.metadata.namespace &&
    requirements.every(([key, operator, value]) => (pod.metadata.labels[key] === value) !== (operator === '!='));
};

class KubernetesMock {
  token = 'first';
  isForbidden = false;
  isSilent = false; // open watches get nothing, as on a connection that was lost without a sign
  expiredPages = 0; // so many requests for a further page get 410
  retryAfter; // if set, the next watch gets 429 with this header
  requests = []; // their queries, and the time as `at`
  watches = new Set();
  version = 1;
  #oldest = 1;
  #poolStatus;
  #pods = new Map();
  #history = [];
  #pages = new Map();

  async listen() {
    this.server = createServer(certificate, (request, response) => this.#answer(request, response));
    await new Promise((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    this.port = this.server.address().port;
  }

  close() {
    this.server.close();
    this.server.closeAllConnections();
  }

  // Create or replace a pod or a pool; without `pod`, delete it.
  set(name, pod) {
    const change = { version: ++this.version, before: this.#pods.get(name), name };
    if (pod) this.#pods.set(name, { ...pod, metadata: { uid: `uid-${name}`, ...pod.metadata, name } });
    else this.#pods.delete(name);
    change.after = this.#pods.get(name);
    this.#history.push(change);
    this.watches.forEach((watch) => this.#sendChange(watch, change));
  }

  // Forget the history, as etcd does every five minutes.
  compact() {
    this.#oldest = this.version;
  }

  bookmark() {
    const object = { kind: 'Pod', metadata: { resourceVersion: `${this.version}` } };
    [...this.watches].filter((watch) => watch.wantsBookmarks).forEach((watch) => this.#send(watch, 'BOOKMARK', object));
  }

  endWatches() {
    this.watches.forEach((watch) => this.#end(watch));
  }

  // Requests for pools get this status from now on; without one, they succeed again.
  refusePools(code) {
    this.#poolStatus = code;
    this.endWatches();
  }

  failWatches(code, message, details) {
    this.watches.forEach((watch) => this.#send(watch, 'ERROR', { ...status(code, message), details }));
    this.endWatches();
  }

  #end(watch) {
    this.watches.delete(watch);
    watch.response.end();
  }

  #send(watch, type, object) {
    const line = `${JSON.stringify({ type, object })}\n`;
    if (this.isSilent) return;
    watch.response.write(line.slice(0, 20)); // chunks need not end where events do
    watch.response.write(line.slice(20));
  }

  #sendChange(watch, { version, before, after, name }) {
    const [was, is] = [before, after].map(watch.matches);
    if (!was && !is) return;
    const pod = is ? after : before;
    const metadata = { uid: `uid-${name}`, ...pod.metadata, name, resourceVersion: `${version}` };
    this.#send(watch, was && is ? 'MODIFIED' : is ? 'ADDED' : 'DELETED', { ...pod, metadata });
  }

  #watch(query, matches, response) {
    const watch = { response, matches, wantsBookmarks: query.allowWatchBookmarks === 'true' };
    const from = Number(query.resourceVersion);
    response.writeHead(200, { 'content-type': 'application/json' }).flushHeaders();
    if (from < this.#oldest) {
      this.#send(watch, 'ERROR', status(410, `too old resource version: ${from} (${this.#oldest})`));
      response.end();
      return;
    }
    this.#history.filter(({ version }) => version > from).forEach((change) => this.#sendChange(watch, change));
    this.watches.add(watch);
    response.on('close', () => this.watches.delete(watch));
    setTimeout(() => this.isSilent || this.#end(watch), query.timeoutSeconds * 1000).unref();
  }

  #list(query, matches) {
    if (query.continue && this.expiredPages-- > 0) return status(410, 'the continue parameter is too old');
    const { pods, version } = query.continue ? this.#pages.get(query.continue)
      : { pods: [...this.#pods.values()].filter(matches), version: this.version };
    const metadata = { resourceVersion: `${version}` };
    if (pods.length > query.limit) {
      metadata.continue = `page+${this.#pages.size}/=`;
      this.#pages.set(metadata.continue, { pods: pods.slice(query.limit), version });
    }
    return { kind: 'PodList', apiVersion: 'v1', metadata, items: pods.slice(0, query.limit) };
  }

  #answer(request, response) {
    const url = new URL(request.url, 'https://api');
    const query = Object.fromEntries(url.searchParams);
    const reply = (body) => response.writeHead(body.code ?? 200).end(`${JSON.stringify(body)}\n`);
    this.requests.push({ ...query, at: performance.now() });
    if (request.headers.authorization !== `Bearer ${this.token}`) reply(status(401, 'Unauthorized'));
    else if (this.isForbidden) reply(status(403, 'pods is forbidden: User "router" cannot list resource "pods"'));
    else if (this.#poolStatus && POOLS.test(url.pathname)) reply(status(this.#poolStatus, 'refused'));
    else if (query.watch && this.retryAfter) {
      response.setHeader('retry-after', this.retryAfter);
      this.retryAfter = undefined;
      reply(status(429, 'Too many requests, please try again later.'));
    } else if (query.watch) this.#watch(query, matcher(url), response);
    else reply(this.#list(query, matcher(url)));
  }
}

// Starts a mock that has `objects`, by name, and ends with the test `t`.
export const startKubernetes = async (t, objects) => {
  const api = new KubernetesMock();
  await api.listen();
  t.after(() => api.close());
  Object.entries(objects).forEach(([name, object]) => api.set(name, object));
  api.tokenPath = `${folder}/token-${api.port}`;
  replaceFile(api.tokenPath, `${api.token}\n`);
  api.flags = ['--kubernetes-token-path', api.tokenPath, '--kubernetes-ca-path', certificate.path];
  api.env = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: api.port };
  api.startNode = (...flags) => startNode(t, { ...GRACEFUL, env: api.env }, ...api.flags, ...flags);
  api.watched = () => until('a watch', () => api.watches.size > 0);
  api.lists = () => api.requests.filter((query) => !query.watch);
  return api;
};
