// A setup in which every request succeeds, but no KV cache moves, is never healthy. tests/engines has real pairs.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { startEngine, startNode, startReadyNode } from './cluster.js';
import { makeFile } from './files.js';
import { freePort } from './ports.js';
import { STREAM_PATHS, send, sendChat } from './requests.js';
import { awaitReady, awaitWorkers, overviewOf, overviewWhen, read, statsOf, sumOf } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const VLLM = ['--kind', 'vllm', '--enable-prompt-token-ids'];
const DETAILS = '--enable-prompt-tokens-details';
const QUIET = ['--kv-events', 'off', '--stream-continuation', 'off'];

const mock = (t, ...flags) => startEngine(t, '--speed', '0', '--exact-tokens', ...flags);
const startPair = (t, ...flags) => Promise.all(['prefill', 'decode'].map((role) => mock(t, '--role', role, '--bootstrap-port', '0', ...flags)));
const asPair = ([prefill, decode]) => ['--prefill', prefill.url, '--decode', decode.url];
const fileOf = (workers) => ['--discovery-file', makeFile(JSON.stringify({ workers }))];

const receivedBy = (engine) => sumOf({ metrics: engine.url }, 'vllm:external_prefix_cache_hits_total');
const doctor = async (node, ...words) => (await vinectlAt(node, 'doctor', '-o', 'json', ...words)).json;
const handovers = ({ engines }) => engines.map(({ checks }) => checks.handover);
const expectOk = async (sent) => {
  const response = await sent;
  assert.equal(response.status, 200, await response.text());
};
const awaitFinding = (node, pattern) =>
  overviewWhen(node, ({ alarms }) => alarms.some((alarm) => alarm.level === 'warning' && pattern.test(JSON.stringify(alarm))));

describe('without --pd-protocol', { concurrency: true }, () => {
  test('each model has the protocol of its engines, in every API', async (t) => {
    const [vllm, sglang] = await Promise.all([startPair(t, ...VLLM, '--model', 'v'), startPair(t, '--model', 's')]);
    const node = await startReadyNode(t, ...asPair(vllm), ...asPair(sglang), '--pd-skip-prefill-tokens', '0');
    let count = 0;
    for (const path of STREAM_PATHS) {
      for (const stream of [false, true]) {
        const before = await receivedBy(vllm[1]);
        await Promise.all(['v', 's'].map((model) => expectOk(send(node, path, { model, stream }))));
        assert.ok(await receivedBy(vllm[1]) > before, path);
        assert.equal((await statsOf(vllm[0])).output_tokens, ++count, path);
      }
    }
    assert.deepEqual((await overviewOf(node)).alarms.filter(({ level }) => level !== 'notice'), []);
  });

  test('requests that wait for the first engines take on their protocol', async (t) => {
    const ports = [await freePort(), await freePort()];
    const node = await startNode(t, ...asPair(ports.map((port) => ({ url: `http://127.0.0.1:${port}` }))), '--worker-wait-secs', '120');
    const sent = [{}, { prompt: 'Another one.', prompt_logprobs: 1 }].map((more) => send(node, '/v1/completions', { stream: false, ...more }));
    await overviewWhen(node, ({ sessions }) => sessions.queued === 2);
    const [prefill, decode] = await Promise.all(['prefill', 'decode'].map((role, i) =>
      mock(t, ...VLLM, '--role', role, '--bootstrap-port', '0', '--port', `${ports[i]}`)));
    await Promise.all(sent.map(expectOk));
    assert.equal((await statsOf(prefill)).output_tokens, 1, 'prompt logprobs cannot be transferred');
    assert.ok(await receivedBy(decode) > 0);
  });
});

describe('a protocol that contradicts the engines is named', { concurrency: true }, () => {
  for (const [name, kinds, flags, detail] of [
    ['for all models', [VLLM, VLLM], ['--pd-protocol', 'sglang'], /it is vllm, but the protocol is sglang/],
    ['for one model', [[], []], ['--model-pd-protocol', 'mock-model=vllm'], /it is sglang, but the protocol is vllm/],
    ['if the pools differ in their kind', [VLLM, []], [], /it is (sglang|vllm), but the protocol is (?!\1)/],
    ['if the kind has none', [['--kind', 'llamacpp'], ['--kind', 'llamacpp']], [], /it is llamacpp/],
  ]) {
    test(name, async (t) => {
      const pair = await Promise.all(['prefill', 'decode'].map((role, i) => mock(t, ...kinds[i], '--role', role, '--bootstrap-port', '0')));
      const node = await startReadyNode(t, ...asPair(pair), ...QUIET, ...flags);
      await awaitFinding(node, detail);
      const report = await doctor(node);
      assert.deepEqual(handovers(report), [false, false]);
      assert.match(JSON.stringify(report.findings), detail);
    });
  }

  test('and is used all the same', async (t) => {
    const pair = await startPair(t, ...VLLM);
    const node = await startReadyNode(t, ...asPair(pair), '--pd-protocol', 'sglang');
    await expectOk(sendChat(node, 'hello'));
    assert.equal(await receivedBy(pair[1]), 0);
  });
});

describe('a transfer between vLLM engines is proved', { concurrency: true }, () => {
  for (const [name, flags] of Object.entries({ 'cached tokens': [DETAILS], counters: [] })) {
    test(`by ${name}, and a decode engine that computes its prompts is named`, async (t) => {
      const [[prefill, decode], plain] = await Promise.all([startPair(t, ...VLLM, ...flags), mock(t, ...VLLM, ...flags)]);
      const good = await startReadyNode(t, ...asPair([prefill, decode]), ...QUIET);
      assert.deepEqual(handovers(await doctor(good)), [true, true]);
      const bad = await startReadyNode(t, ...asPair([prefill, plain]), ...QUIET, '--pd-protocol', 'vllm', '--health-check-interval-secs', '0.2');
      assert.deepEqual(handovers(await doctor(bad)), [false, false]);
      await expectOk(sendChat(bad, 'a new and long prompt '.repeat(400)));
      await awaitFinding(bad, /it has computed every prompt itself/);
      expectRun(await vinectlAt(bad, 'status'), 0, /Prefill transfers no KV cache/);
    });
  }

  test('also through a store', async (t) => {
    const { urls } = await mock(t, ...VLLM, '--count', '2', '--shared-store-tokens', '100000');
    const node = await startReadyNode(t, ...asPair(urls.map((url) => ({ url }))), ...QUIET);
    assert.deepEqual(handovers(await doctor(node)), [true, true]);
  });

  test('or left open if decode shows nothing', async (t) => {
    const node = await startReadyNode(t, ...asPair(await startPair(t, ...VLLM, '--disable-log-stats')), ...QUIET);
    const report = await doctor(node);
    assert.deepEqual(handovers(report), [undefined, undefined]);
    assert.match(JSON.stringify(report.notes), /a KV transfer shows only/);
  });
});

describe('engines on one host need ports of their own', { concurrency: true }, () => {
  const PEERS = [...VLLM, '--count', '2', '--host-tokens', '100000', '--peer-port', '5710'];
  const ofPorts = async (node) => (await read(node, 'doctor')).findings.filter(({ check }) => check === 'ports');

  for (const [name, ranks, port, shared, ...flags] of [['for pulls', 1, undefined, 5710], ['for the pulls of each rank', 2, '5711', 5711],
    ['for the pulls of ranks that are workers', 2, '5711', 5711, '--dp-aware']]) {
    test(name, async (t) => {
      const { urls } = await mock(t, ...PEERS, '--dp-size', `${ranks}`);
      const [same, apart] = await Promise.all([port, `${5710 + ranks}`].map(async (label) => {
        const node = await startNode(t, '--kv-pulls', '5710', ...flags, ...fileOf([{ url: urls[0] }, { url: urls[1], labels: { kv_pulls: label } }]));
        await awaitWorkers(node, flags.length > 0 ? 2 * ranks : 2);
        return node;
      }));
      await awaitFinding(same, new RegExp(`it shares port ${shared} with`));
      assert.equal((await ofPorts(same)).length, 1);
      await awaitReady(apart);
      assert.deepEqual(await ofPorts(apart), []);
    });
  }

  test('for events', async (t) => {
    const { urls } = await mock(t, ...VLLM, '--count', '2', '--kv-events', '0');
    const { 0: source } = await (await fetch(`${urls[0]}/kv_event_sources`)).json();
    const ports = [source.endpoint, source.replay_endpoint].map((address) => address.split(':').at(-1)).join('/');
    const node = await startReadyNode(t, '--kv-events', ports, '--worker-urls', ...urls);
    await expectOk(sendChat({ url: urls[0] }, 'a long prompt '.repeat(100)));
    await awaitFinding(node, /same port for KV cache events/);
  });
});
