// A model whose requests wait at its engines is a warning in every view, and fails no probe.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { overviewWhen, startNode } from './cluster.js';
import { startEngine } from './programs.js';

test('two engines with 4 places each and 120 requests are saturated', async (t) => {
  const engines = await Promise.all([0, 1].map(() => startEngine('--max-running', '4', '--decode-ms', '100')));
  const node = await startNode('a', null, '--worker-urls', ...engines.map(({ url }) => url),
    '--load-monitor-interval', '1', '--admission', 'off');
  await overviewWhen(node, ({ summary, state }) => state === 'healthy' && summary.includes('2 of 2 workers'));
  const clients = new AbortController();
  t.after(() => clients.abort());
  for (let i = 0; i < 120; i++) {
    const body = JSON.stringify({ model: 'mock-model', max_tokens: 4000, messages: [{ role: 'user', content: `${i}` }] });
    const headers = { 'content-type': 'application/json' };
    fetch(`${node.url}/v1/chat/completions`, { method: 'POST', headers, body, signal: clients.signal }).catch(() => {});
  }
  const seen = await overviewWhen(node, ({ groups }) => groups[0].saturation?.more_engines === 28);
  assert.deepEqual([seen.state, seen.saturated, seen.groups[0].saturation.cause], ['healthy', true, 'queue']);
  assert.match(await (await fetch(`${node.metrics}/metrics`)).text(), /^gv_model_saturated\{key="regular::mock-model",cause="queue"\} 1$/m);
  for (const command of ['status', 'top']) {
    const { status, stdout } = spawnSync(`${process.env.GV_BIN}/vinectl`, ['--endpoint', node.url, command], { encoding: 'utf8' });
    assert.equal(status, 0);
    assert.match(stdout, /^warning: .*112 wait at engines and 0 at routers, 8 run\. Add 28 engines to the 2\.$[^]*^saturated: /m);
  }
});
