// The arguments that tests/gateways/run passes on.
import { parseArgs } from 'node:util';

const type = 'string';
export const { values: options, positionals: groups } = parseArgs({
  allowPositionals: true,
  options: {
    'gateway-api': { type },
    'envoy-gateway': { type },
    envoy: { type },
    set: { type, multiple: true, default: [] },
    'lag-ms': { type, default: '2000' },
  },
});

// How late a gateway learns of a change in the Kubernetes API.
export const LAG_MS = Number(options['lag-ms']);
