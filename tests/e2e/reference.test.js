// docs/reference: what real nodes emit is in the pages, and `tools/reference --check` fails for what is not described.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { inMesh, startEngine, startNode } from './cluster.js';
import { makeFolder } from './files.js';
import { stop } from './programs.js';
import { chat, fail } from './requests.js';
import { until } from './until.js';
import { bearer, sharedKey } from './views.js';

const root = fileURLToPath(new URL('../..', import.meta.url));
const scratch = makeFolder();

const quoted = (cell) => [...cell.matchAll(/`([^`]+)`/g)].map((match) => match[1]);
const rowsOf = (page) => readFileSync(`${root}/docs/reference/${page}`, 'utf8').split('\n')
  .filter((line) => line.startsWith('| ')).map((line) => line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => cell.trim()));
const rowOf = (rows, name) => rows.find((row) => row[0] === `\`${name}\``) ?? assert.fail(`${name} is not in its page`);

const startVerbose = async (t, name, ...flags) => {
  const node = await startNode(t, ...inMesh(name), '--state-dir', `${scratch}/${name}`, '--log-json', '--log-level', 'debug', ...flags);
  node.lines = () => node.log.split('\n').slice(0, -1).map((line) => JSON.parse(line));
  node.saw = (event) => until(event, () => node.lines().find((line) => line.event === event));
  return node;
};

test('the metrics and log events of a cluster at work are in the pages, as they are emitted', async (t) => {
  const engine = await startEngine(t);
  const flags = ['--worker-urls', engine.url, ...sharedKey('sesame'), '--tenant-api-keys', 'blue:blue-key',
    '--tenant-rate-limit', 'blue=1000', '--model-alias', 'short=mock-model', '--max-concurrent-requests', '8'];
  const a = await startVerbose(t, 'a', ...flags);
  const b = await startVerbose(t, 'b', '--seeds', a.mesh, ...flags);
  await Promise.all([a.saw('node.ready'), b.saw('node.ready'), a.saw('member.alive')]);
  const headers = bearer('blue-key');
  await fail(engine, 1);
  for (const more of [{}, { stream: true }, { model: 'short' }, { model: 'absent' }]) await chat(a, { headers, ...more });
  await fetch(`${a.metrics}/grapevine/v1/settings/log-level`,
    { method: 'PUT', headers: bearer('sesame'), body: '{"value": "debug"}' });
  a.child.kill('SIGHUP');
  await Promise.all([a.saw('reload.done'), b.saw('setting.changed')]);
  const page = await (await fetch(`${a.metrics}/metrics`, { headers: bearer('sesame') })).text();
  await stop(b);
  await a.saw('member.left');
  await stop(a);

  const metrics = rowsOf('metrics.md');
  const families = page.split(/^# HELP /m).slice(1);
  assert.ok(families.length > 120, `only ${families.length} metrics`);
  for (const family of families) {
    const [, name, type] = /^# TYPE (\S+) (\S+)/m.exec(family);
    const row = rowOf(metrics, name);
    assert.equal(row[1], type, name);
    for (const series of family.split('\n').filter((line) => line.startsWith(name)).slice(1)) {
      const labels = [...series.matchAll(/[{,](\w+)="/g)].map((match) => match[1]);
      assert.deepEqual(labels.filter((label) => label !== 'le'), quoted(row[2]), series);
    }
  }

  const events = rowsOf('log-events.md');
  const accessFields = events.filter((row) => row.length === 2).flatMap((row) => quoted(row[0]));
  const lines = [...a.lines(), ...b.lines()];
  for (const wanted of ['access', 'admin.audit', 'session.opened', 'worker.state', 'node.ended']) {
    assert.ok(lines.some((line) => line.event === wanted), `no ${wanted} was logged`);
  }
  for (const { time, level, event, node, ...fields } of lines) {
    const row = rowOf(events, event);
    assert.ok(row[1].split(' or ').includes(level), `${event} has the level ${level}`);
    const known = event === 'access' ? accessFields : quoted(row[2]);
    assert.deepEqual(Object.keys(fields).filter((field) => !known.includes(field)), [], `fields of ${event}`);
  }
});

test('the errors of a node are in the page, with their status and type, under both sets of names', async (t) => {
  const errors = rowsOf('errors.md');
  const post = (body, headers) => ({ method: 'POST', body, headers });
  const chatPath = '/v1/chat/completions';
  const requests = [
    [chatPath, post('{')], [chatPath, post('{"model": 1}')], [chatPath, post(`"${'x'.repeat(3000)}"`)],
    ['/v1/models/absent'], [chatPath, post('{}', { 'content-encoding': 'br' })],
    [chatPath, post('{}', { 'content-encoding': 'gzip' })], [chatPath, post('{}', bearer('wrong'))],
    ['/sleep', post('{}')], ['/grapevine/v1/absent'], ['/grapevine/v1/status', post('{}')], [`/${'x'.repeat(9000)}`],
    ['/grapevine/v1/status?node=other'], ['/workers', post('[]')], ['/workers/00000000-0000-0000-0000-000000000000'],
    ['/grapevine/v1/models', post('{"name": "a", "targets": [{"model": "absent"}]}')]];
  const engine = await startEngine(t);
  const node = await startVerbose(t, 'errors', '--worker-urls', engine.url, ...sharedKey('sesame'), '--max-payload-size', '2048');
  await node.saw('node.ready');
  const seen = new Set();
  for (const [path, { headers, ...request } = {}] of requests) {
    const response = await fetch(node.url + path, { ...request, headers: { ...bearer('sesame'), ...headers } });
    const body = await response.json();
    const { code, type } = body.code ? body : body.error ?? assert.fail(`${path} succeeds`);
    const row = errors.find((candidate) => quoted(candidate[1])[0] === code && candidate.length === (type ? 5 : 4));
    assert.ok(row, `${code} is not in its page`);
    assert.ok(row[0].includes(response.status), `${code} has the status ${response.status}`);
    if (type) assert.equal(row[2], `\`${type}\``, code);
    seen.add(code);
  }
  assert.equal(seen.size, requests.length, `each request has its own error: ${[...seen]}`);
});

// What `tools/reference --check` says of a copy of the tree in which `edits` (by file) have changed the text.
const copy = `${scratch}/tree`;
for (const part of ['tools/reference', 'tools/generators', 'include', 'src', 'docs/reference']) {
  cpSync(`${root}/${part}`, `${copy}/${part}`, { recursive: true });
}
const refusalOf = (generators, edits) => {
  for (const [file, edit] of Object.entries(edits)) {
    writeFileSync(`${copy}/${file}`, edit(readFileSync(`${root}/${file}`, 'utf8')));
  }
  const { status, stdout, stderr } = spawnSync(`${copy}/tools/reference`, ['--check', ...generators], { encoding: 'utf8' });
  for (const file of Object.keys(edits)) cpSync(`${root}/${file}`, `${copy}/${file}`);
  assert.deepEqual([status, stderr], [1, '']);
  return stdout;
};

const undescribed = `
#define ADDED_MAX 7
/* Limit of requests: Half of a description. */
#define THINGS 8
GV_METRIC(added, GAUGE, "gv_added", "");
void add(void)
{
    gv_response_error(response, 409, "ELSEWHERE", "no");
    gv_log(GV_LOG_INFO, "thing.added", GV_INT("n", 1));
    finish(keys, "key.lent");
}
`;

test('an error, metric, event or limit without a description fails the check, which says where it is', () => {
  const said = refusalOf(['errors', 'metrics', 'log_events', 'limits'], {
    'include/grapevine/http/problem.h': (text) => text.replace('X(NONE,', 'X(NEW, 400, "t", "in_table", "m", "", "") X(NONE,'),
    'src/main/main.c': (text) => text + undescribed });
  assert.match(said, /error in_table has no description/);
  for (const thing of ['error ELSEWHERE', 'metric gv_added', 'event thing.added', 'event key.lent', 'limit ADDED_MAX',
    'limit THINGS']) {
    assert.match(said, new RegExp(`src/main/main.c:\\d+: ${thing} has no description`));
  }
});

test('a header that the page lacks fails the check, in each form that the sources use, and so does one that is gone', () => {
  const uses = {
    found: 'gv_head_find(head, "found");',
    written: 'gv_writer_header(out, gv_slice_text("Written"), value);',
    compared: 'gv_slice_equal_nocase(head->headers[i].name, gv_slice_text("compared"));',
    line: 'gv_buf_append_text(out, "Line: 1\\r\\n");',
    field: 'const struct gv_header field = {GV_SLICE("Field"), value};',
    listed: 'static const char *const names[] = {"x-request-id", "listed"};',
    'two-words': 'const char *name = "two-words";',
  };
  const said = refusalOf(['headers'], {
    'src/http/cors.c': (text) => text + Object.values(uses).join('\n'),
    'src/proxy/relay/decision_headers.c': (text) => text.replace('{"load", ', '{"burden", ') });
  for (const name of [...Object.keys(uses), 'x-grapevine-burden', 'x-grapevine-prefill-burden']) {
    assert.match(said, new RegExp(`\\.c:\\d+: header ${name} has no description`));
  }
  assert.match(said, /header x-grapevine-load is described, but no source has it/);
});

test('a changed value makes its page stale, and a renamed field of the access log has to be described', () => {
  const said = refusalOf(['limits', 'log_events'], {
    'include/grapevine/routing/names/names.h': (text) => text.replace(/#define GV_NAMES_DEPTH_MAX /, '$&1 + '),
    'src/proxy/telemetry/access_log.c': (text) => text.replace('GV_UINT("retries"', 'GV_UINT("tries"') });
  assert.match(said, /docs\/reference\/limits.md is not current: run tools\/reference/);
  assert.match(said, /field tries has no description/);
  assert.match(said, /field retries is described, but not logged/);
});
