// The dashboard in Chromium, in front of real nodes. With GV_SCREENSHOTS, pictures of it go into that folder.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import axe from 'axe-core';
import { startBrowser } from './browser.js';
import { bearer, chat, fail, overviewOf, overviewWhen, startNode } from './cluster.js';
import { startEngine, stop, until } from './programs.js';
import { startStuckCluster } from './queues.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const browser = await startBrowser();
after(() => browser.close());
const pending = new Set(); // requests of the open page

// The test fails if the page throws, opens a dialog, breaks its content security policy, or asks another site.
const open = async (t, node) => {
  const page = await browser.newPage();
  const faults = [];
  page.setDefaultTimeout(60000);
  page.on('pageerror', (error) => faults.push(error.message));
  page.on('dialog', (dialog) => faults.push('dialog') && dialog.dismiss());
  page.on('console', (message) => /Content Security/.test(message.text()) && faults.push(message.text()));
  page.on('request', (request) => request.url().startsWith(node.metrics) || faults.push(request.url()));
  pending.clear();
  page.on('request', (request) => pending.add(request));
  for (const end of ['response', 'requestfailed']) page.on(end, (event) => pending.delete(event.request?.() ?? event));
  t.after(async () => {
    await page.close();
    assert.deepEqual(faults, []);
  });
  await page.clock.install();
  await page.goto(node.metrics);
  return page;
};

// Runs the page's clock ahead between its requests, so that no test waits for the next update.
const shows = (page, selector, pattern) => until(`${selector} shows ${pattern}`, async () => {
  if (pending.size === 0) await page.clock.fastForward(2000);
  return pattern.test(await page.locator(selector).innerText());
});

const violations = async (page) => {
  await page.evaluate(axe.source);
  const found = await page.evaluate(async () => (await axe.run({ preload: false })).violations);
  return found.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
};

test('the page follows a cluster from health to an outage', async (t) => {
  const engines = [await startEngine('--speed', '0'), await startEngine('--speed', '0', '--model', 'org/other')];
  const a = await startNode('vine-a', null, '--worker-urls', ...engines.map(({ url }) => url), '--health-check-interval-secs', '0.2');
  const b = await startNode('vine-b', a, '--disable-retries');
  await overviewWhen(b, ({ state }) => state === 'healthy');
  const page = await open(t, a);
  await shows(page, '#verdict', /Healthy\s+2 of 2 nodes and 2 of 2 workers ready/);
  await shows(page, '#workers', /mock-model regular pool\s+1\/1 ready[^]*org\/other regular pool\s+1\/1 ready/);

  await page.locator('#nodes tbody th').first().selectText();
  await chat(b);
  await chat(b);
  await shows(page, '#traffic', /First token\s+[\d.]+ m?s[^]*Cache hits\s+(4\d|50)%/);
  await shows(page, '#decisions', /had (9\d|100)% of the prompt[^]*vine-b[^]*had 0% of the prompt/);
  await shows(page, '#rules', /one worker was eligible/);
  assert.equal(await page.evaluate(() => getSelection().toString()), 'vine-a');

  await fail(engines[0], 1);
  await chat(b);
  await stop(engines[1], 'SIGKILL');
  await shows(page, '#verdict', /Degraded[^]*No regular worker of the model org\/other[^]*33% of requests fail/);
  for (const [width, colorScheme] of [[1400, 'light'], [400, 'dark'], [400, 'light'], [1400, 'dark']]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    if ((width === 400) === (colorScheme === 'dark')) assert.deepEqual(await violations(page), []);
    assert.ok(await page.$$eval('html, .frame', (boxes) => boxes.every((box) => box.scrollWidth <= box.clientWidth)));
    if (process.env.GV_SCREENSHOTS) {
      await page.screenshot({ path: `${process.env.GV_SCREENSHOTS}/${width}-${colorScheme}.png`, fullPage: true });
    }
  }

  await stop(b, 'SIGKILL');
  await shows(page, '#nodes', /vine-b\s+dead/);
  await stop(engines[0], 'SIGKILL');
  await shows(page, '#state', /Down/);
  await stop(a, 'SIGKILL');
  await shows(page, '#verdict', /No answer[^]*cannot be reached[^]*The figures are of/);
  await startNode('vine-a', null, '--prometheus-port', new URL(a.metrics).port);
  await shows(page, '#verdict', /There are no workers/);
});

test('the page says who waits, and for what', async (t) => {
  const { nodes: [a], send } = await startStuckCluster(t, 1);
  const waiter = send(a, { 'x-tenant': MARKUP });
  const page = await open(t, a);
  await shows(page, '#queues', /regular::mock-model\s+1 default\s+1\s[^]*prefill\s+every worker[^]*<img src=x/);
  await shows(page, '#traffic', /1 wait at routers/);
  if (process.env.GV_SCREENSHOTS) await page.screenshot({ path: `${process.env.GV_SCREENSHOTS}/queues.png`, fullPage: true });
  waiter.destroy();
  await shows(page, '#traffic', /0 wait at routers/);
  assert.ok(await page.locator('#waiting').isHidden());
});

test('a key is asked for, and everything works by keyboard', async (t) => {
  const engine = await startEngine('--speed', '0');
  const keys = ['--control-plane-api-keys', '1:viewer:user:secret', '--api-key', 'client'];
  const a = await startNode('a', null, '--worker-urls', engine.url, ...keys);
  const b = await startNode('b', a, ...keys);
  const page = await open(t, a);
  const press = async (...names) => { for (const name of names) await page.keyboard.press(name); };
  await shows(page, '#state', /Key needed/);
  assert.deepEqual(await violations(page), []);
  await page.keyboard.type('client\n');
  await shows(page, '#summary', /not accepted/);
  await page.keyboard.type('secret\n');
  await shows(page, '#summary', /2 of 2 nodes/);
  await chat(b, { headers: bearer('client') });
  await shows(page, '#decisions', /200/);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify([location, localStorage, sessionStorage, document.cookie])), /secret/);

  await press('Tab', 'z');
  await shows(page, '#workers', /No worker matches/);
  await press('Tab', 'Tab', 'Tab', 'Space');
  await shows(page, '#decisions', /No failures/);
  await press(...Array(4).fill('Shift+Tab'), 'Enter');
  await page.clock.fastForward(10000);
  await stop(b);
  assert.equal(await page.title(), 'Paused · Grapevine');
  await press('Enter');
  await shows(page, '#verdict', /Healthy\s+1 of 1 nodes/);
});

test('names that look like markup stay text', async (t) => {
  const engine = await startEngine('--speed', '0', '--model', MARKUP);
  const a = await startNode('a', null, '--worker-urls', engine.url);
  await overviewWhen(a, ({ state }) => state === 'healthy');
  await chat(a, { model: MARKUP });
  const page = await open(t, a);
  await shows(page, '#workers', /<img src=x onerror/);
  await shows(page, '#decisions', /<img src=x onerror/);

  // A node refuses such a name for a worker. The page must not rely on that, for any text.
  const overview = { ...await overviewOf(a), alarms: [{ level: '', text: '' }] };
  const body = JSON.stringify(overview, (name, value) => (typeof value === 'string' ? `"'>${MARKUP}${name}` : value));
  await page.route('**/overview', (route) => route.fulfill({ body }));
  await shows(page, '#workers', /<img src=x onerror=alert\(1\)>url/);
  await shows(page, '#alarms', /<img src=x onerror=alert\(1\)>text/);
  assert.equal(await page.locator('img').count(), 0);
});

test('of many workers, those with a fault come first, and the filter finds the others', async (t) => {
  const a = await startNode('a', null);
  const workers = Array.from({ length: 51 }, (_, i) => ({ url: `engine-${i}`, state: i < 50 ? 'ready' : 'not_ready', in_flight: 0 }));
  const json = { ...await overviewOf(a), groups: [{ pool: 'decode', model: 'm', workers }] };
  const page = await open(t, a);
  await page.route('**/overview', (route) => route.fulfill({ json }));
  await shows(page, '#workers', /m decode pool\s+50\/51 ready[^]*engine-50[^]*engine-48[^e]*ready[^e]*1 more/);
  await page.getByLabel('Filter workers').fill('decode -49');
  await shows(page, '#workers tbody tr:nth-child(2)', /engine-49/);
});
