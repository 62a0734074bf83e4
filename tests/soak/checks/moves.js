// Only a session that has been at another worker moves. Whether a move pays depends on timing, and is not checked.
import assert from 'node:assert/strict';
import { whileDrained } from '../faults.js';
import { TURN_COUNT } from '../features.js';
import { randomOf, wordsOf } from '../random.js';

// Together these sessions fit into an engine of `small` at first, and outgrow it after a few turns.
const SESSION_COUNT = 6;
const OPENING_TOKENS = 450;
const MESSAGE_TOKENS = 20;

// A round loads the engines evenly, so it has few moves. These sessions begin while one of two engines is drained.
export const crowdOneEngine = async (soak) => {
  const random = randomOf(soak.seed, 'moves');
  const message = (role, tokens = MESSAGE_TOKENS) => ({ role, content: wordsOf(random, tokens) });
  const histories = Array.from({ length: SESSION_COUNT }, () => [message('user', OPENING_TOKENS)]);
  const plain = { api: 'chat', name: 'small', caller: 'beta', manner: 'patient', mistake: 'none', mayWaitBriefly: false };
  const play = async (turn) => {
    for (const history of histories) {
      await soak.exchange({ ...plain, turn, members: { messages: [...history], max_tokens: 4 } });
      history.push(message('assistant'), message('user'));
    }
  };
  await whileDrained(soak.cluster, soak.cluster.engines.find(({ model }) => model === 'small'), random, () => play(0));
  for (let turn = 1; turn < TURN_COUNT; turn++) await play(turn);
};

// All turns of a conversation begin with the same text, in every API.
const openingOf = ({ body }) => body.prompt ?? body.text ?? (body.messages ?? body.input)[0].content ?? body.input[0];

// The line of a request that has failed or was retried may not name every worker that was chosen for it.
const namesAllWorkers = (line) => line?.outcome === 'ok' && line.retries === 0;

// A session also moves between the data-parallel ranks of one worker, which only the engine's ledger shows.
const placeOf = (jobs, url) => `${url}@${jobs.findLast((job) => job.url === url)?.rank ?? ''}`;

export const isMove = (line) => [line?.rule, line?.prefill_rule].includes('move');

export class Moves {
  turns = new Map(); // of all rounds, by the opening of their conversation

  // Turns overlap, so all of a round are added before one is checked.
  add({ request, jobs, lines: [line] }) {
    const opening = openingOf(request);
    if (!this.turns.has(opening)) this.turns.set(opening, []);
    const workers = namesAllWorkers(line) ? [line.worker, line.prefill].filter(Boolean).map((url) => placeOf(jobs, url))
      : ['unknown'];
    this.turns.get(opening).push({ id: request.id, turn: request.turn, workers });
  }

  check({ request, jobs, lines: [line] }) {
    if (!isMove(line) || !namesAllWorkers(line)) return;
    assert.ok(line.session, 'a request without a session has moved');
    if (line.rule === 'move') {
      assert.equal(line.policy, 'prefix_cost', 'the policy of a move');
      assert.ok(line.eligible > 1, `it has moved among ${line.eligible} of ${line.key}`);
    }
    const target = placeOf(jobs, line.rule === 'move' ? line.worker : line.prefill);
    // Only the turns of crowdOneEngine() are sure to be placed in their order.
    const earlier = this.turns.get(openingOf(request))
      .filter(({ id, turn }) => (turn === undefined ? id !== request.id : turn < request.turn));
    assert.ok(earlier.some(({ workers }) => workers.some((worker) => worker !== target)),
      `it has moved to ${target}, though none of its ${earlier.length} earlier turns was elsewhere`);
  }
}
