// Nodes with tenants and an access log, for the tests of bills, reservations and isolation.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after } from 'node:test';
import { startRouter, until } from './programs.js';

const folder = mkdtempSync(`${tmpdir()}/grapevine-tenancy-`);
after(() => rmSync(folder, { recursive: true }));
let count = 0;

export const model = 'mock-model';
export const textOf = (tokens) => 'vine'.repeat(tokens);
export const fast = ['--prefill-tps', '0', '--decode-ms', '1', '--per-running-ms', '0'];

// Any name in the header `x-tenant` is a tenant, so that each case can have a fresh limit. `a` and `b` have keys.
// `seed` is a node of the cluster to join, or null.
export const startNode = async (seed, ...flags) => {
  const log = `${folder}/${++count}.log`;
  const node = await startRouter('--log-json', '--access-log', log, '--trust-tenant-header', '--tenant-header-name',
    'x-tenant', '--tenant-api-keys', 'a:key-a', 'b:key-b', '--api-key', 'key-all', '--node-name', `node-${count}`,
    '--enable-mesh', '--mesh-host', '127.0.0.1', '--mesh-port', '0', ...(seed ? ['--seeds', seed.mesh] : []),
    '--drain-settle-secs', '0', ...flags);
  await until('readiness', async () => (await fetch(`${node.url}/readiness`)).ok);
  // A body that is a FormData or a string is sent as it is. Without one, the method is GET.
  node.send = async (tenant, path, body, options = {}) => {
    const id = `request-${++count}`;
    const identity = { authorization: `Bearer key-${['a', 'b'].includes(tenant) ? tenant : 'all'}` };
    const response = await fetch(node.url + path, {
      method: body === undefined ? 'GET' : 'POST',
      body: body?.constructor === Object ? JSON.stringify({ model, ...body }) : body,
      headers: { ...identity, ...(tenant && { 'x-tenant': tenant }), 'x-request-id': id },
      ...options,
    });
    return Object.assign(response, { id });
  };
  node.linesOf = ({ id }) => readFileSync(log, 'utf8').split('\n').slice(0, -1).map((line) => JSON.parse(line))
    .filter((line) => line.request_id === id);
  // What a request was billed, as [prompt, output, estimated], once it has `lineCount` access lines.
  node.billOf = async (response, lineCount = 1) => {
    const line = await until('the access line', () => node.linesOf(response)[lineCount - 1]);
    return [line.prompt_tokens, line.output_tokens, line.estimated ?? ''];
  };
  node.bill = async (tenant, path, body) => {
    const response = await node.send(tenant, path, body);
    const text = await response.text();
    if (response.status !== 200) throw new Error(`${path}: ${response.status} ${text}`);
    return node.billOf(response);
  };
  return node;
};

export const startCluster = async (...flags) => {
  const first = await startNode(null, ...flags);
  return [first, ...await Promise.all([1, 2].map(() => startNode(first, ...flags)))];
};

// The paths to which a tenant may POST, each with what it computes, from the reference that the route table generates.
export const routes = [...readFileSync(new URL('../../docs/reference/paths.md', import.meta.url), 'utf8')
  .matchAll(/^\| `(\/[^`]*)` \| \w+ \| [^|]*POST[^|]* \| (\w+) \|/gm)]
  .map(([, path, computes]) => ({ path: path.replace('{id}', 'resp_1'), computes }));
