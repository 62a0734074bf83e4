// Incidents that an operator must be able to explain from the views alone. To look at one for five minutes:
//
//     GV_BIN=$PWD/build/dev/bin GV_INCIDENT=timestamp node tests/e2e/incidents.test.js
//
// `stage` starts the programs and the load, and returns the node to ask and the text that names the culprit. The other
// members say what every view must then show; `exit` is the exit code of `vinectl status`.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { startEngine, startMember } from './cluster.js';
import { freePort } from './ports.js';
import { chat } from './requests.js';
import { bearer, overviewWhen } from './views.js';

export const NODE_FLAGS = ['--load-monitor-interval', '1', '--dashboard-window-secs', '60', '--trust-tenant-header', '--tenant-header-name', 'x-tenant'];

const TENANTS = ['amber', 'birch', 'cedar', 'dune'];
const words = (bytes) => randomBytes(bytes / 2).toString('hex').replace(/(.{7})./g, '$1 ');
const order = (url, path, body) => fetch(`${url}/_mock/${path}`, { method: 'POST', body: JSON.stringify(body) });

// The means of an incident. All that it starts ends with the test `t`.
export class Scene {
  #t;
  #isOver = false;

  constructor(t) {
    this.#t = t;
    t.after(() => { this.#isOver = true; });
  }

  // Returns their URLs.
  async engines(flags = '--count 2') {
    return (await startEngine(this.#t, '--prefill-tps', '20000', ...flags.split(' '))).urls;
  }

  async nodes(urls, flags = [], count = 2) {
    const nodes = [];
    while (nodes.length < count) {
      nodes.push(await startMember(this.#t, `vine-${nodes.length + 1}`, nodes[0], '--worker-urls', ...urls, ...NODE_FLAGS, ...flags));
    }
    const ready = `${count} of ${count} nodes and ${urls.length} of ${urls.length} workers`;
    for (const node of nodes) await overviewWhen(node, ({ summary }) => summary.startsWith(ready));
    return nodes;
  }

  // Agents of four tenants, whose histories grow and whose turns go to each node in turn. `change` may alter a request.
  // After `turns`, an agent begins a new session.
  agents(nodes, { count = 4, bytes = 8000, tokens = 4, pauseMs = 500, turns = Infinity, change = () => {} } = {}) {
    const run = async (agent) => {
      const tenant = TENANTS[agent % TENANTS.length];
      const tools = ['read', 'write', 'search', 'run', 'list'].map((name) => ({ type: 'function', function: { name, description: words(300) } }));
      const messages = [{ role: 'system', content: words(bytes / 4) }, { role: 'user', content: words(3 * bytes / 4) }];
      await sleep(pauseMs * agent / count);
      for (let turn = 0; !this.#isOver; turn++) {
        if (turn === turns) return run(agent);
        const request = structuredClone({ messages, tools, max_tokens: tokens, stream: true, stream_options: { include_usage: true },
          headers: { 'x-tenant': tenant, 'user-agent': 'coding-agent/1.0', ...bearer('any') } });
        change(request, { agent, tenant, turn });
        await chat(nodes[(agent + turn) % nodes.length], request).catch(() => {});
        messages.push({ role: 'assistant', content: words(16) }, { role: 'user', content: words(80) });
        await sleep(pauseMs);
      }
    };
    for (let agent = 0; agent < count; agent++) run(agent);
  }
}

// One of two engines has `fault` (tools/mockworker/control.c) for good.
const withFaultyEngine = (fault, ...flags) => async (scene) => {
  const urls = await scene.engines();
  const nodes = await scene.nodes(urls, flags);
  await order(urls[1], 'fault', { count: 0, ...fault });
  scene.agents(nodes, { count: 8 });
  return { node: nodes[0], culprit: urls[1] };
};

const withOddTenant = (odd, change, options) => async (scene) => {
  const nodes = await scene.nodes(await scene.engines());
  scene.agents(nodes, { ...options, change: (request, { tenant, turn }) => tenant === odd && change(request, turn) });
  return { node: nodes[0], culprit: `tenant ${odd}` };
};

const stamp = ({ messages: [system] }) => { system.content = `It is ${new Date().toISOString()}. ${system.content}`; };
const shortPrompt = (request) => Object.assign(request, { tools: undefined, messages: [{ role: 'user', content: words(600) }] });

export const INCIDENTS = {
  engine_key: {
    stage: withFaultyEngine({ kind: 'error', status: 401 }),
    verdict: 'degraded', exit: 1, title: /% of requests fail: an engine refuses the API key/, remedy: /--worker-api-key-file/,
  },
  cut_streams: {
    stage: withFaultyEngine({ kind: 'close_mid_stream', after_bytes: 700 }, '--stream-continuation', 'off', '--disable-circuit-breaker'),
    verdict: 'degraded', exit: 1, title: /% of requests fail: responses are truncated/, evidence: /status 200/, remedy: /stream\.cut/,
  },
  hidden_errors: {
    stage: withFaultyEngine({ kind: 'close_before_head' }, '--policy', 'round_robin', '--disable-circuit-breaker', '--retry-budget-ratio', '1'),
    verdict: 'warning', title: /Attempts at an engine fail/, remedy: /engine's log/,
  },
  odd_engine: {
    stage: withFaultyEngine({ kind: 'error', status: 400 }, '--policy', 'round_robin'),
    verdict: 'warning', title: /rejects requests that the others take/, remedy: /workers drain/,
  },
  wrong_key: {
    stage: async (scene) => {
      const nodes = await scene.nodes(await scene.engines('--worker-api-key any'), [], 1);
      await chat(nodes[0], { headers: bearer('any') });
      scene.agents(nodes, { count: 2, change: ({ headers }, { tenant }) => tenant === 'birch' && Object.assign(headers, bearer('old')) });
      return { node: nodes[0], culprit: 'tenant birch' };
    },
    verdict: 'warning', title: /are rejected: an engine refuses their API key/, remedy: /Give the sender/,
  },
  wrong_model: {
    stage: async (scene) => {
      const nodes = await scene.nodes(await scene.engines('--kind vllm --enable-prompt-tokens-details'));
      scene.agents(nodes, { count: 2, change: (request, { tenant }) => tenant === 'birch' && Object.assign(request, { model: 'retired' }) });
      return { node: nodes[0], culprit: 'tenant birch' };
    },
    verdict: 'warning', title: /are rejected: no worker serves their model/, evidence: /status 404/, remedy: /--model-alias/,
  },
  timestamp: {
    stage: withOddTenant('cedar', stamp, { count: 12, bytes: 24000, pauseMs: 1500 }),
    verdict: 'warning', title: /cedar.* wastes \d+% of the prefill of mock-model/, evidence: /system prompt/, remedy: /vinectl cache/,
  },
  timestamp_of_many: {
    stage: async (scene) => {
      const nodes = await scene.nodes(await scene.engines());
      scene.agents(nodes, { count: 8, pauseMs: 1000, change: (request, { agent }) => {
        request.headers['x-tenant'] = `team-${agent}`;
        stamp(request);
      } });
      return { node: nodes[0], culprit: 'client coding-agent' };
    },
    verdict: 'warning', title: /Several senders together waste/, evidence: /system prompt/, remedy: /vinectl cache/,
  },
  reordered_tools: {
    stage: withOddTenant('birch', ({ tools }, turn) => {
      const rest = tools.splice(0);
      for (let code = turn; rest.length > 0; code = Math.floor(code / (rest.length + 1))) tools.push(...rest.splice(code % rest.length, 1));
    }, { bytes: 40000, pauseMs: 1000 }),
    verdict: 'warning', title: /birch.* wastes \d+% of the prefill of mock-model/, evidence: /tools/, remedy: /vinectl cache/,
  },
  closed_seed: {
    stage: async (scene) => {
      const seed = `127.0.0.1:${await freePort()}`;
      const nodes = await scene.nodes(await scene.engines(), ['--seeds', seed], 1);
      scene.agents(nodes);
      return { node: nodes[0], culprit: seed };
    },
    verdict: 'warning', title: /vine-1 is alone/, evidence: /No node responds/, remedy: /--mesh-port/,
  },
  other_cluster_id: {
    stage: async (scene) => {
      const urls = await scene.engines();
      const [{ mesh }] = await scene.nodes(urls, [], 1);
      const [node] = await scene.nodes(urls, ['--seeds', mesh, '--node-name', 'vine-2', '--cluster-id', 'other'], 1);
      return { node, culprit: mesh };
    },
    verdict: 'warning', title: /vine-2 is alone/, remedy: /the same --cluster-id/,
  },
  too_many_sessions: {
    stage: async (scene) => {
      const nodes = await scene.nodes(await scene.engines('--count 2 --kv-tokens 60000 --capacity-tokens 60000 --prefill-tps 10000'));
      scene.agents(nodes, { count: 6, bytes: 40000, pauseMs: 1000 });
      await overviewWhen(nodes[0], ({ traffic }) => traffic.hit_rate > 0.8);
      scene.agents(nodes, { count: 36, bytes: 40000, pauseMs: 2000, change: ({ headers }) => { headers['x-tenant'] = 'dune'; } });
      return { node: nodes[0], culprit: 'tenant dune' };
    },
    verdict: 'saturated', title: /mock-model is saturated: more sessions than the caches hold/, evidence: /longest wait/,
    remedy: /KV memory.*tenant dune.*--tenant-token-limit/,
  },
  concurrency_limit: {
    stage: async (scene) => {
      const nodes = await scene.nodes(await scene.engines('--decode-ms 200'), ['--max-concurrent-requests', '1'], 1);
      scene.agents(nodes, { count: 12, change: ({ headers }) => { headers['x-tenant'] = 'amber'; } });
      return { node: nodes[0], culprit: 'tenant amber' };
    },
    verdict: 'warning', title: /wait at a node's own limit/, remedy: /--max-concurrent-requests/, hasEvent: false,
  },
  unmeasured_speed: {
    stage: async (scene) => {
      const urls = await scene.engines('--prefill-tps 220');
      const nodes = await scene.nodes(urls, [], 1);
      scene.agents(nodes, { count: 1, pauseMs: 100, change: shortPrompt });
      return { node: nodes[0], culprit: urls[0] };
    },
    verdict: 'healthy', title: /prefill speed is assumed/, remedy: /one new prompt/, hasEvent: false,
  },
  provider_key: {
    stage: async (scene) => {
      const [provider] = await scene.engines('--worker-api-key theirs');
      const nodes = await scene.nodes(await scene.engines(),
        ['--provider', `paid=${provider}/v1`, '--provider-model', 'cloud=paid:mock-model', '--tenant-models', 'birch=*,cloud', '*=*']);
      scene.agents(nodes, { change: (request, { tenant }) => tenant === 'birch' && Object.assign(request, { model: 'cloud' }) });
      return { node: nodes[0], culprit: 'Provider paid' };
    },
    verdict: 'degraded', exit: 1, title: /model cloud takes no requests/, remedy: /--provider-api-key-file/,
  },
  no_prefix_cache: {
    stage: async (scene) => {
      const urls = await scene.engines('--kind vllm --enable-prompt-tokens-details --capacity-tokens 0 --kv-tokens 500000');
      const nodes = await scene.nodes([...urls, ...await scene.engines('--kind vllm --enable-prompt-tokens-details')]);
      // Endless sessions could all settle at the good engine, and an engine without requests is not judged.
      scene.agents(nodes, { count: 8, turns: 10 });
      return { node: nodes[0], culprit: urls[0] };
    },
    verdict: 'warning', title: /caches no prompts/, remedy: /with --enable-prefix-caching/,
  },
  hidden_cached_tokens: {
    stage: async (scene) => {
      const urls = await scene.engines('--kind vllm');
      const nodes = await scene.nodes(urls);
      scene.agents(nodes);
      return { node: nodes[0], culprit: urls[0] };
    },
    verdict: 'healthy', title: /does not report cached tokens/, remedy: /with --enable-prompt-tokens-details.*vinectl doctor/, hasEvent: false,
  },
  ignored_token_ids: {
    stage: async (scene) => {
      const urls = await scene.engines('--count 2 --kind vllm');
      const nodes = await scene.nodes(urls);
      await order(urls[0], 'turns', { turns: [{ text: 'Vines climb towards the light, and hold on to whatever they find on their way.' }] });
      await order(urls[0], 'break', { at: 'text' });
      const body = JSON.stringify({ model: 'mock-model', stream: true, max_tokens: 100, messages: [{ role: 'user', content: 'Why?' }] });
      await (await fetch(`${nodes[0].url}/v1/messages`, { method: 'POST', body })).text().catch(() => {}); // The stream is cut.
      const { answers } = await (await fetch(`${urls[0]}/_mock/turns`)).json();
      scene.agents(nodes, { count: 8, change: (request) => { request.messages.length = 2; } });
      return { node: nodes[0], culprit: urls.find((url) => !url.endsWith(`:${answers[0].port}`)) };
    },
    verdict: 'warning', title: /does not fully support mid-stream failover/, remedy: /with --enable-prompt-token-ids.*vinectl doctor/,
  },
};
