// Runs the test files side by side, and adds up their results. tests/e2e/run starts this in its own folder.
import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { BIN, startEngine, startReadyCluster } from './cluster.js';
import { certificateFor } from './files.js';
import { ENVIRONMENT, PROCESS, run, stop } from './programs.js';

// A file spends much of its time waiting for timers of the product.
const FILES_AT_ONCE = Number(process.env.GV_E2E_JOBS ?? Math.min(2 * availableParallelism() + 1, 12));
const FILE_TIMEOUT_MS = 900_000;
// These take longest and start first, so that none of them runs alone at the end.
const LONGEST = ['incidents.test.js', 'restart.test.js', 'vinectl.test.js', 'dashboard.test.js', 'manual.test.js',
  'container.test.js', 'busy_upgrade.test.js', 'rollback.test.js', 'overflow.test.js', 'joining.test.js',
  'test_openapi.py', 'test_sdks.py', 'releases.test.js', 'prefill.test.js', 'promises.test.js', 'tenant_models.test.js',
  'lists.test.js', 'peers.test.js', 'manual_upgrade.test.js'];
// These run one at a time after the others, because dozens of nodes need the cores to answer each other's probes in time.
const ALONE = ['relays.test.js'];
const ONLY_TLS = ['tls.test.js'];
const ALSO_TLS = ['sdk.test.js', 'http2.test.js', 'h2spec.test.js'];

const authority = certificateFor('DNS:authority.test');
const certificate = certificateFor('IP:127.0.0.1', authority);
// A starved client can take longer for its handshake than a node allows by default.
const TLS = ['--tls-cert-path', certificate.path, '--tls-key-path', `${certificate.path}.key`, '--tls-handshake-timeout-secs', '600'];

// A file that reads ROUTERS gets three nodes and two engines of its own, so no fault that it injects reaches another file.
const withCluster = async ({ file, isTls }, work) => {
  if (!/env(\.|iron\[")ROUTERS/.test(readFileSync(file, 'utf8'))) return work({});
  const engines = await startEngine(PROCESS, '--count', '2', '--decode-ms', '3', '--prefill-tps', '200000');
  const nodes = await startReadyCluster(PROCESS, 3, ['--decision-headers', '--worker-urls', ...engines.urls, ...(isTls ? TLS : [])]);
  const urls = nodes.map(({ url }) => (isTls ? url.replace('http', 'https') : url));
  const result = await work({ ROUTERS: urls.join(' '), WORKERS: engines.urls.join(' '), ...(isTls && { NODE_EXTRA_CA_CERTS: authority.path }) });
  await Promise.all([engines, ...nodes].map((program) => stop(program)));
  if (result.code !== 0) result.output += nodes.map(({ log }) => log).join('');
  return result;
};

const execute = async (command, words, env) => {
  const { code, out, err } = await run(command, words, { env: { ...ENVIRONMENT, GV_BIN: BIN, ...env }, timeout: FILE_TIMEOUT_MS });
  return { code, output: out + err };
};

const runNode = async (file, env) => {
  const { code, output } = await execute(process.execPath, ['--test-reporter=tap', file], env);
  const count = (name) => Number(new RegExp(`^# ${name} (\\d+)$`, 'm').exec(output)?.[1] ?? 0);
  return { code, output, ran: count('tests'), passed: count('pass'), failed: count('fail') + count('cancelled') };
};

// Python refuses an empty file of certificate authorities.
const runPython = async (file, env) => {
  const { code, output } = await execute('python3', ['-W', 'ignore', file], { ...env, SSL_CERT_FILE: authority.path });
  const ran = Number(/^Ran (\d+) test/m.exec(output)?.[1] ?? 0);
  const failed = output.match(/^(ERROR|FAIL): /gm)?.length ?? 0;
  return { code, output, ran, passed: Math.max(ran - failed, 0), failed };
};

const total = { passed: 0, failed: 0 };

const runJob = async (job) => {
  const began = performance.now();
  const runFile = job.file.endsWith('.py') ? runPython : runNode;
  const { code, output, ran, passed, failed } = await withCluster(job, (env) => runFile(job.file, env));
  const isBroken = failed === 0 && (code !== 0 || ran === 0);
  total.passed += passed;
  total.failed += isBroken ? 1 : failed;
  console.log(output.replace(/^ +(duration_ms|type|---|\.\.\.).*\n/gm, '').trimEnd());
  if (isBroken) console.log(`not ok - ${job.file} ended with ${code} after ${ran} tests`);
  console.log(`# ${job.isTls ? 'tls:' : ''}${job.file} (${Math.round((performance.now() - began) / 1000)} s)`);
};

const isInverted = process.argv[2] === '--without';
const named = process.argv.slice(isInverted ? 3 : 2);
const files = [...new Set([...LONGEST, ...readdirSync('.').filter((name) => /\.test\.js$|^test_.*\.py$/.test(name))])]
  .filter((file) => named.length === 0 || named.includes(file) !== isInverted);
const jobs = files.flatMap((file) =>
  (ALSO_TLS.includes(file) ? [false, true] : [ONLY_TLS.includes(file)]).map((isTls) => ({ file, isTls })));

let doneCount = 0;
const runJobs = (queue, atOnce) => Promise.all(Array.from({ length: atOnce }, async () => {
  while (queue.length > 0) {
    await runJob(queue.shift());
    console.log(`${++doneCount}/${jobs.length} files`);
  }
}));
await runJobs(jobs.filter(({ file }) => !ALONE.includes(file)), FILES_AT_ONCE);
await runJobs(jobs.filter(({ file }) => ALONE.includes(file)), 1);
console.log(`e2e: ${total.passed} passed, ${total.failed} failed`);
process.exitCode = total.failed === 0 && total.passed > 0 ? 0 : 1;
