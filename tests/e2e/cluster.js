// A small cluster and its overview, for the tests of the dashboard.
import { startRouter, until } from './programs.js';

export const bearer = (key) => (key ? { authorization: `Bearer ${key}` } : {});

// `seed` is a node of the cluster to join, or null.
export const startNode = (name, seed, ...flags) => startRouter('--node-name', name, '--enable-mesh',
  '--mesh-host', '127.0.0.1', '--mesh-port', '0', ...(seed ? ['--seeds', seed.mesh] : []),
  '--drain-settle-secs', '0', '--dashboard-window-secs', '3600', '--dashboard-timeout-secs', '30', ...flags);

export const overviewOf = async (node, key) =>
  (await fetch(`${node.metrics}/grapevine/v1/overview`, { headers: bearer(key) })).json();

// The first overview of which `condition` holds.
export const overviewWhen = async (node, condition, key) => {
  let overview;
  await until(String(condition), async () => condition(overview = await overviewOf(node, key)));
  return overview;
};

export const chat = async (node, { model = 'mock-model', content = 'vine '.repeat(400), headers, ...more } = {}) => {
  const body = JSON.stringify({ model, max_tokens: 2, messages: [{ role: 'user', content }], ...more });
  const response = await fetch(`${node.url}/v1/chat/completions`, { method: 'POST', headers, body });
  return { status: response.status, text: await response.text() };
};

export const fail = (engine, count) =>
  fetch(`${engine.url}/_mock/fault`, { method: 'POST', body: JSON.stringify({ kind: 'error', status: 500, count }) });
