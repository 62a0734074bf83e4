// A turn with reasoning, text and two calls is broken after each of its events in turn, behind a real router.
// The requests have no temperature, so the router must continue the answer, and cannot ask for it again.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNode } from './cluster.js';
import { APIS, control, essenceOf, isError, logOf, saidIn, stream } from './turns.js';
import { until } from './until.js';
import { workersOf } from './views.js';

const turn = { reasoning: 'Is é so?', text: 'It is.', calls: [{ name: 'f', arguments: { a: 1 } }, { name: 'f' }] };

const start = async (t, ...flags) => {
  const engine = await startEngine(t, '--speed', '0', '--count', '2', ...flags);
  const router = await startNode(t, '--worker-urls', ...engine.urls, '--disable-circuit-breaker',
    '--retry-initial-backoff-ms', '1', '--retry-max-backoff-ms', '1', '--retry-budget-ratio', '1');
  await until('two known engines', async () => {
    const workers = await workersOf(router);
    return workers.length === 2 && workers.every((one) => one.is_healthy && one.runtime_type === flags[1]);
  });
  return { engine, router };
};

// What a stream has before its error is a beginning of the answer, with no half of a call.
const checkFailed = (api, events, undisturbed) => {
  const [said, all] = [saidIn(events), saidIn(undisturbed)];
  essenceOf(events);
  assert.ok(all.reasoning.startsWith(said.reasoning) && all.text.startsWith(said.text), JSON.stringify(said));
  assert.ok(['', '{"a": 1}', all.arguments].includes(said.arguments), said.arguments);
  const end = events.slice(events.findIndex(isError));
  const types = { chat: [undefined], messages: ['error'], responses: ['error', 'response.failed'] };
  assert.deepEqual(end.map(({ type }) => type), types[api]);
  assert.match(JSON.stringify(end[0]), /\(reason: \w+\)/);
};

// The numbers of events after which a break ends the stream with an error. After any other it is as if undisturbed.
const failuresOf = async ({ engine, router }, api, script, { order = {}, more = {} } = {}) => {
  await control(engine, 'turns', script);
  const undisturbed = (await stream(router.url, api, more)).events;
  const [failures, faults] = [[], []];
  for (let count = 0; count <= undisturbed.length; count++) {
    await control(engine, 'break', { at: 'event', events: count, ...order });
    const { events, isTorn } = await stream(router.url, api, more);
    try {
      assert.equal(isTorn, events.some(isError), 'the transfer is aborted after an error, and only then');
      if (events.some(isError)) {
        checkFailed(api, events, undisturbed);
        failures.push(count);
      } else {
        assert.deepEqual(essenceOf(events), essenceOf(undisturbed));
      }
    } catch (error) {
      faults.push(`${api}, broken after ${count} events: ${error.message}`);
    }
  }
  assert.equal(faults.length, 0, faults.join('\n'));
  const { broken, wrong } = await logOf(engine);
  assert.deepEqual({ broken, wrong }, { broken: undisturbed.length + 1, wrong: 0 });
  return failures;
};

const qwen = { turns: [turn], newlines: true };

describe('a turn that is broken after each event', { concurrency: true }, () => {
  test('is always continued by vLLM', async (t) => {
    const fleet = await start(t, '--kind', 'vllm', '--enable-prompt-tokens-details', '--enable-prompt-token-ids');
    for (const api of APIS) assert.deepEqual(await failuresOf(fleet, api, qwen), [], api);
  });

  test('is always continued by vLLM after an error, with a template without newlines', async (t) => {
    const fleet = await start(t, '--kind', 'vllm', '--enable-prompt-tokens-details', '--enable-prompt-token-ids');
    const [plain, order] = [{ turns: [turn] }, { how: 'error' }];
    for (const api of APIS) assert.deepEqual(await failuresOf(fleet, api, plain, { order }), [], api);
  });

  test('counts the tokens of a call that its limit has cut before it showed', async (t) => {
    const fleet = await start(t, '--kind', 'vllm', '--enable-prompt-token-ids');
    const script = { turns: [{ reasoning: 'Is it so?', calls: [{ name: 'f' }] }] };
    assert.deepEqual(await failuresOf(fleet, 'chat', script, { more: { max_tokens: 10 } }), []);
  });

  test('is continued behind the calls of a custom tool and of a namespace', async (t) => {
    const fleet = await start(t, '--kind', 'vllm', '--enable-prompt-tokens-details', '--enable-prompt-token-ids');
    const calls = [{ name: 'patch', arguments: { input: '"é\n' } }, { name: 'g', namespace: 'n' }, { name: 'f' }];
    const tools = [{ type: 'custom', name: 'patch' }, { type: 'function', name: 'f' },
      { type: 'namespace', name: 'n', tools: [{ type: 'function', name: 'g' }] }];
    assert.deepEqual(await failuresOf(fleet, 'responses', { ...qwen, turns: [{ calls }] }, { more: { tools } }), []);
  });

  test('is right or ends with an error if the engine ignores token ids', async (t) => {
    const fleet = await start(t, '--kind', 'vllm', '--enable-prompt-tokens-details');
    for (const api of APIS) assert.notDeepEqual(await failuresOf(fleet, api, qwen), [], api);
  });

  test('is always continued by SGLang as a chat, and is right or ends with an error in the other APIs', async (t) => {
    const fleet = await start(t, '--kind', 'sglang', '--no-store');
    assert.deepEqual(await failuresOf(fleet, 'chat', qwen), []);
    for (const api of ['messages', 'responses']) await failuresOf(fleet, api, qwen);
  });
});
