// What is large takes nothing from the rest: ranks leave room for workers, a list is not read beyond its limit, and an
// upload streams whatever the workers of other models have.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request as sendRequest } from 'node:http';
import { describe, it } from 'node:test';
import { BIN, startEngine, startNode, startNodeFor } from './cluster.js';
import { makeFile } from './files.js';
import { run } from './programs.js';
import { addWorker, chat } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { until } from './until.js';
import { OPERATOR_KEY, awaitWorkers, bearer, read, statsOf } from './views.js';

const WORKERS_MAX = 16384;
const LIST_MAX = 16384;
const KEYS_MAX = 262144;
const ERRORS_MAX = 1000;

describe('the places of workers', () => {
  it('a new worker is served beside 256 engines of 64 ranks', async (t) => {
    const engines = await startEngine(t, '--kind', 'sglang', '--count', '256', '--dp-size', '64', '--capacity-tokens', '4096', '--speed', '0');
    const node = await startNodeFor(t, [engines], '--kv-events', 'off', '--load-monitor-interval', '0');
    await node.logged(/worker.ranks_unused/);
    const added = await startEngine(t, '--model', 'new', '--speed', '0');
    await addWorker(node, added);
    await until('the new worker is served', async () => {
      await chat(node, { model: 'new' });
      return (await statsOf(added)).requests > 0;
    }, 30);
    assert.equal((await chat(node)).status, 200);
  });

  // Without health checks, nothing is ever sent to these URLs.
  it('a worker beyond the limit is refused', async (t) => {
    const { url } = await startEngine(t);
    const urlOf = (number) => `${url}/${number}`;
    const file = makeFile(`worker_urls: ${JSON.stringify(Array.from({ length: WORKERS_MAX - 1 }, (_, i) => urlOf(i)))}`);
    const node = await startNode(t, '--config', file, '--disable-health-check', '--load-monitor-interval', '0', '--kv-events', 'off', '--log-level', 'warn');
    await until('all are there', async () => (await read(node, 'status')).workers.regular.total === WORKERS_MAX - 1);
    const add = (number) => fetch(`${node.url}/workers`, { method: 'POST', body: JSON.stringify({ url: urlOf(number) }) });
    assert.equal((await add(WORKERS_MAX - 1)).status, 202);
    const refusal = await add(WORKERS_MAX);
    assert.equal(refusal.status, 409);
    assert.match(await refusal.text(), /TOO_MANY_WORKERS/);
  });
});

// Each input ends in a mistake of another kind, which is reported only if it was read.
describe('input beyond a limit', () => {
  const lines = (count, line) => Array.from({ length: count }, (_, i) => `${line(i)}\n`).join('');
  const config = (text) => ['--config', makeFile(text)];
  const limits = (count) => `default_policy: {tokens_per_minute: 1, requests_per_minute: 1}\ntenants:\n${
    lines(count, (i) => `- {tenant_key: "header:t${i}", tokens_per_minute: 1, requests_per_minute: 1}`)}`;
  const INPUTS = [
    ['a YAML list', LIST_MAX, /more than 16384 values/, /unknown key 'last'/,
      (count) => config(`known_model:\n${lines(count, (i) => `- m${i}`)}last: 1\n`)],
    ['a list in one text', LIST_MAX, /more than 16384 values/, /control character/,
      (count) => config(`known_model: "${'m,'.repeat(count)}\\x01"\n`)],
    ['prefill workers in one text', LIST_MAX, /more than 16384 values/, /port 'last'/,
      (count) => config(`prefill: "${'http://p.test,'.repeat(count)}http://p.test last"\n`)],
    ['a key file', KEYS_MAX, /more than 262144 values/, /in quotes/,
      (count) => ['--api-key-file', makeFile(`${lines(count, (i) => `key-${i}`)}"last"\n`)]],
    ['unknown keys', ERRORS_MAX - 1, /further errors are left out/, /unknown key 'last'/,
      (count) => config(`${lines(count, (i) => `key${i}: 1`)}${count < ERRORS_MAX ? '' : 'more: 1\n'}last: 1\n`)],
    ['the value of an unknown key', KEYS_MAX, /unknown key 'first'/, /unknown key 'last'/,
      (count) => config(`first: [${'m,'.repeat(count)}]\nlast: 1\n`)],
  ];
  const errorsOf = async (flags) => {
    const { code, err } = await run(`${BIN}/grapevine`, ['--config-test', ...flags]);
    assert.equal(code, 2, err);
    return err;
  };

  for (const [name, most, refusal, last, flagsFor] of INPUTS) {
    it(`${name}: reading ends at the limit`, async () => {
      assert.match(await errorsOf(flagsFor(most)), last);
      const errors = await errorsOf(flagsFor(most + 1));
      assert.match(errors, refusal);
      assert.doesNotMatch(errors, last);
    });
  }

  it('a file of rate limits: reading ends soon after the limit', async () => {
    const flagsFor = (text) => ['--trust-tenant-header', '--tenant-rate-limit-config', makeFile(text)];
    const most = await run(`${BIN}/grapevine`, ['--config-test', ...flagsFor(limits(32767))]);
    assert.equal(most.code, 0, most.err);
    assert.match(await errorsOf(flagsFor(limits(32768))), /allowed are 65536/);
    assert.match(await errorsOf(flagsFor(`${limits(70000)}- "last`)), /allowed are 65536/);
  });
});

describe('uploads beside an engine with LoRA adapters', () => {
  const field = (model) => `--b\r\nContent-Disposition: form-data; name="model"\r\n\r\n${model}\r\n`;
  const FILE = `--b\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n${'0'.repeat(2e6)}\r\n`;

  // The end of the form is sent when `isDue` holds. Returns the status.
  const upload = async (node, model, { last = model, key, isDue = () => true }) => {
    const headers = { 'content-type': 'multipart/form-data; boundary=b', ...bearer(key) };
    const request = sendRequest(`${node.url}/v1/audio/transcriptions`, { method: 'POST', headers, agent: false });
    const responded = once(request, 'response');
    request.write(field(model) + FILE);
    await until(`the upload for ${model} streams`, isDue, 20).finally(() => request.end(`${field(last)}--b--\r\n`));
    return (await responded)[0].resume().statusCode;
  };

  const TENANT = ['--tenant-api-keys', 'acme:acme-key', '--tenant-models', 'acme=whisper,base,speech,tuned',
    '--control-plane-api-keys', `1:ann:admin:${OPERATOR_KEY}`];
  for (const [caller, key, flags, forbidden] of [['anybody', undefined, [], '../odd'], ['a tenant with a list of models', 'acme-key', TENANT, 'lora-0']]) {
    it(`only those for its models are buffered, for ${caller}`, async (t) => {
      const lora = await startEngine(t, '--kind', 'vllm', '--model', 'base', '--adapters', '1', '--speed', '0', ...(key ? [] : ['--lora-resolver', '../']));
      let begun = 0;
      const url = await listen(t, (request, response) => {
        if (request.url === '/metrics') return response.end('vllm:num_requests_running{model_name="whisper"} 0\n');
        if (request.method === 'GET') return answerProbe(request, response, { id: 'whisper', owned_by: 'vllm' });
        begun += 1;
        return request.resume().on('end', () => sendJson(response, 200, { text: '' }));
      });
      const node = await startNode(t, '--worker-urls', lora.url, url, '--model-alias', 'speech=whisper', 'tuned=base', ...flags);
      await awaitWorkers(node, 2);
      for (const model of ['whisper', 'speech']) {
        const before = begun;
        assert.equal(await upload(node, model, { key, isDue: () => begun > before }), 200);
      }
      for (const model of ['base', 'tuned']) assert.equal(await upload(node, model, { key, last: forbidden }), 404);
      assert.equal((await statsOf(lora)).requests, 0);
      assert.equal(await upload(node, 'base', { key }), 200);
    });
  }
});
