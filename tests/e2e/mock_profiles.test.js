// The mock's engine profiles, as a client and a scraper see them. tools/replay/profiles.md has their sources.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine } from './cluster.js';

const DETAILS = '--enable-prompt-tokens-details';
const text = (letter, tokens) => letter.repeat(4 * tokens);

async function start(t, ...flags) {
  const { url } = await startEngine(t, '--speed', '0', '--model', 'm', ...flags);
  const post = (path, body, headers) => fetch(url + path, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify({ model: 'm', ...body }),
  });
  const hits = async (prompts, headers) => {
    const found = [];
    for (const prompt of prompts) {
      const { usage } = await (await post('/v1/completions', { prompt, max_tokens: 1 }, headers)).json();
      found.push(usage.prompt_tokens_details?.cached_tokens);
    }
    return found;
  };
  return { post, hits, get: async (path) => (await fetch(url + path)).text() };
}

test('a hybrid model hits whole blocks and states their size, which a flag overrides', async (t) => {
  for (const [block, ...flags] of [[1056], [2096, '--block-tokens', '2096']]) {
    const { hits, get } = await start(t, ...flags, '--profile', 'hybrid', DETAILS);
    assert.deepEqual(await hits([text('a', 2 * block - 50), text('a', 2 * block + 50), text('a', 3 * block - 50)]), [0, block, 2 * block]);
    assert.match(await get('/metrics'), new RegExp(`{block_size="${block}".*mamba_block_size="${block}"`));
  }
});

test('with a sliding window, a shared prefix hits only from its third request on', async (t) => {
  const prompts = [...'bcd'].map((letter) => text('a', 1608) + text(letter, 500));
  for (const [profile, wanted] of [['dense', [0, 1600, 1600]], ['sliding-window', [0, 0, 1600]]]) {
    assert.deepEqual(await (await start(t, '--profile', profile, DETAILS)).hits(prompts), wanted);
  }
});

test('an external store shows in the counters alone', async (t) => {
  const { hits, get } = await start(t, '--profile', 'external-store', '--capacity-tokens', '2000');
  assert.deepEqual(await hits([...'abca'].map((letter) => text(letter, 1608))), Array(4).fill(undefined));
  const metrics = await get('/metrics');
  const counter = (name) => Number(metrics.match(new RegExp(`^vllm:${name}_total{.*} (.*)`, 'm'))[1]);
  assert.equal(counter('prefix_cache_hits'), 0);
  assert.equal(counter('external_prefix_cache_hits'), 1600);
  assert.equal(counter('external_prefix_cache_queries'), counter('prefix_cache_queries'));
  assert.doesNotMatch(metrics, /offload/);
});

test('ranks have a cache each, and take turns unless a request names one', async (t) => {
  const { hits, get } = await start(t, '--profile', 'ranks', '--capacity-tokens', '64000', DETAILS);
  assert.deepEqual(await hits(Array(3).fill(text('a', 1608))), [0, 0, 1600]);
  assert.deepEqual(await hits(Array(2).fill(text('b', 1608)), { 'x-data-parallel-rank': '0' }), [0, 1600]);
  assert.equal((await get('/metrics')).match(/kv_cache_size_tokens="32000"/g).length, 2);
});

test("a rank evicts only its own prefixes, and --engine has vLLM's size on its GPUs", async (t) => {
  const { hits } = await start(t, '--profile', 'ranks', '--capacity-tokens', '8000', DETAILS);
  const at = (rank, ...letters) => hits(letters.map((each) => text(each, 2408)), { 'x-data-parallel-rank': rank });
  assert.deepEqual(await at('0', 'a'), [0]);
  assert.deepEqual(await at('1', 'b', 'c', 'd', 'b'), [0, 0, 0, 0]);
  assert.deepEqual(await at('0', 'a'), [2400]);
  const { get } = await start(t, '--engine', 'ranks');
  assert.equal((await get('/metrics')).match(/kv_cache_size_tokens="369168"/g).length, 8);
});

test('events of several tokens have the same text in every API', async (t) => {
  const flags = ['--output-tokens', '25', '--speed', '5', '--profile'];
  const [single, several] = [await start(t, ...flags, 'dense'), await start(t, ...flags, 'multi-token')];
  const messages = [{ role: 'user', content: 'hello' }];
  for (const [path, body, textOf] of [
    ['/v1/completions', { prompt: 'hello', max_tokens: 25 }, (event) => event.choices[0].text],
    ['/v1/chat/completions', { messages, max_tokens: 25 }, (event) => event.choices[0].delta.content],
    ['/v1/messages', { messages, max_tokens: 25 }, (event) => event.delta?.text],
    ['/v1/responses', { input: 'hello', max_output_tokens: 25 }, (event) => event.delta],
  ]) {
    const deltas = async ({ post }) => {
      const stream = await (await post(path, { ...body, stream: true })).text();
      const events = stream.match(/(?<=^data: ){.*/gm).map((line) => JSON.parse(line));
      assert.ok(events.every((event, i) => (event.sequence_number ?? i) === i), stream);
      return events.map(textOf).filter(Boolean);
    };
    const tokens = await deltas(single);
    assert.deepEqual(await deltas(several), [[0, 1], [1, 11], [11, 21], [21, 25]].map((range) => tokens.slice(...range).join('')));
  }
});

test('each of the four slots of llama.cpp states the whole memory', async (t) => {
  const props = JSON.parse(await (await start(t, '--profile', 'llama', '--capacity-tokens', '8192')).get('/props'));
  assert.deepEqual([props.total_slots, props.default_generation_settings.n_ctx], [4, 8192]);
});
