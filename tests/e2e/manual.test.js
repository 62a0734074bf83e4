// The commands in README.md and the manual do what the pages say. manual/README.md has the rules for those who write pages.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, test } from 'node:test';
import { ROOT, foreignHosts, hiddenPorts, syntaxError, unknownWords } from './manual/commands.js';
import { blocksOf, missingFrom, runsOf } from './manual/page.js';
import { SCENES } from './manual/scenes.js';
import { runBlocks } from './manual/shell.js';
import { Stage } from './manual/stage.js';

const PAGES = process.env.PAGE?.split(' ') ??
  ['README.md', ...readdirSync(`${ROOT}/docs`, { recursive: true })
    .filter((name) => name.endsWith('.md') && !/^(reference|internals\/decisions)\//.test(name)).map((name) => `docs/${name}`)];

// Runs the blocks in one shell, against a new cluster. Returns what differs from the page.
const play = async (t, { scene, blocks }) => {
  assert.ok(Object.hasOwn(SCENES, scene), `line ${blocks[0].line}: manual/scenes.js has no scene '${scene}'`);
  const stage = new Stage(t);
  await SCENES[scene](stage);
  const results = await runBlocks(stage, blocks.map(({ text }) => text));
  return blocks.flatMap(({ line, exitCode, expected }, index) => {
    const { code, output } = results[index];
    const faults = missingFrom(output, expected).map((piece) => `the output lacks: ${piece}`);
    if (code !== exitCode) faults.unshift(`exit code ${code}, expected ${exitCode}`);
    if (process.env.SHOW) console.log(`--- line ${line}\n${output}`);
    return faults.length ? [`line ${line}: ${faults.join('\n')}\n--- the output was:\n${output}`] : [];
  });
};

const assertNone = (faults) => assert.ok(faults.length === 0, faults.join('\n'));

describe('the manual', { concurrency: 8 }, () => {
  for (const page of PAGES) {
    test(page, { concurrency: true }, async (t) => {
      const blocks = blocksOf(readFileSync(`${ROOT}/${page}`, 'utf8'));
      assertNone(blocks.flatMap(({ line, text, isRun }) => [syntaxError, ...(isRun ? [foreignHosts, hiddenPorts] : [unknownWords])]
        .flatMap((check) => check(text)).map((fault) => `line ${line}: ${fault}`)));
      await Promise.all(runsOf(blocks).map((run) =>
        t.test(`${page}:${run.blocks[0].line}, given ${run.scene}`, async (part) => assertNone(await play(part, run)))));
    });
  }
});

describe('a page that is wrong is noticed', { skip: 'PAGE' in process.env }, () => {
  const fenced = (language, text) => `\`\`\`${language}\n${text}\n\`\`\`\n`;

  test('by its exit codes and its output', async (t) => {
    const faults = await play(t, runsOf(blocksOf([
      fenced('sh', 'node=http://127.0.0.1:30001\nvinectl --endpoint $node nodes'), fenced('text', 'healthy: 3 of 3 nodes ...'),
      fenced('sh', 'vinectl --endpoint $node nodes'), fenced('text', 'healthy: 2 of 3 nodes ...'),
      fenced('sh', 'vinectl no-such-command\ntrue'),
      '<!-- exit code: 1 -->\n', fenced('sh', 'vinectl status'),
      fenced('sh', 'sudo true'),
    ].join('')))[0]);
    assert.deepEqual(faults.map((fault) => fault.split('\n')[0]), ['line 8: the output lacks: healthy: 2 of 3 nodes',
      'line 14: exit code 2, expected 0', 'line 19: exit code 0, expected 1', 'line 22: exit code 127, expected 0']);
  });

  test('by its words and statuses, not by figures or layout', () => {
    const output = 'HTTP/1.1 503\r\nWORKER  AGE  HITS\nw:41234   1m5s  12.5 %\nw:5   20 ms  -\nid=req-00ff12 is ready';
    assert.deepEqual(missingFrom(output, 'w:9000 3s 80 %\nWORKER ... HITS\n...\nid=req-abcdef\n  is ready\nHTTP/1.1 503'), []);
    assert.deepEqual(missingFrom(output, 'HTTP/1.1 429\nWORKER HITS\nis read'), ['HTTP/1.1 429', 'WORKER HITS', 'is read']);
  });

  test('by its fences and comments', () => {
    assert.throws(() => blocksOf(fenced('', 'vinectl')), /line 1: .* language/);
    assert.throws(() => blocksOf(fenced('console', '$ vinectl')), /line 1: .* sh/);
    assert.throws(() => blocksOf(`<!-- not run -->\n${fenced('sh', 'vinectl')}`), /line 2: .*'not run'/);
  });

  test('by the flags and the syntax of what is not run', () => {
    assert.deepEqual(unknownWords('helm install grapevine --set a=b\ngrapevine --port=1 | sort --stable # --none'), []);
    assert.deepEqual(unknownWords('sudo A=b grapevine \\\n --por 1 && kubectl exec pod -- vinectl -o json state; tools/demo --no; tools/no'),
      ['grapevine has no --por', 'vinectl has no command state', 'tools/demo has no --no', 'there is no tools/no']);
    assert.equal(syntaxError('if true; then').length, 1);
  });

  test('by the hosts and ports that it would ask', () => {
    assert.deepEqual(foreignHosts('export URL=http://a.test\ngrapevine --config-test --seeds a.test:39527\ncurl localhost:30000'), []);
    assert.equal(foreignHosts('curl http://a.test/\ngrapevine --seeds b.test:39527\nvinectl --endpoint 192.0.2.1 nodes').length, 3);
    assert.equal(hiddenPorts('curl 127.0.0.1:$port 127.0.0.1:3000$i http://localhost/ 127.0.0.1:30000/$path').length, 3);
  });
});
