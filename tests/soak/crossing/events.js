// What happens while the requests of a scene are stalled. An event calls `release` when the engines may go on, which it does
// about when the node acts, so that either may come first. It undoes itself once the promise `ended` says that all requests are over.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { reload } from '../faults.js';
import { eventually } from '../programs.js';

// Times are short, so that a scene reaches them.
export const TIMES = {
  worker_silence_timeout_secs: 0.5,
  stream_idle_timeout_secs: 1.5,
  request_timeout_secs: 4,
  drain_timeout_secs: 0.2,
  drain_settle_secs: 0.1,
  shutdown_grace_period_secs: 0.4,
  sse_keepalive_secs: 0.3,
};

const CHANGES = [{ policy: 'round_robin' }, { policy: 'cache_aware' }, { stream_usage: 'all' }, {}];

const idOf = async (node, { url }) => (await node.admin('GET', '/workers')).workers.find((worker) => worker.url === url).id;
const oneOfEach = (relays, random) => [...new Map(random.shuffled(relays).map((relay) => [relay.engine, relay])).values()];

export const EVENTS = {
  async nothing() {},
  // The node ejects a worker that responds to nothing, and moves its requests.
  async move({ relays }, { random }) {
    await Promise.all(oneOfEach(relays, random).map(async (relay) => {
      await (relay.frozen = sleep(random.between(900, 2200)));
      relay.frozen = null;
    }));
  },
  async drain({ relays, peer }, { random, release, ended }) {
    const paths = [];
    for (const relay of oneOfEach(relays, random)) paths.push(`/grapevine/v1/drained/${await idOf(peer, relay)}`);
    for (const path of paths) await peer.admin('PUT', path);
    await sleep(random.between(200, 1200));
    release();
    await ended;
    for (const path of paths) await peer.admin('DELETE', path);
  },
  reload: (stage, { random }) => reload(stage, random.oneOf(CHANGES)),
  async cancel(stage, { random, exchanges, release }) {
    setTimeout(release, random.between(0, 200));
    await Promise.all(exchanges.filter(() => random.chance(0.5)).map((exchange) => sleep(random.between(0, 300)).then(exchange.leave)));
  },
  async shutdown({ node }, { random, release, ended }) {
    setTimeout(release, random.between(100, 900));
    assert.equal(await node.run.end('SIGTERM'), 0, `the exit code of the node; see ${node.path}.log`);
    await ended;
    await node.start();
  },
  // The node's own routes wait for engines much longer, and no option shortens that.
  timeout: (stage, { exchanges }) => Promise.all(exchanges.filter(({ attempts }) => attempts.length > 0).map(({ ended }) => ended)),
};

// Each change gives every thread of the node a new view of the workers.
export const changeWorkers = async ({ peer, relays, spare }, random) => {
  const relay = random.oneOf(relays);
  await peer.admin('PATCH', `/workers/${await idOf(peer, relay)}`, { labels: { mood: `m${random.between(1, 99)}` } });
  if (random.chance(0.8)) return;
  spare.isListed = !spare.isListed;
  await eventually(async () => (spare.isListed ? peer.admin('POST', '/workers', { url: spare.url })
    : peer.admin('DELETE', `/workers/${await idOf(peer, spare)}`)));
};
