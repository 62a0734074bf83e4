// Nodes with tenants and an access log, for the tests of bills, reservations and isolation.
import { readFileSync } from 'node:fs';
import { startReadyCluster } from './cluster.js';
import { jsonLinesOf, makeFolder } from './files.js';
import { until } from './until.js';
import { sharedKey } from './views.js';

let count = 0;

export const model = 'mock-model';
export const textOf = (tokens) => 'vine'.repeat(tokens);
export const fast = ['--prefill-tps', '0', '--decode-ms', '1', '--per-running-ms', '0'];

// Any name in the header `x-tenant` is a tenant, so that each case can have a fresh limit. `a` and `b` have keys.
const flagsWith = (log) => ['--log-json', '--access-log', log, '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
  '--tenant-api-keys', 'a:key-a', 'b:key-b', ...sharedKey('key-all')];

const addMethods = (node, log) => {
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
  node.linesOf = ({ id }) => jsonLinesOf(log, `"request_id":"${id}"`);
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

const start = async (t, nodeCount, flags) => {
  const logs = makeFolder();
  const nodes = await startReadyCluster(t, nodeCount, (name) => [...flagsWith(`${logs}/${name}`), ...flags]);
  return nodes.map((node) => addMethods(node, `${logs}/${node.name}`));
};

export const startTenantCluster = (t, ...flags) => start(t, 3, flags);
export const startTenantNode = async (t, ...flags) => (await start(t, 1, flags))[0];

// The paths to which a tenant may POST, each with what it computes, from the reference that the route table generates.
export const routes = [...readFileSync(new URL('../../docs/reference/paths.md', import.meta.url), 'utf8')
  .matchAll(/^\| `(\/[^`]*)` \| \w+ \| [^|]*POST[^|]* \| (\w+) \|/gm)]
  .map(([, path, computes]) => ({ path: path.replace('{id}', 'resp_1'), computes }));
