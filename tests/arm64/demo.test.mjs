// The first minute with only programs for arm64, whose wrappers are in GV_ARM64_BIN; see `run`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ANY_PORTS, startDemo } from '../e2e/demo.js';
import { ENVIRONMENT, run, stop } from '../e2e/programs.js';

const folder = process.env.GV_ARM64_BIN;

test('the demo starts three nodes, which answer, agree and end', async (t) => {
  const demo = await startDemo(t, `${folder}/vinectl`, ['demo', ...ANY_PORTS], { env: { ...ENVIRONMENT, VINECTL_DEMO_BIN: folder } });
  const urls = demo.nodes.map(({ url }) => url);
  assert.equal(urls.length, 3, demo.out);
  for (const words of [...urls.map((url) => [url, 'demo', 'ask']), [urls[0], 'wait', '--for', 'converged', '--nodes', '3']]) {
    const { code, out } = await run(`${folder}/vinectl`, ['--timeout', '120', '--endpoint', ...words]);
    assert.equal(code, 0, `${words.join(' ')}\n${out}`);
  }
  assert.equal(await stop(demo, 'SIGINT'), 0);
});
