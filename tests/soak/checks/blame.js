// No fault slows an engine down, and only one freezes it. Outlier detection must not mistake the others for these.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

export const checkBlame = (node, engines) => {
  const blames = readFileSync(`${node.path}.log`, 'utf8').matchAll(/"worker\.(slow|frozen)".*?"worker":"([^"]+)","on":true/g);
  for (const [, blame, worker] of blames) {
    assert.ok(blame === 'frozen' && engines.some(({ url, wasFrozen }) => url === worker && wasFrozen),
      `${node.name} has called ${worker} ${blame}`);
  }
};
