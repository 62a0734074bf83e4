// Other routers read the mock's /metrics in comparisons, with parsers that rely on the types.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEngine } from './cluster.js';

const KINDS = {
  vllm: [['--dp-size', '3'], { 'vllm:num_requests_waiting': 'gauge 3', 'vllm:cache_config_info': 'gauge 3', 'vllm:prefix_cache_hits_total': 'counter 3' }],
  sglang: [['--dp-size', '2'], { 'sglang:num_queue_reqs': 'gauge 2', 'sglang:num_retracted_requests_total': 'counter 2' }],
  llamacpp: [['--metrics'], { 'llamacpp:requests_deferred': 'gauge 1' }],
};

for (const [kind, [flags, wanted]] of Object.entries(KINDS)) {
  test(`each metric of ${kind} has one type, which all its samples follow`, async (t) => {
    const { url } = await startEngine(t, '--kind', kind, ...flags);
    const [untyped, ...families] = (await (await fetch(`${url}/metrics`)).text()).split(/^# HELP .*\n# TYPE /m);
    assert.equal(untyped, '');
    const found = {};
    for (const family of families) {
      const [[name, type], ...samples] = family.trim().split('\n').map((line) => line.split(/[ {]/));
      assert.ok(!found[name] && samples.every(([first]) => first === name), family);
      found[name] = `${type} ${samples.length}`;
    }
    assert.deepEqual(found, { ...found, ...wanted });
  });
}
