// h2spec, which tests servers for conformance with HTTP/2, against a router. Optional: it needs the program on PATH,
//     go install github.com/summerwind/h2spec/cmd/h2spec@latest
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';

const router = new URL(process.env.ROUTERS.split(' ')[0]);
const secure = router.protocol === 'https:';
const missing = spawnSync('h2spec', ['--version']).error !== undefined;

// Without TLS the port also speaks HTTP/1.1, in which it answers a client that sends no HTTP/2 preface. So http2/3.5/2,
// which wants nothing but a closed connection, is left out there.
const sections = secure ? [] : ['generic', 'http2/3.5/1', 'http2/4', 'http2/5', 'http2/6', 'http2/7', 'http2/8', 'hpack'];

test('h2spec finds no fault', { skip: missing && 'h2spec is not installed; see h2spec.test.js' }, async () => {
  const flags = ['--strict', '--host', router.hostname, '--port', router.port, '--path', '/v1/models'];
  const run = promisify(execFile)('h2spec', [...flags, ...(secure ? ['--tls', '--insecure'] : []), ...sections]);
  const { stdout } = await run.catch((failed) => failed);
  const [, all, , skipped, failed] = stdout.match(/(\d+) tests, (\d+) passed, (\d+) skipped, (\d+) failed/).map(Number);
  assert.ok(all >= 140, stdout);
  assert.equal(skipped + failed, 0, stdout.slice(stdout.indexOf('Failures:')));
});
