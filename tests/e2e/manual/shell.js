// Runs blocks of commands in one bash, as a reader would type them, but with the ports of a stage.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { BIN } from '../cluster.js';
import { PROGRAMS } from './commands.js';

// All that a block finds on its PATH besides our programs. Nothing here installs, or gains rights.
const TOOLS = ['awk', 'b2sum', 'cat', 'chmod', 'cp', 'curl', 'cut', 'date', 'diff', 'grep', 'head', 'jq', 'ls', 'mkdir', 'mv',
  'openssl', 'rm', 'sed', 'seq', 'sleep', 'sort', 'tail', 'tee', 'timeout', 'touch', 'tr', 'uniq', 'wc', 'xargs'];
const TIMEOUT_MS = 120_000;

const pathOf = (tool) => process.env.PATH.split(':').map((folder) => `${folder}/${tool}`).find(existsSync) ?? tool;

const environmentOf = async (stage) => {
  const bin = `${stage.folder}/bin`;
  mkdirSync(bin);
  PROGRAMS.forEach((program) => symlinkSync(`${BIN}/${program}`, `${bin}/${program}`));
  TOOLS.forEach((tool) => symlinkSync(pathOf(tool), `${bin}/${tool}`));
  return {
    ...await stage.environment(), PATH: bin, HOME: stage.home,
    GRAPEVINE_ENDPOINT: await stage.withRealPorts('127.0.0.1:30000'),
    // A node that a block starts does not take the default ports, which may belong to a real one.
    GRAPEVINE_HOST: '127.0.0.1', GRAPEVINE_PROMETHEUS_HOST: '127.0.0.1',
    GRAPEVINE_PORT: '0', GRAPEVINE_PROMETHEUS_PORT: '0', GRAPEVINE_MESH_PORT: '0',
    // curl reaches no other host, also if its name is in a variable.
    ALL_PROXY: await stage.withRealPorts('http://127.0.0.1:3128'), NO_PROXY: '127.0.0.1,localhost',
  };
};

const endGroup = (child) => {
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
};

// For each block its output, and as `code` the exit code of its first command that failed, or 0, or 'none' if the block
// did not end. Jobs that are still in the background after the last block are killed.
export const runBlocks = async (stage, texts) => {
  const file = (index, kind) => `${stage.folder}/${index}.${kind}`;
  const read = (path) => (existsSync(path) ? readFileSync(path, 'utf8') : '');
  let script = '';
  for (const [index, text] of texts.entries()) {
    script += `trap 'echo $? >>${file(index, 'codes')}' ERR\nexec >>${file(index, 'out')} 2>&1\n` +
      `${await stage.withRealPorts(text)}\necho 0 >>${file(index, 'codes')}\n`;
  }
  writeFileSync(`${stage.folder}/script`, script);
  const shell = spawn(pathOf('bash'), [`${stage.folder}/script`], { cwd: stage.home, env: await environmentOf(stage),
    stdio: 'ignore', detached: true, timeout: TIMEOUT_MS, killSignal: 'SIGKILL' });
  await once(shell, 'exit');
  endGroup(shell);
  return texts.map((_, index) => {
    const [code] = read(file(index, 'codes')).split('\n');
    return { code: code ? Number(code) : 'none', output: stage.withPagePorts(read(file(index, 'out'))) };
  });
};
