// Started by tests/helm/values. Helm reads values as YAML 1.1 and writes them anew, which changes how many are spelled.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { BIN } from '../e2e/cluster.js';
import { makeFile } from '../e2e/files.js';

const CHART = fileURLToPath(new URL('../../packaging/helm/grapevine', import.meta.url));
const grapevine = (words, env = {}) => spawnSync(`${BIN}/grapevine`, words, { encoding: 'utf8', env });

const options = grapevine(['--help-markdown']).stdout.split('\n').filter((line) => line.startsWith('| `--')).map((line) => {
  const [flag, key, variable, preset, range] = line.split('|').slice(1, 6).map((cell) => /`([^`]+)`/.exec(cell)?.[1] ?? cell.trim());
  return { flag, key, variable, preset, most: /^[\d.]+\.\.([\d.]+\w*)$/.exec(range)?.[1] };
}).filter(({ key }) => key !== '');

// Each gives a spelling for an option, or undefined.
const SPELLINGS = {
  'the default': ({ preset }) => preset || undefined,
  'the largest value': ({ most }) => most,
  ...Object.fromEntries(['off', 'on', 'no', 'Yes', 'false', '0', '1.0', '10000000', '500ms', '64MiB'].map((word) => [word, () => word])),
};

// The value that the node would use; undefined if it refuses it. Only a flag that is out of range is corrected instead, for
// the command lines of other routers.
const valueOf = (key, words, env) => {
  const { status, stdout, stderr } = grapevine(['--print-config', ...words], env);
  return status === 0 && !/ is taken as /.test(stderr) ? new RegExp(`^(?:# )?${key}: (.*) # `, 'm').exec(stdout)?.[1] : undefined;
};

// The lines that Helm writes into the node's file, by key. The chart computes with a few, whose form its schema demands.
const throughHelm = (lines) => {
  const input = `replicas: 1\nconfig:\n${lines.map((line) => `  ${line}\n`).join('')}`;
  const { stdout, stderr } = spawnSync('helm', ['template', 'r', CHART, '-s', 'templates/config.yaml', '-f', '-'], { input, encoding: 'utf8' });
  const refused = lines.filter((line) => new RegExp(`'/config/${line.split(':')[0]}': .*want`).test(stderr));
  if (refused.length > 0) return throughHelm(lines.filter((line) => !refused.includes(line)));
  assert.equal(stderr, '');
  const written = [...stdout.matchAll(/^ {4}((\w+): .*)$/gm)].map(([, line, key]) => [key, line]);
  return new Map(written.filter(([key]) => lines.some((line) => line.startsWith(`${key}:`))));
};

// A name or a path may be any text, and YAML has quotes for those that look like something else.
const isFreeText = ({ key, flag }) => valueOf(key, [`${flag}=anything`]) !== undefined && key !== 'access_log';
const typed = options.filter((option) => !isFreeText(option));

for (const [name, spell] of Object.entries(SPELLINGS)) {
  test(`${name} means the same in Helm's values, a file and a variable as in a flag`, () => {
    const cases = typed.filter(spell).map((option) => ({ ...option, text: spell(option) }))
      .map((one) => ({ ...one, meant: valueOf(one.key, [`${one.flag}=${one.text}`]) }))
      .filter(({ key, text, meant }) => meant !== undefined && !(key === 'access_log' && /^\d/.test(text)));
    assert.ok(cases.length >= 5, `only ${cases.length} options take it`);
    const rendered = throughHelm(cases.map(({ key, text }) => `${key}: ${text}`));
    assert.ok(rendered.size >= cases.length - 4);
    const wrong = cases.flatMap(({ key, variable, text, meant }) => Object.entries({
      [`Helm's ${rendered.get(key)}`]: rendered.has(key) ? valueOf(key, ['--config', makeFile(`${rendered.get(key)}\n`)]) : meant,
      file: valueOf(key, ['--config', makeFile(`${key}: ${text}\n`)]),
      variable: valueOf(key, [], { [variable]: text }),
    }).filter(([, value]) => value !== meant).map(([way, value]) => `${key}: ${text} is ${meant}, but ${value} by ${way}`));
    assert.deepEqual(wrong, []);
  });
}
