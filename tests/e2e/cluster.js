// The cluster launcher of all JavaScript tests: mock engines, nodes and clusters, on loopback ports that the kernel
// chooses. Each ends with its owner `t` (see programs.js). A flag of the caller overrides the same flag of the launcher.
//
// The flags of an engine or a node may begin with an object of settings:
//   programs     the folder of the binaries; the default is BIN
//   command      the words that run the binary, if it needs a wrapper or has another name
//   env          variables to add to the environment
//   hasDefaults  the node keeps the product's thread count and drain time, or those of its configuration file
//   isRingless   an earlier release does not get the user's key ring, and so runs as it would for its users
// Other settings are passed to launch().
import { execFileSync } from 'node:child_process';
import { existsSync, linkSync, mkdirSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { makeFile } from './files.js';
import { ENVIRONMENT, launch, printed } from './programs.js';
import { awaitMembers, awaitReady, awaitWorkers } from './views.js';

export const BIN = resolve(process.env.GV_BIN ?? fileURLToPath(new URL('../../build/dev/bin', import.meta.url)));

// GV_RELEASES is the folder that tools/build-releases fills. A test that runs a release has needsRelease() as its options.
export const releaseOf = (version) => `${process.env.GV_RELEASES}/${version}/bin`;
export const needsRelease = (version) => ({ skip: !existsSync(releaseOf(version)) && `needs release ${version} in GV_RELEASES` });

// With these settings a node shuts down in good order after its test, so that a sanitizer can look for leaks.
export const GRACEFUL = { lastSignal: 'SIGTERM' };

export const MESH = ['--enable-mesh', '--mesh-host', '127.0.0.1', '--mesh-port', '0'];
const LOOPBACK = ['--host', '127.0.0.1', '--port', '0', '--prometheus-host', '127.0.0.1', '--prometheus-port', '0'];
const LIGHTWEIGHT = ['--threads', '1', '--drain-settle-secs', '0'];
// However slowly a test runs, the overview forgets none of its requests and waits for the reports of all nodes.
export const PATIENT_OVERVIEW = ['--dashboard-window-secs', '3600', '--dashboard-timeout-secs', '30'];

// The flags of a node that joins the cluster of the node `seed`, or founds one if there is no seed.
export const inMesh = (name, seed) => ['--node-name', name, ...MESH, ...(seed ? ['--seeds', seed.mesh] : [])];

// The path of the ring that nodes use without --mesh-keyring. If none has made it yet, it is made as they would.
export const userRing = () => {
  const path = `${ENVIRONMENT.XDG_STATE_HOME}/grapevine/mesh.keys`;
  if (existsSync(path)) return path;
  const keys = execFileSync(`${BIN}/vinectl`, ['keys', 'generate'], { env: ENVIRONMENT, stdio: 'pipe' });
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  try {
    linkSync(makeFile(`${keys}fingerprint ${Buffer.alloc(32).toString('base64')}\n`), path);
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  return path;
};

// 0.7.0 does not look for that ring itself.
const lacksRing = ({ programs = BIN, isRingless }, flags) => programs !== BIN && !isRingless &&
  flags.some((flag) => ['--enable-mesh', '--seeds'].includes(flag)) &&
  !flags.some((flag) => ['--mesh-keyring', '--mesh-insecure'].includes(flag));

const withSettings = (given) => (typeof given[0] === 'object' ? given : [{}, ...given]);

const launchBinary = (t, name, { programs = BIN, command = [`${programs}/${name}`], env, ...options }, flags) =>
  launch(t, command[0], [...command.slice(1), ...flags], { env: { ...ENVIRONMENT, ...env }, ...options });

// With --count, one process is several engines. `url` is the first of their `urls`.
export const startEngine = async (t, ...given) => {
  const [settings, ...flags] = withSettings(given);
  const engine = launchBinary(t, 'mockworker', settings, ['--port', '0', ...flags]);
  const [line] = await printed(engine, /ready on .*\n/);
  const urls = line.match(/\S+:\d+/g).map((address) => `http://${address}`);
  return Object.assign(engine, { url: urls[0], urls });
};

// Returns at once, for tests in which the node may refuse to start.
export const launchNode = (t, ...given) => {
  const [{ hasDefaults, ...settings }, ...flags] = withSettings(given);
  const ring = lacksRing(settings, flags) ? ['--mesh-keyring', userRing()] : [];
  return launchBinary(t, 'grapevine', settings, [...LOOPBACK, ...(hasDefaults ? [] : LIGHTWEIGHT), ...ring, ...flags]);
};

// Returns when the node listens: at `url` for clients, at `metrics` for operators, and at `mesh` for other nodes.
// `key` is its sharedKey(), if it has one.
export const startNode = async (t, ...given) => {
  const node = launchNode(t, ...given);
  const [, name, http, mesh, metrics] = await printed(node, /node (\S+) http=(\S+) mesh=(\S+) metrics=(\S+)\n/);
  const key = given.includes('--api-key') && (given.includes('--admin-access') || given[0].env?.GRAPEVINE_ADMIN_ACCESS)
    ? given[given.indexOf('--api-key') + 1] : undefined;
  return Object.assign(node, { name, key, url: `http://${http}`, metrics: `http://${metrics}`, mesh });
};

// Returns when the node and all its workers are ready.
export const startReadyNode = async (t, ...given) => {
  const node = await startNode(t, ...given);
  await awaitReady(node);
  return node;
};

// Returns when the node knows the models of `engines`, which may be none.
export const startNodeFor = async (t, engines, ...given) => {
  const urls = engines.flatMap((engine) => engine.urls ?? engine.url);
  const node = await startNode(t, ...given, ...(urls.length > 0 ? ['--worker-urls', ...urls] : []));
  await awaitWorkers(node, urls.length);
  return node;
};

export const startMember = (t, name, seed, ...flags) => startNode(t, ...inMesh(name, seed), ...PATIENT_OVERVIEW, ...flags);

// Starts the nodes a, b, c and so on, and returns them when each knows all others. `flags` is a list, or a function
// that makes the list from a node's name.
export const startCluster = async (t, count, flags) => {
  const start = (name, seed) => startMember(t, name, seed, ...(Array.isArray(flags) ? flags : flags(name)));
  const first = await start('a');
  const nodes = [first, ...await Promise.all([...'bcdefgh'].slice(0, count - 1).map((name) => start(name, first)))];
  await awaitMembers(nodes);
  return nodes;
};

export const startReadyCluster = async (t, count, flags) => {
  const nodes = await startCluster(t, count, flags);
  await Promise.all(nodes.map(awaitReady));
  return nodes;
};
