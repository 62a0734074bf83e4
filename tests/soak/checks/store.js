// Few conversations of a round come to both engines of the shared KV store. These do, while it fails and after that.
import { whileDrained } from '../faults.js';
import { randomOf, wordsOf } from '../random.js';

const SESSION_COUNT = 4;
const PLAIN = { api: 'chat', name: 'native', caller: 'beta', manner: 'patient', mistake: 'none', mayWaitBriefly: false };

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
      for (const [turn, member] of members.entries()) await whileDrained(cluster, member, random, () => play(histories, turn));
    }
  });
};
