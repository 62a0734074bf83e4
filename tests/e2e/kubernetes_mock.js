// The part of the Kubernetes API that lists and watches pods, as "Kubernetes API Concepts" describes it:
// label selectors, pages, resource versions, bookmarks, 410 Gone, and bearer tokens over TLS.
import { createServer } from 'node:https';

const status = (code, message) => ({ kind: 'Status', apiVersion: 'v1', status: 'Failure', message, code });

const matcher = (url) => {
  const namespace = /^\/api\/v1\/(?:namespaces\/([^/]+)\/)?pods$/.exec(url.pathname)[1];
  const requirements = url.searchParams.get('labelSelector').split(',').map((text) => text.split(/(!=|==?)/));
  return (pod) => pod !== undefined && (namespace ?? pod.metadata.namespace) === pod.metadata.namespace &&
    requirements.every(([key, operator, value]) => (pod.metadata.labels[key] === value) !== (operator === '!='));
};

export class KubernetesMock {
  token = 'first';
  isForbidden = false;
  isSilent = false; // open watches get nothing, as on a connection that was lost without a sign
  expiredPages = 0; // so many requests for a further page get 410
  retryAfter; // if set, the next watch gets 429 with this header
  requests = []; // their queries, and the time as `at`
  watches = new Set();
  version = 1;
  #oldest = 1;
  #pods = new Map();
  #history = [];
  #pages = new Map();

  async listen(certificate) {
    this.server = createServer(certificate, (request, response) => this.#answer(request, response));
    await new Promise((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    this.port = this.server.address().port;
  }

  close() {
    this.server.close();
    this.server.closeAllConnections();
  }

  // Create or replace a pod; without `pod`, delete it.
  set(name, pod) {
    const change = { version: ++this.version, before: this.#pods.get(name), after: pod, name };
    if (pod) this.#pods.set(name, { ...pod, metadata: { uid: `uid-${name}`, ...pod.metadata, name } });
    else this.#pods.delete(name);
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
    else if (query.watch && this.retryAfter) {
      response.setHeader('retry-after', this.retryAfter);
      this.retryAfter = undefined;
      reply(status(429, 'Too many requests, please try again later.'));
    } else if (query.watch) this.#watch(query, matcher(url), response);
    else reply(this.#list(query, matcher(url)));
  }
}
