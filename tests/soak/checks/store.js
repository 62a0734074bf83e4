// Few conversations of a round come to both engines of the shared KV store. These do, while it fails and after that.
import assert from 'node:assert/strict';

import { whileDrained } from '../faults.js';
import { eventually } from '../programs.js';
import { randomOf, wordsOf } from '../random.js';

const SESSION_COUNT = 4;
const PLAIN = { api: 'chat', name: 'native', caller: 'beta', manner: 'patient', mistake: 'none', mayWaitBriefly: false };

// An engine that returns from a drain gets no request before its health checks have passed.
const atTheOther = (cluster, drained, random, action) => whileDrained(cluster, drained, random, async () => {
  const urls = cluster.engines.filter(({ model }) => model === drained.model).map(({ url }) => url);
  for (const node of cluster.nodes) {
    await eventually(async () => {
      const ready = (await node.admin('GET', '/workers')).workers.filter((worker) => worker.is_healthy && urls.includes(worker.url));
      assert.ok(ready.length === 1 && ready[0].url !== drained.url, `one other engine is ready at ${node.name}`);
    });
  }
  await action();
});

export const moveThroughStore = async (soak) => {
  const { cluster } = soak;
  const random = randomOf(soak.seed, 'store');
  const message = (role, tokens) => ({ role, content: wordsOf(random, tokens) });
  const [outsider, ...members] = cluster.engines.filter(({ model }) => model === PLAIN.name);
  const play = async (histories, turn) => {
    for (const history of histories) {
      await soak.exchange({ ...PLAIN, turn, members: { messages: [...history], max_tokens: 4 } });
      history.push(message('assistant', 20), message('user', 20));
    }
  };
  await whileDrained(cluster, outsider, random, async () => {
    for (const failed of [true, false]) {
      await members[0].control('store', { failed });
      const histories = Array.from({ length: SESSION_COUNT }, () => [message('user', 600)]);
      for (const [turn, member] of members.entries()) await atTheOther(cluster, member, random, () => play(histories, turn));
    }
  });
};

// The same for the two engines that pull from each other.
export const moveByPulls = async (soak) => {
  const { cluster } = soak;
  const random = randomOf(soak.seed, 'pulls');
  const [first, second, ...others] = cluster.engines.filter(({ model }) => model === 'large');
  const prompts = Array.from({ length: SESSION_COUNT }, () => wordsOf(random, 600));
  const play = async () => {
    for (const content of prompts) {
      await soak.exchange({ ...PLAIN, name: 'large', turn: 0, members: { messages: [{ role: 'user', content }], max_tokens: 4 } });
    }
  };
  const playAtBoth = async () => {
    for (const peer of [first, second]) await atTheOther(cluster, peer, random, play);
  };
  await others.reduce((action, other) => () => whileDrained(cluster, other, random, action), playAtBoth)();
  assert.ok((await (await fetch(`${first.url}/_mock/stats`)).json()).pulled_tokens > 0, 'no prefix was pulled');
};
