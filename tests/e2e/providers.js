// A provider that a test writes itself, and nodes that use it as the model "cloud".
import { makeFile } from './files.js';
import { listen, sendJson } from './servers.js';
import { OPERATOR_KEY, bearer } from './views.js';

export const KEY = 'sk-of-the-provider';

// All requests are in `got`, and `answer` may be replaced.
export const startProvider = async (t) => {
  const provider = { got: [], answer: (request, response) => sendJson(response, 200, { model: 'theirs' }) };
  provider.url = await listen(t, async (request, response) => {
    request.text = Buffer.concat(await request.toArray()).toString();
    provider.got.push(request);
    provider.answer(request, response);
  });
  return provider;
};

export const flagsFor = (url, key = KEY) => ['--provider', `p=${url}`, '--provider-model', 'cloud=p:theirs',
  '--provider-api-key-file', `p=${makeFile(key)}`, '--allow-providers-without-tenant'];

export const admin = (node, path, method) =>
  fetch(`${node.metrics}/grapevine/v1/${path}`, { method, headers: bearer(OPERATOR_KEY) });

export const stateOf = async (node, name = 'cloud') =>
  (await (await admin(node, 'providers')).json()).providers.flatMap(({ models }) => models).find((model) => model.name === name);
