// A hit rate agrees with the engine's counters, or is marked as an estimate. The soak audits this under faults.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster, startEngine } from './cluster.js';
import { makeFile } from './files.js';
import { sendJson, startOwnEngine } from './servers.js';
import { PATHS, control, question } from './turns.js';
import { awaitWorkers, overviewWhen, statsOf, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const startNodes = async (t, count, urls, ...flags) => {
  const nodes = await startCluster(t, count, ['--worker-urls', ...urls, '--trust-tenant-header', '--tenant-header-name', 'x-tenant', ...flags]);
  for (const node of nodes) await awaitWorkers(node, urls.length);
  return nodes;
};

const ask = async (node, api, topic, stream = false) => {
  const turns = [{ role: 'user', content: `${topic} ${api} `.padEnd(8000, 'vine ') }];
  const body = JSON.stringify(question(api, { [api === 'responses' ? 'input' : 'messages']: turns, stream, stream_options: undefined }));
  const response = await fetch(node.url + PATHS[api], { method: 'POST', headers: { 'content-type': 'application/json', 'x-tenant': 'acme' }, body });
  assert.equal(response.status, 200, await response.text().catch(String));
};

const overviewAfter = (node, requests) => overviewWhen(node, ({ tenants }) => tenants[0]?.requests === requests);
const SCRIPT = ['--turns', makeFile(JSON.stringify({ turns: [{ text: 'one two three four five six seven eight nine ten' }] }))];
const VLLM = ['--speed', '0', '--kind', 'vllm', ...SCRIPT];

for (const [api, repeats, policy] of [['chat', true, 'prefix_cost'], ['messages', true, 'cache_aware'], ['chat', false, 'prefix_cost'], ['chat', true, 'round_robin']]) {
  test(`a default vLLM reports hits only in Responses, beside ${repeats ? 'repeated' : 'new'} prompts of ${api} under ${policy}`, async (t) => {
    const engine = await startEngine(t, ...VLLM);
    const [node, other] = await startNodes(t, 2, engine.urls, '--policy', policy);
    for (let turn = 0; turn < 8; turn++) {
      await ask(node, 'responses', 0, turn % 2 === 0);
      await ask(node, api, repeats ? 0 : turn, turn % 2 === 0);
    }
    const seen = await overviewAfter(other, 16);
    const stats = await statsOf(engine);
    const due = stats.cached_tokens / stats.prompt_tokens;
    for (const { traffic } of [seen, seen.groups[0], seen.groups[0].workers[0]]) {
      assert.ok(Math.abs(traffic.hit_rate - due) < 0.03, `${traffic.hit_rate} is shown, and the engine has ${due}`);
      assert.ok(Math.abs(traffic.estimated.hit_rate - 0.5) < 0.03);
    }
    assert.match((await vinectlAt(other, 'top')).out, /cache hit rate ~\d+%\n~ is an estimate: .* \d+% of the prompt tokens/);
    expectRun(await vinectlAt(other, 'cache'), 0, /^mock-model +16 +~\d+%/m);
    expectRun(await vinectlAt(other, 'tenants'), 0, /CACHED is a lower bound/);
  });
}

test('an engine that leaves out a count of zero, as SGLang does, has exact misses', async (t) => {
  const details = [{ cached_tokens: 1000 }, null];
  const { url } = await startOwnEngine(t, 'mock-model', (request, response) =>
    sendJson(response, 200, { choices: [{ message: { content: 'a' } }], usage: { prompt_tokens: 2000, completion_tokens: 1, prompt_tokens_details: details.shift() } }));
  const [node] = await startNodes(t, 1, [url]);
  await ask(node, 'chat', 0);
  await overviewAfter(node, 1);
  await ask(node, 'chat', 0);
  const { traffic } = await overviewAfter(node, 2);
  assert.deepEqual([traffic.hit_rate, traffic.estimated], [0.25, undefined]);
});

for (const count of [1, 2]) {
  test(`a Messages stream that breaks before its hits are told is no miss, and keeps its tokens, with ${count} engines`, async (t) => {
    const { urls } = await startEngine(t, ...VLLM, '--count', `${count}`, '--enable-prompt-tokens-details', '--enable-prompt-token-ids');
    const [node] = await startNodes(t, 1, urls, '--stream-continuation', count > 1 ? 'on' : 'off');
    await ask(node, 'messages', 0, true);
    const { decisions: [{ worker }] } = await overviewWhen(node, ({ decisions }) => decisions.length > 0);
    await control({ url: worker }, 'break', { at: 'event', events: 6, how: 'close' });
    await ask(node, 'messages', 0, true);
    const { prefill, tenants: [bill], traffic } = await overviewAfter(node, 2);
    assert.equal(prefill.models[0].causes.unexplained, 0);
    assert.equal(await sumOf(node, 'gv_worker_input_tokens_total'), bill.prompt_tokens);
    assert.equal(await sumOf(node, 'gv_worker_output_tokens_total'), bill.output_tokens);
    assert.ok(traffic.estimated.hit_rate > 0 && traffic.estimated.output_tokens_per_s > 0);
  });
}
