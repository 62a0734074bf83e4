// The manual as a site (tools/site), in Chromium: its search finds the guide for a reader's question, and its pages ask
// no other host. The strict build and the linter notice pages and links that are wrong.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { startBrowser } from './browser.js';
import { makeFolder } from './files.js';
import { ROOT } from './manual/commands.js';

// Each page must be among the first three results.
const QUESTIONS = {
  'how do I rate limit a team': 'serve/rate-limits',
  'why is my TTFT high': 'monitor/troubleshooting',
  'what happens when a vllm instance crashes mid stream': 'features/failover',
  'deploy on k8s with helm': 'deploy/kubernetes',
  'low prefix cache hit rate': 'monitor/cache-misses',
  'how to set up disaggregated prefill': 'deploy/pd-disaggregation',
  'canary a new model version': 'serve/model-aliases',
  'fall back to OpenAI when GPUs are full': 'serve/providers',
  'enable https': 'deploy/security',
  'upgrade without downtime': 'deploy/upgrades',
  'sticky sessions': 'features/routing',
  'a backend hangs': 'features/outlier-detection',
  'which headers can I send': 'reference/headers',
  autosc: 'deploy/autoscaling',
  '--max-header-count': 'reference/options',
  gv_stream_cuts_total: 'reference/metrics',
};
const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.svg': 'image/svg+xml' };

const build = (root, into) => promisify(execFile)(`${root}/tools/site`, ['build', '--site-dir', into]);

const serve = async (t, folder) => {
  const server = createServer(({ url }, response) => {
    const path = new URL(url, 'http://127.0.0.1').pathname;
    readFile(folder + path).then((body) => response.setHeader('content-type', TYPES[extname(path)] ?? 'text/plain').end(body),
      () => response.writeHead(404).end());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
};

test('the search finds the page for a question, and the site asks no other host', async (t) => {
  const folder = makeFolder();
  await build(ROOT, folder);
  const origin = await serve(t, folder);
  const browser = await startBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  const faults = [];
  page.context().on('request', (request) => request.url().startsWith(origin) || faults.push(`asked ${request.url()}`));
  page.on('pageerror', (error) => faults.push(error.message));

  await page.goto(`${origin}/repository/index.html`);
  const [input, results] = [page.locator('.md-search__input'), page.locator('.md-search-result__item')];
  await input.click();
  for (const [question, wanted] of Object.entries(QUESTIONS)) {
    // The theme searches when a key is released.
    await input.clear();
    await input.press('End');
    await results.first().waitFor({ state: 'detached' });
    await input.fill(question);
    await input.press('End');
    await results.first().waitFor();
    const found = await results.evaluateAll((items) => items.slice(0, 3).map((item) => item.querySelector('a').pathname));
    if (!found.includes(`/${wanted}.html`)) faults.push(`"${question}" finds ${found.join(', ')}, but not ${wanted}`);
  }
  assert.deepEqual(faults, []);
});

test('the build fails on broken links, on a page that GitHub renders differently, and on a picture from another host', async () => {
  const root = makeFolder();
  const setup = ['.python-version', 'tools/setup', 'tools/environment.sh', 'packaging/setup', 'tests/e2e/python-packages'];
  for (const part of ['tools/site', 'tools/mkdocs', ...setup]) cpSync(`${ROOT}/${part}`, `${root}/${part}`, { recursive: true });
  const settings = readFileSync(`${ROOT}/mkdocs.yml`, 'utf8').replace(/^watch:.*/m, '').replace(/^nav:.*/ms, 'nav: [README.md]');
  mkdirSync(`${root}/docs`);
  writeFileSync(`${root}/mkdocs.yml`, settings);
  writeFileSync(`${root}/NOTES.md`, '# Notes\n\n## `a` & b\n');
  const sound = '# Index\n\n- [Notes](../NOTES.md#a--b)\n  - nested\n\n| a |\n|---|\n| `b\\|c` |\n\n';
  writeFileSync(`${root}/docs/README.md`, sound);
  await build(root, `${root}/site`);

  writeFileSync(`${root}/docs/unlisted.md`, '# Unlisted\n');
  writeFileSync(`${root}/docs/README.md`, `${sound}[a](../NOTES.md#gone) [b](../GONE.md) ![c](https://a.test/c.png)\n- a list\n`);
  const { stderr } = await build(root, `${root}/site`).then(() => assert.fail('the build has passed'), (error) => error);
  for (const fault of [/anchor '#gone'/, /GONE.md.* not found/, /rendered differently/, /a.test\/c.png from another host/, /- unlisted.md/]) {
    assert.match(stderr, fault);
  }
});

test('the linter fails where a message, an alert or a chart names a page or heading that is gone', async () => {
  const root = makeFolder();
  const pages = readdirSync(ROOT).filter((name) => name.endsWith('.md'));
  for (const part of ['tools/lint', 'tools/generators', 'docs', 'mkdocs.yml', ...pages]) {
    cpSync(`${ROOT}/${part}`, `${root}/${part}`, { recursive: true });
  }
  for (const part of ['src', 'packaging']) mkdirSync(`${root}/${part}`);
  writeFileSync(`${root}/src/a.c`, 'puts("see docs/start/"\n     "gone.md, docs/start/install.md#wheel and https://a.test/docs/theirs.md");\n');
  writeFileSync(`${root}/packaging/alerts.yaml`, 'description: See docs/start/install.md#gone.\n');
  writeFileSync(`${root}/docs/start/new.md`, '# New\n');
  const { stdout } = await promisify(execFile)(`${root}/tools/lint/run`, ['manual']).catch((error) => error);
  assert.deepEqual(stdout.match(/(?<=FAILED: ).*/g), [
    'docs/README.md: no link to docs/start/new.md', 'mkdocs.yml: nav lacks docs/start/new.md',
    'packaging/alerts.yaml: docs/start/install.md has no heading #gone', 'src/a.c: there is no docs/start/gone.md']);
});
