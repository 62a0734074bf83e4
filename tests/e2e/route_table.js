// Every route of a node and of its engines, from the pages that the tables generate. `access` says who may call it.
import { readFileSync } from 'node:fs';

const reference = (name) => readFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), 'utf8');
const filled = (path) => path.replaceAll(/\{\w+\}/g, 'x_1').replace('*', 'other');

export const OWN_ROUTES = Object.entries(JSON.parse(reference('openapi.json')).paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, { 'x-access': access, 'x-charge': charge }]) =>
    ({ method: method.toUpperCase(), path: filled(path), access, charge, isOwn: true })));

// A path that is closed to tenants is tried with GET.
export const ENGINE_ROUTES = [
  ...[...reference('paths.md').matchAll(/^\| `(\/[^`]*)` \| \w+ \| ([^|]*) \| \w+ \|/gm)].flatMap(([, path, methods]) =>
    (methods.match(/GET|POST|PUT|DELETE/g) ?? [undefined]).map((method) =>
      ({ method: method ?? 'GET', path: filled(path), access: method ? 'inference' : 'client', charge: 'request' }))),
  { method: 'POST', path: '/not/known', access: 'client' },
  { method: 'POST', path: '/v1/load_lora_adapter', access: 'change' },
  { method: 'POST', path: '/sleep', access: 'change' },
].filter(({ method, path }) => !OWN_ROUTES.some((own) => own.method === method && own.path === path));
