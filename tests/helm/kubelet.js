// Runs the router pods of one namespace as processes, in place of kubelet, a container runtime and cluster DNS.
//
// From a pod's spec it takes arguments, environment, user, volumes with their modes and fsGroup, the
// readiness probe, and the service account. Each pod gets an address of the loopback interface, and listens on that one only.
import { chmodSync, chownSync, copyFileSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { BIN } from '../e2e/cluster.js';
import { PROCESS, launch } from '../e2e/programs.js';
import { PORT, api, certificate, run } from './control_plane.js';

export const statusOf = (podIP, isReady) => ({
  status: { phase: 'Running', podIP, podIPs: [{ ip: podIP }], conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] },
});

const hostLines = new Map(); // by namespace
let podCount = 0;

// Gives the programs of the folder `programs` to pods whose image has this tag, where their user may run them.
export const addImage = (tag, programs) => {
  mkdirSync(`/run/images/${tag}`, { recursive: true });
  for (const name of ['grapevine', 'vinectl']) copyFileSync(`${programs}/${name}`, `/run/images/${tag}/${name}`);
};
addImage('default', BIN);
const programsOf = ({ image }) => [image.split(':').at(-1), 'default'].map((tag) => `/run/images/${tag}`).find(existsSync);
writeFileSync('/run/ca.crt', certificate.cert);

export class Kubelet {
  pods = new Map(); // by uid: { name, ip, url, metrics, key, child, log, isReady, hasEnded }; `key` is the chart's read-only one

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
    for (const { name, secret, configMap } of spec.volumes.filter((volume) => volume.secret ?? volume.configMap)) {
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

  // A claim outlives its pods. As kubelet does, this gives a volume to the fsGroup, and by default all its files too.
  #prepareWritable({ name, persistentVolumeClaim: claim }, uid, { fsGroup, fsGroupChangePolicy }) {
    const folder = claim ? `/run/claims/${this.namespace}/${claim.claimName}` : `/run/pods/${uid}/${name}`;
    mkdirSync(folder, { recursive: true });
    chownSync(folder, 0, fsGroup);
    chmodSync(folder, 0o2775);
    if (fsGroupChangePolicy !== 'OnRootMismatch') readdirSync(folder).forEach((file) => chmodSync(`${folder}/${file}`, 0o660));
    return folder;
  }

  async #start({ metadata: { name, uid }, spec }) {
    const [container] = spec.containers;
    const ip = `192.0.2.${++podCount}`; // an EndpointSlice takes no address of 127.0.0.0/8
    await run('ip', 'address', 'add', `${ip}/32`, 'dev', 'lo'); // so that vinectl calls from the pod's own address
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
    const mounts = container.volumeMounts.flatMap(({ name: volumeName, mountPath }) => {
      const volume = spec.volumes.find((one) => one.name === volumeName);
      if (volume.projected) return [];
      const source = volume.emptyDir || volume.persistentVolumeClaim ? this.#prepareWritable(volume, uid, spec.securityContext)
        : `-o ro /run/pods/${uid}/${volumeName}`;
      return `mkdir -p ${mountPath}; mount --bind ${source} ${mountPath};`;
    });
    const { runAsUser, runAsGroup, fsGroup } = spec.securityContext;
    const asUser = ['setpriv', `--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`];
    const pod = launch(PROCESS, 'unshare', ['--mount', 'sh', '-ec', `mount -t tmpfs tmpfs /var/lib; ${mounts.join('')} exec "$@"`, 'sh',
      ...asUser, `${programsOf(container)}/grapevine`, ...container.args], { env });
    // As `kubectl exec POD -- vinectl`, but for the address, since the pods share one loopback interface.
    pod.vinectl = (...words) => run('nsenter', '--mount', '--target', pod.child.pid, ...asUser,
      `${programsOf(container)}/vinectl`, '--endpoint', pod.url, ...words);
    const urlOf = (port) => `http://${ip}:${container.ports.find((other) => other.name === port).containerPort}`;
    const probe = (kind) => fetch(urlOf(container[kind].httpGet.port) + container[kind].httpGet.path)
      .then((answer) => answer.ok, () => false);
    Object.assign(pod, { name, ip, probe, url: urlOf('http'), metrics: urlOf('admin') });
    const keyFile = `/run/pods/${uid}/control-plane-api-keys/read-only.key`;
    if (existsSync(keyFile)) pod.key = readFileSync(keyFile, 'utf8');
    pod.ended.then(() => { pod.hasEnded = true; });
    this.pods.set(uid, pod);
  }

  async #syncPod(object) {
    const { name, uid, deletionTimestamp } = object.metadata;
    // A running pod keeps the files of a ConfigMap or Secret that was deleted.
    await this.#writeVolumes(object).catch((error) => { if (!this.pods.has(uid)) throw error; });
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
