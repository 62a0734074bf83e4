// A node that believes it is in a container, and an engine that takes bodies of any size. The files of the control
// group lie in a mount namespace of the node's own, so no kernel enforces them: the tests read the peak of its memory.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { BIN, startReadyNode } from './cluster.js';
import { answerProbe, listen } from './servers.js';

export const MiB = 1024 * 1024;

const UNSHARE = ['--map-root-user', '--mount'];
const MOUNT = 'mount -t tmpfs none /sys/fs/cgroup';
// For the option `skip` of a test.
export const noNamespace = spawnSync('unshare', [...UNSHARE, 'sh', '-c', MOUNT]).status !== 0
  && 'this system allows no mount namespace';

export const memoryFiles = (version, bytes) =>
  (version === 1 ? { 'memory/memory.limit_in_bytes': bytes } : { 'memory.max': bytes });

// A node with default options, which the words of `wrapper` run.
export const startBy = (t, wrapper, flags) =>
  startReadyNode(t, { command: [...wrapper, `${BIN}/grapevine`], hasDefaults: true }, '--access-log', 'off', ...flags);

export const startInContainer = (t, files, flags) => {
  const writes = Object.entries(files).map(([name, text]) => `echo '${text}' >/sys/fs/cgroup/${name}`);
  const script = [MOUNT, 'mkdir /sys/fs/cgroup/memory /sys/fs/cgroup/cpu', ...writes, 'exec "$@"'].join(' && ');
  return startBy(t, ['unshare', ...UNSHARE, 'sh', '-c', script, 'sh'], flags);
};

// A size from /proc/PID/status: VmHWM is the peak of the resident memory, and VmRSS what is resident now.
export const bytesOf = (node, field) =>
  1024 * Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readFileSync(`/proc/${node.child.pid}/status`, 'utf8'))[1]);

// `count` engines. They read each POST to its end, and pass its response to `sink.answer`, which a test may replace.
export const startSink = async (t, count = 1) => {
  const finish = (response) => response.setHeader('content-type', 'application/json').end('{"choices":[]}');
  const sink = { urls: [], finish, answer: finish };
  const serve = (request, response) => {
    if (request.method === 'POST') request.on('end', () => sink.answer(response)).on('error', () => {}).resume();
    else answerProbe(request, response, { id: 'm' });
  };
  while (sink.urls.length < count) sink.urls.push(await listen(t, serve));
  return sink;
};
