// A request for a model that no worker serves is refused, although its engine would respond to any name: at every path,
// for every kind of engine, and however the request carries the name.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { BIN, startCluster, startEngine, startNodeFor } from './cluster.js';
import { run } from './programs.js';
import { chat, send } from './requests.js';
import { answerProbe, listen, sendJson } from './servers.js';
import { until } from './until.js';
import { awaitWorkers, bearer, OPERATOR_KEY } from './views.js';

const PATHS = [...readFileSync('../../docs/reference/paths.md', 'utf8')
  .matchAll(/^\| `([^`*{]+)` \| \w+ \| POST \| (?:text|prompt|media|nothing) \|/gm)].map(([, path]) => path);
const PROMPTS = { prompt: 'a', input: 'a', text: 'a', query: 'a', documents: ['a'], messages: [{ role: 'user', content: 'a' }] };
const OWNERS = { sglang: 'sglang', llamacpp: 'llamacpp', trtllm: 'tensorrt_llm', vllm: 'vllm', openai: 'somebody', tei: null };
const ADVICE = /no worker serves this model.*--model-alias.*'\*=MODEL'/;

// It serves `small`, and responds to every name. `names` has those of the requests that were not a node's own.
const startLenient = async (t, kind) => {
  const names = [];
  const url = await listen(t, async (request, response) => {
    const body = Buffer.concat(await request.toArray().catch(() => [])).toString();
    if (request.method === 'POST') {
      names.push(/"model":"(.*?)"|name="model"\r\n\r\n(.*)\r/.exec(body)?.slice(1).join(''));
      sendJson(response, 200, { served: 'small' });
    } else if (kind === 'tei' && request.url === '/info') {
      sendJson(response, 200, { model_id: 'small', model_type: { embedding: {} } });
    } else if (kind === 'tei' && request.url === '/v1/models') {
      response.writeHead(404).end();
    } else {
      answerProbe(request, response, { id: 'small', owned_by: OWNERS[kind] });
    }
  });
  return { url, names };
};

const post = async (node, path, body, headers) => {
  const response = await fetch(node.url + path, { method: 'POST', body, headers });
  return { status: response.status, text: await response.text() };
};
const ask = (node, path, model, headers) => post(node, path, JSON.stringify({ model, ...PROMPTS }), headers);

// The name comes behind the file, where a node that streams the upload would see it too late.
const upload = (node, model, bytes) => {
  const form = new FormData();
  form.append('file', new Blob([Buffer.alloc(bytes, 'a')]), 'a.wav');
  form.append('model', model);
  return post(node, '/v1/audio/transcriptions', form);
};

const expectRefusal = ({ status, text }, what) => {
  assert.equal(status, 404, `${what}: ${text}`);
  assert.match(text, ADVICE, what);
};

describe('a model that no worker serves', { concurrency: 3 }, () => {
  for (const kind of Object.keys(OWNERS)) {
    test(`is refused at every path of ${kind}, until an alias names the model that is to serve it`, async (t) => {
      const engine = await startLenient(t, kind);
      const node = await startNodeFor(t, [engine]);
      // SGLang and vLLM refuse an adapter that they lack, and vLLM reads the end of a form itself.
      const names = ['large', 'Small', 'smal', 'unknown', 'unknown:a', ...(['sglang', 'vllm'].includes(kind) ? [] : ['small:32b'])];
      assert.ok(PATHS.length > 60);
      await Promise.all(names.map(async (name) => {
        for (const path of PATHS) expectRefusal(await ask(node, path, name), `${name} at ${path}`);
      }));
      const packed = gzipSync(JSON.stringify({ model: 'large', ...PROMPTS }));
      for (const path of ['/v1/embeddings', '/embed']) expectRefusal(await post(node, path, packed, { 'content-encoding': 'gzip' }), path);
      for (const bytes of kind === 'vllm' ? [1] : [1, 100_000, 3_000_000]) expectRefusal(await upload(node, 'large', bytes), `${bytes} bytes`);
      assert.deepEqual(engine.names, []);

      assert.equal((await upload(node, 'small', 3_000_000)).status, 200);
      for (const model of ['small', undefined, '']) assert.equal((await ask(node, '/v1/embeddings', model)).status, 200);

      const aliased = await startNodeFor(t, [engine], '--model-alias', '*=small');
      engine.names.length = 0;
      for (const name of names) assert.equal((await ask(aliased, '/v1/embeddings', name)).status, 200, name);
      assert.equal((await upload(aliased, 'large', 3_000_000)).status, 200);
      assert.deepEqual(new Set(engine.names), new Set(['small']));
      assert.equal((await ask(aliased, '/v1/embeddings')).status, 200);
    });
  }

  test('is refused for tenants, at a node that has the worker from the mesh, and by a prefill/decode pair', async (t) => {
    const [prefill, decode] = await Promise.all(['prefill', 'decode'].map((role) => startEngine(t, '--role', role, '--bootstrap-port', '0')));
    const tei = await startLenient(t, 'tei');
    const keys = ['--tenant-api-keys', 'acme:key', '--control-plane-api-keys', `1:ops:admin:${OPERATOR_KEY}`];
    for (const [count, ...workers] of [[2, '--pd-disaggregation', '--prefill', prefill.url, '--decode', decode.url], [1, '--worker-urls', tei.url]]) {
      const nodes = await startCluster(t, 2, (name) => [...keys, ...(name === 'a' ? workers : [])]);
      for (const node of nodes) {
        await awaitWorkers(node, count);
        const path = count === 2 ? '/v1/chat/completions' : '/v1/embeddings';
        expectRefusal(await ask(node, path, 'large', bearer('key')), `${path} at ${node.name}`);
      }
    }
  });

  test('is not served by the base model when it is an adapter in lora_path, which only SGLang reads', async (t) => {
    for (const kind of ['vllm', 'llamacpp', 'sglang']) {
      const node = await startNodeFor(t, [await startLenient(t, kind)]);
      const response = await send(node, '/v1/completions', { model: 'small', lora_path: 'sql' });
      assert.equal(response.status, kind === 'sglang' ? 200 : 404, kind);
    }
  });

  test('is still loaded as an adapter by a vLLM whose metrics do not show that it can', async (t) => {
    const engine = await startEngine(t, '--kind', 'vllm', '--disable-log-stats', '--lora-resolver', 'tuned-', '--speed', '0');
    const node = await startNodeFor(t, [engine]);
    await until('the adapter is served', async () => (await chat(node, { model: 'tuned-1' })).status === 200);
    expectRefusal(await chat(node, { model: 'large' }), 'large');
  });

  test('cannot be passed on by the former option, whose error names the alias', async () => {
    const { code, err } = await run(`${BIN}/grapevine`, ['--config-test', '--unknown-model', 'pass']);
    assert.equal(code, 2);
    assert.match(err, /--unknown-model pass: .*--model-alias '\*=MODEL'/);
    assert.equal((await run(`${BIN}/grapevine`, ['--config-test', '--unknown-model', 'refuse'])).code, 0);
  });
});
