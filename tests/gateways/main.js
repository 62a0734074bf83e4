// Runs each group of scenarios with HTTP/1.1 and with HTTP/2 between gateways and nodes. Started by tests/gateways/run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startControlPlane, stopControlPlane } from '../helm/control_plane.js';
import { groups, options } from './options.js';
import { bodies } from './scenarios/bodies.js';
import { idle, race } from './scenarios/connections.js';
import { early } from './scenarios/early.js';
import { requests } from './scenarios/requests.js';
import { restart } from './scenarios/restart.js';
import { waits } from './scenarios/waits.js';
import { installDefinitions, startSite } from './site.js';

// The rows run side by side, and the groups of a row one after another.
const ROWS = [{ bodies, race, requests }, { restart, early, idle }, { waits }];
const names = ROWS.flatMap(Object.keys);
assert.ok(groups.every((name) => names.includes(name)), `the groups are: ${names.join(', ')}`);

test('behind a gateway', { concurrency: true }, async (all) => {
  all.after(stopControlPlane);
  await startControlPlane('--watch-cache=false'); // with that cache and conda-forge's old etcd, new watches get no events
  await installDefinitions();
  if (!options.envoy) await all.test('Envoy', { skip: 'it is neither in $PATH nor in $ENVOY' });
  await Promise.all(ROWS.flatMap((row) => ['http1', 'h2c'].map(async (protocol) => {
    for (const name of Object.keys(row).filter((one) => groups.length === 0 || groups.includes(one))) {
      await all.test(`${name}, ${protocol}`, { timeout: 900000 }, (t) =>
        row[name](t, (engines, config) => startSite(t, { namespace: `${name}-${protocol}`, protocol, engines, config })));
    }
  })));
});
