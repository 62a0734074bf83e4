// What can be said of a block without running it. Each check returns a list of faults.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BIN } from '../cluster.js';

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
export const PROGRAMS = ['grapevine', 'vinectl', 'mockworker'];

export const syntaxError = (text) => {
  const { status, stderr } = spawnSync('bash', ['-n'], { input: text, encoding: 'utf8' });
  return status === 0 && !stderr ? [] : [stderr.trim()];
};

// The simple commands of a block, each as its words from the program's name on. What follows `--` is a command, too.
const commandsOf = (text) => text
  .replace(/<<-?['"]?(\w+)['"]?(.*)\n[^]*?^\1$/gm, '$2')
  .replace(/\\\n/g, ' ')
  .replace(/'([^']*)'|"((?:\\.|[^"\\])*)"|(?<!\S)#.*/g,
    (_, single, double) => (single ?? double ?? '').replace(/[\s;|&()]/g, ','))
  .split(/[\n;|&()]| -- /)
  .map((command) => command.trim().replace(/^((sudo|env|exec|do|then|if|until|while|\w+=\S*)\s+)*/, '').split(/\s+/));

const helps = new Map();
const helpOf = (...words) => {
  const key = words.join(' ');
  if (!helps.has(key)) helps.set(key, execFileSync(`${BIN}/${words[0]}`, [...words.slice(1), '--help'], { encoding: 'utf8' }));
  return helps.get(key);
};

const unknownFlags = (name, words, help) => words.map((word) => /^--[a-z][\w-]*/.exec(word)?.[0])
  .filter((flag) => flag && !new RegExp(`${flag}(?![\\w-])`).test(help)).map((flag) => `${name} has no ${flag}`);

const unknownToVinectl = (words) => {
  const help = helpOf('vinectl');
  const takesValue = (word) => /^-/.test(word) && new RegExp(`^  (-\\w, )?${word}(, --\\w+)? [A-Z]`, 'm').test(help);
  const command = words.find((word, index) => !word.startsWith('-') && !takesValue(words[index - 1]));
  if (command && !help.includes(`\n  ${command} `)) return [`vinectl has no command ${command}`];
  return unknownFlags('vinectl', words, help + (command ? helpOf('vinectl', command) : ''));
};

// Flags that our programs do not list in their help, and scripts of the checkout, or flags of those, that do not exist.
export const unknownWords = (text) => commandsOf(text).flatMap(([program, ...words]) => {
  if (/^(tools|tests|packaging)\//.test(program)) {
    const path = `${ROOT}/${program}`;
    if (!existsSync(path) || !statSync(path).isFile()) return [`there is no ${program}`];
    // Each driver of tools/bench has flags of its own.
    const help = program === 'tools/bench' ? execFileSync(path, [...words.slice(0, 1), '--help'], { encoding: 'utf8' }) : readFileSync(path, 'utf8');
    return unknownFlags(program, words, help);
  }
  const name = basename(program);
  if (name === 'vinectl') return unknownToVinectl(words);
  return PROGRAMS.includes(name) ? unknownFlags(name, words, helpOf(name)) : [];
});

const HOSTS = /\w:\/\/([\w.-]+|\[.*?\])|^([a-z][\w.-]*):\d{4,5}\b|\b(\d+\.\d+\.\d+\.\d+)\b/g;

// Hosts other than this one that a command would ask.
export const foreignHosts = (text) => commandsOf(text)
  .filter((words) => ['curl', 'openssl', ...PROGRAMS].includes(words[0]) && !words.includes('--config-test'))
  .flatMap((words) => words.flatMap((word) => [...word.matchAll(HOSTS)].map((found) => found[1] ?? found[2] ?? found[3])))
  .filter((host) => !['127.0.0.1', 'localhost'].includes(host))
  .map((host) => `the block would ask ${host}; use 127.0.0.1, or mark it 'not run'`);

// The test replaces only ports that are written out. Any other would be that of whatever runs on this machine.
export const hiddenPorts = (text) => (text.match(/(?:127\.0\.0\.1|localhost)(?::\d*[$`{]|\/)\S*/g) ?? [])
  .map((address) => `write the port of ${address} as a number`);
