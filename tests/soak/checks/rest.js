// What must hold while no request is under way: gauges are zero, nodes agree, memory has not grown.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';

const IDLE_GAUGES = ['gv_client_connections', 'gv_client_queued_bytes', 'gv_exchanges', 'gv_http2_connections',
  'gv_worker_requests_active', 'gv_worker_queued_prompt_bytes', 'gv_admission_running', 'gv_admission_waiting',
  'gv_queue_waiting', 'gv_queue_longest_wait_seconds', 'gv_requests_awaiting_worker', 'gv_stream_continuation_bytes',
  'gv_idle_upstreams', 'gv_log_lines_lost_total'];

export const samplesOf = async (node) => [...(await node.admin('GET', '/metrics')).matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)]
  .map(([line, name, labels = '', value]) => ({ line, name, labels, value: Number(value) }));

export const checkGauges = async (node) => {
  const busy = (await samplesOf(node)).filter(({ name, value }) => IDLE_GAUGES.includes(name) && value !== 0);
  assert.deepEqual(busy.map(({ line }) => line), [], `gauges of ${node.name}`);
  const { workers } = await node.admin('GET', '/grapevine/v1/workers');
  assert.deepEqual(workers.filter(({ sequences }) => sequences > 0), [], `sequences at ${node.name}`);
};

export const checkWorkers = async (node) => {
  const { workers } = await node.admin('GET', '/workers');
  const known = workers.filter((worker) => worker.is_healthy).map((worker) => `${worker.url} ${worker.runtime_type}`);
  const due = node.cluster.engines.map(({ url, kind }) => `${url} ${kind}`);
  assert.deepEqual(known.sort(), due.sort(), `the ready workers of ${node.name}`);
};

// vinectl compares the options, the workers, the digests of the operations and those of the prefix trees.
export const checkAgreement = async ({ tools, folder, nodes }) => {
  const flags = ['--endpoint', nodes[0].adminUrl, '--api-key-file', `${folder}/admin.key`, 'diff', '--deep'];
  const [error, said] = await new Promise((resolve) => execFile(`${tools}/vinectl`, flags, (...all) => resolve(all)));
  assert.ok(!error, `the nodes differ:\n${said || error}`);
  const digests = await Promise.all(nodes.map((node) => node.admin('GET', '/grapevine/v1/digest?deep=1')));
  assert.equal(new Set(digests.map(({ digest, deep }) => `${digest} ${deep}`)).size, 1, JSON.stringify(digests));
};

// What the node has allocated, by kind, and its open files.
export const memoryOf = async (node) => Object.fromEntries((await samplesOf(node))
  .filter(({ name }) => ['gv_memory_bytes', 'process_open_fds'].includes(name))
  .map(({ labels, value }) => [/"(\w+)"/.exec(labels)?.[1] ?? 'files', value]));

// How much more than after the first round a node may hold. The margins do not grow with the number of rounds, so a
// longer soak finds a smaller leak.
const KIB = 1024;
const MARGINS = {
  general: 512 * KIB, // metrics with labels that no request had before
  buffer: 64 * KIB,
  exchange: 1024 * KIB, // each loop keeps its scratch buffers at the largest size that it needed
  trie: 1024 * KIB, // the trees fill up to --max-tree-size
  fleet: 256 * KIB,
  gossip: 24 * 1024 * KIB, // the operations of the last ten minutes, up to 8 MiB of each node
  net: 64 * KIB,
  files: 8, // connections to engines and to other nodes
};

// A node keeps the options of before each reload until it ends.
const RELOAD_BYTES = 16 * KIB;

export const checkMemory = async (node, before) => {
  const margins = { ...MARGINS, general: MARGINS.general + node.cluster.reloadCount * RELOAD_BYTES };
  const now = await memoryOf(node);
  const grown = Object.keys(now).filter((kind) => !(now[kind] <= before[kind] + margins[kind]));
  assert.deepEqual(grown.map((kind) => `${kind}: from ${before[kind]} to ${now[kind]}`), [], `memory of ${node.name}`);
  return now;
};

export const checkSanitizers = (node) => {
  if (!existsSync(`${node.path}.log`)) return; // it was never started
  const [report] = /^.*(Sanitizer|runtime error|assertion).*$/m.exec(readFileSync(`${node.path}.log`, 'utf8')) ?? [];
  assert.ok(!report, `${node.path}.log says: ${report}`);
};
