// Runs the router pods of one namespace as processes, in place of kubelet, a container runtime and cluster DNS.
//
// From a pod's spec it takes arguments, environment, user, volumes with their modes (mounted read-only), the
// readiness probe, and the service account. Each pod gets an address of the loopback interface, and listens on that one only.
import { chownSync, copyFileSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { BIN } from '../e2e/cluster.js';
import { PROCESS, launch } from '../e2e/programs.js';
import { PORT, api, certificate } from './control_plane.js';

export const statusOf = (podIP, isReady) => ({
  status: { phase: 'Running', podIP, podIPs: [{ ip: podIP }], conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] },
});

const hostLines = new Map(); // by namespace
let podCount = 0;
copyFileSync(`${BIN}/grapevine`, '/run/router'); // where the pods' user may run it
writeFileSync('/run/ca.crt', certificate.cert);

export class Kubelet {
  pods = new Map(); // by uid: { name, ip, url, metrics, child, log, isReady, hasEnded }

  constructor(namespace) {
    this.namespace = namespace;
    this.base = `/api/v1/namespaces/${namespace}`;
  }

  get ready() {
    return [...this.pods.values()].filter((pod) => pod.isReady && !pod.child.killed);
  }

  async run() {
    for (; !this.isStopped; await sleep(500)) {
      if (!this.isPaused) await this.#sync().catch((error) => { this.lastError = error; });
    }
    this.pods.forEach((pod) => pod.child.kill('SIGKILL'));
  }

  async #writeVolumes({ metadata, spec }) {
    for (const { name, secret, configMap } of spec.volumes.filter((volume) => !volume.projected)) {
      const { data } = await api('GET', `${this.base}/${secret ? `secrets/${secret.secretName}` : `configmaps/${configMap.name}`}`);
      const folder = `/run/pods/${metadata.uid}/${name}`;
      mkdirSync(folder, { recursive: true });
      for (const [key, value] of Object.entries(data)) {
        writeFileSync(`${folder}/.new`, value, { encoding: secret ? 'base64' : 'utf8', mode: (secret ?? configMap).defaultMode });
        chownSync(`${folder}/.new`, 0, spec.securityContext.fsGroup);
        renameSync(`${folder}/.new`, `${folder}/${key}`);
      }
    }
  }

  async #start({ metadata: { name, uid }, spec }) {
    const [container] = spec.containers;
    const ip = `192.0.2.${++podCount}`; // an EndpointSlice takes no address of 127.0.0.0/8
    await api('POST', `${this.base}/pods/${name}/binding`, { metadata: { name }, target: { name: 'machine' } });
    if (spec.volumes.some((volume) => volume.projected)) {
      const { status } = await api('POST', `${this.base}/serviceaccounts/${spec.serviceAccountName}/token`, { spec: {} });
      writeFileSync(`/run/pods/${uid}/token`, status.token);
    }
    const fields = { 'metadata.name': name, 'status.podIP': ip };
    const env = {
      ...Object.fromEntries(container.env.map((item) => [item.name, item.value ?? fields[item.valueFrom.fieldRef.fieldPath]])),
      PATH: process.env.PATH,
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: PORT,
      GRAPEVINE_KUBERNETES_TOKEN_PATH: `/run/pods/${uid}/token`,
      GRAPEVINE_KUBERNETES_CA_PATH: '/run/ca.crt',
      GRAPEVINE_HOST: ip,
      GRAPEVINE_PROMETHEUS_HOST: ip,
    };
    const mounts = container.volumeMounts.filter(({ mountPath }) => mountPath.startsWith('/run/')).map((mount) =>
      `mkdir -p ${mount.mountPath}; mount --bind -o ro /run/pods/${uid}/${mount.name} ${mount.mountPath};`);
    const { runAsUser, runAsGroup, fsGroup } = spec.securityContext;
    const pod = launch(PROCESS, 'unshare', ['--mount', 'sh', '-ec', `${mounts.join('')} exec "$@"`, 'sh', 'setpriv',
      `--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`, '/run/router', ...container.args], { env });
    const urlOf = (port) => `http://${ip}:${container.ports.find((other) => other.name === port).containerPort}`;
    const probe = (kind) => fetch(urlOf(container[kind].httpGet.port) + container[kind].httpGet.path)
      .then((answer) => answer.ok, () => false);
    Object.assign(pod, { name, ip, probe, url: urlOf('http'), metrics: urlOf('admin') });
    pod.ended.then(() => { pod.hasEnded = true; });
    this.pods.set(uid, pod);
  }

  async #syncPod(object) {
    const { name, uid, deletionTimestamp } = object.metadata;
    await this.#writeVolumes(object);
    if (!this.pods.has(uid)) await this.#start(object);
    const pod = this.pods.get(uid);
    if (deletionTimestamp && !pod.child.killed) pod.child.kill();
    const isReady = await pod.probe('readinessProbe');
    if (isReady !== pod.isReady) await api('PATCH', `${this.base}/pods/${name}/status`, statusOf(pod.ip, isReady));
    pod.isReady = isReady;
    if (deletionTimestamp && pod.hasEnded) await api('DELETE', `${this.base}/pods/${name}?gracePeriodSeconds=0`);
  }

  async #sync() {
    const { items: pods } = await api('GET', `${this.base}/pods`);
    const { items: services } = await api('GET', `${this.base}/services`);
    const lines = services.filter(({ spec }) => spec.clusterIP === 'None').flatMap(({ metadata, spec }) => pods
      .filter((pod) => pod.status.podIP && Object.entries(spec.selector).every(([key, value]) => pod.metadata.labels[key] === value))
      .map((pod) => `${pod.status.podIP} ${metadata.name}.${this.namespace}.svc\n`));
    hostLines.set(this.namespace, lines.join(''));
    writeFileSync('/run/hosts', `127.0.0.1 localhost\n${[...hostLines.values()].join('')}`);
    for (const pod of pods.filter(({ spec }) => (spec.nodeName ?? 'machine') === 'machine')) await this.#syncPod(pod);
  }
}
