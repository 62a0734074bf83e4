// The dashboard in Chromium, in front of real nodes. With GV_SCREENSHOTS, pictures of it go into that folder.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import axe from 'axe-core';
import { startBrowser } from './browser.js';
import { startCluster, startEngine, startMember } from './cluster.js';
import { INCIDENTS, Scene } from './incidents.js';
import { freePort } from './ports.js';
import { stop } from './programs.js';
import { startStuckCluster } from './queues.js';
import { chat, fail, send } from './requests.js';
import { until } from './until.js';
import { bearer, overviewOf, overviewWhen } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const MARKUP = '<img src=x onerror=alert(1)>';
const MARKUP_NAME = '<b>coder';
const browser = await startBrowser();
after(() => browser.close());
const pending = new Set(); // requests of the open page

// The test fails if the page throws, opens a dialog, breaks its content security policy, or asks another site.
const open = async (t, node, prepare = () => {}, path = '') => {
  const page = await browser.newPage({ hasTouch: true });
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
  await prepare(page);
  await page.goto(node.metrics + path);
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

const fitsSideways = (page) => page.$$eval('html, .frame', (boxes) => boxes.every((box) => box.scrollWidth <= box.clientWidth));
const names = (page, table) => page.locator(`${table} tbody th`).allInnerTexts();

// From now on the page gets what `overview()` returns, in place of its node's answer.
const answerWith = (page, overview) => page.route('**/overview*', (route) => route.fulfill({ json: overview() }));

const SATURATION = { cause: 'queue', summary: 'requests queue up', since_ms: 300000, evidence: 'Requests queue: 112 wait at engines and 0 at nodes, 8 run.', remedy: 'Add 28 engines to the 2.' };

test('the page follows a cluster from health to an outage', async (t) => {
  const engines = [await startEngine(t, '--speed', '0'), await startEngine(t, '--speed', '0', '--model', 'org/other')];
  const flags = ['--health-check-interval-secs', '0.2', '--disable-retries'];
  const a = await startMember(t, 'vine-a', null, '--worker-urls', ...engines.map(({ url }) => url), ...flags);
  const b = await startMember(t, 'vine-b', a, ...flags);
  await overviewWhen(b, ({ state }) => state === 'healthy');
  const page = await open(t, a);
  await shows(page, '#verdict', /Healthy\s+2 of 2 nodes and 2 of 2 workers ready/);
  await shows(page, '#models', /mock-model regular pool\s+ready\s+1\/1 ready[^]*org\/other regular pool\s+ready\s+1\/1 ready/);

  await page.locator('#nodes tbody th').first().selectText();
  await chat(b);
  await chat(b);
  await shows(page, '#traffic', /\(TTFT\)\s+[\d.]+ m?s[^]*Cache hit rate\s+(4\d|50)%/);
  await shows(page, '#sessions', /Running\s+Queued\s+At a provider\s+Idle\s+1 session\s+0\s+0\s+0\s+1/);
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
    assert.ok(await fitsSideways(page));
    if (process.env.GV_SCREENSHOTS) {
      await page.screenshot({ path: `${process.env.GV_SCREENSHOTS}/${width}-${colorScheme}.png`, fullPage: true });
    }
  }

  await stop(b, 'SIGKILL');
  await shows(page, '#nodes', /vine-b\s+dead/);
  await shows(page, '#summary', /incomplete: no figures from 1 of 2 nodes/);
  await shows(page, '#events', /Node vine-b is dead[^]*Worker \S+ is not ready/);
  await stop(engines[0], 'SIGKILL');
  await shows(page, '#state', /Down/);
  assert.match((await vinectlAt(a, 'status')).out, /^Cluster grapevine is down: [^]*\nDOWN: .*\n$/);
  expectRun(await vinectlAt(a, 'workers'), 1, /\nDOWN: 0 of 2 workers ready/);
  await stop(a, 'SIGKILL');
  await shows(page, '#verdict', /No response[^]*cannot be reached[^]*The data is from/);
  await startMember(t, 'vine-a', null, '--prometheus-port', new URL(a.metrics).port);
  await shows(page, '#verdict', /There are no workers/);
});

test('the page says who waits, and for what', async (t) => {
  const { nodes: [a], send: enqueue } = await startStuckCluster(t, 1);
  const waiter = enqueue(a, { 'x-tenant': MARKUP });
  const page = await open(t, a);
  await shows(page, '#queues', /regular::mock-model\s+1 default\s+1\s[^]*prefill\s+every worker[^]*<img src=x/);
  await shows(page, '#traffic', /1 at nodes/);
  if (process.env.GV_SCREENSHOTS) await page.screenshot({ path: `${process.env.GV_SCREENSHOTS}/queues.png`, fullPage: true });
  waiter.destroy();
  await shows(page, '#traffic', /0 at nodes/);
  assert.ok(await page.locator('#waiting').isHidden());
});

test('the first figure is the wait of most clients, not the median of the few that are served', async (t) => {
  const a = await startMember(t, 'a', null);
  const overview = { ...await overviewOf(a), traffic: { first_token_p50_ms: 85 }, most_wait: { queued: 35, open: 56, p50_ms: 20000 } };
  const page = await open(t, a, (opened) => answerWith(opened, () => overview));
  await shows(page, '#traffic', /\(TTFT\)\s+> 20(\.0)? s\s+35 of 56 are queued; median of all 85 ms/);
});

test('a key is asked for, and everything works by keyboard', async (t) => {
  const engine = await startEngine(t, '--speed', '0');
  const keys = ['--control-plane-api-keys', '1:viewer:user:secret', '--api-key', 'client'];
  const a = await startMember(t, 'a', null, '--worker-urls', engine.url, ...keys);
  const b = await startMember(t, 'b', a, ...keys);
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
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify([location, localStorage, document.cookie])), /secret/);

  const tabTo = (id, name = 'Tab') => until(`the focus is in ${id}`, async () => {
    await press(name);
    return page.evaluate((wanted) => document.activeElement.id === wanted, id);
  });
  await tabTo('filter');
  await press('z');
  await shows(page, '#workers', /No worker matches/);
  await tabTo('only-failures');
  await press('Space');
  await shows(page, '#decisions', /No failures/);
  await tabTo('pause', 'Shift+Tab');
  await press('Enter');
  await page.clock.fastForward(10000);
  await stop(b);
  assert.equal(await page.title(), 'Paused · Grapevine');
  await press('Enter');
  await shows(page, '#verdict', /Healthy\s+1 of 1 nodes/);

  await page.reload();
  await shows(page, '#verdict', /Healthy\s+1 of 1 nodes/);
  await page.getByRole('button', { name: 'Forget key' }).click();
  await page.locator('#login').waitFor();
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /secret/);
});

test('nodes that have left keep their rows, and are named in the verdict and the events', async (t) => {
  const engine = await startEngine(t, '--speed', '0');
  const [a, b, c] = await startCluster(t, 3, ['--worker-urls', engine.url]);
  const page = await open(t, a);
  await shows(page, '#verdict', /Healthy\s+3 of 3 nodes/);
  await Promise.all([stop(b), stop(c)]);
  await shows(page, '#verdict', /Healthy\s+1 of 1 nodes[^]*Nodes (b, c|c, b) have left the cluster/);
  await shows(page, '#nodes', /a\s+ready[^]*b\s+left\s+for \d+ s[^]*c\s+left\s+for \d+ s/);
  await shows(page, '#events', /Node [bc] is gone: it has left the cluster \(and 1 more/);
  expectRun(await vinectlAt(a, 'top'), 0, /have left the cluster/);
  await startMember(t, 'b', a, '--worker-urls', engine.url);
  await shows(page, '#verdict', /2 of 2 nodes[^]*Node c has left/);
  expectRun(await vinectlAt(a, 'nodes', 'forget', '--gone'), 0);
  await shows(page, '#verdict', /^(?![^]*left)/);
  assert.deepEqual(await names(page, '#nodes'), ['a', 'b']);
});

// Chromium without a window never hides a page by itself.
const setHidden = (page, value) => page.evaluate((hidden) => {
  Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
  document.dispatchEvent(new Event('visibilitychange'));
}, value);

const titleShows = (page, pattern) => until(`the title shows ${pattern}`, async () => {
  if (pending.size === 0) await page.clock.fastForward(10000);
  return pattern.test(await page.title());
});

for (const [way, signal] of [['scrolled down', 'SIGTERM'], ['scrolled down', 'SIGSTOP'], ['paused', 'SIGTERM'], ['hidden', 'SIGTERM']]) {
  test(`a page that is ${way} says that its data is old after ${signal} to its node, and links to the others`, async (t) => {
    const engine = await startEngine(t, '--speed', '0');
    const ports = { a: await freePort(), b: await freePort(), c: 0 };
    const [a, b] = await startCluster(t, 3, (name) => ['--worker-urls', engine.url, '--prometheus-port', `${ports[name]}`]);
    await overviewWhen(a, ({ state }) => state === 'healthy');
    await chat(a);
    const page = await open(t, a, (opening) => opening.setViewportSize({ width: 400, height: 500 }));
    await shows(page, '#verdict', /Healthy\s+3 of 3 nodes/);
    if (way === 'paused') await page.getByRole('button', { name: 'Pause' }).click();
    if (way === 'hidden') await setHidden(page, true);
    await page.locator('#decisions').scrollIntoViewIfNeeded();
    if (signal === 'SIGSTOP') a.child.kill(signal);
    else await stop(a, signal);
    await until('the title has changed', async () => {
      await page.clock.fastForward(10000);
      return await page.title() === 'No response · Grapevine';
    });
    if (way === 'hidden') await setHidden(page, false);
    await page.clock.fastForward(10000);
    await shows(page, '#outdated', /data is \d+ (s|min) old\. \S+ (cannot be reached|is slow to respond)\. Other nodes:\s*b$/);
    assert.equal(await page.locator('#outdated a').getAttribute('href'), `${b.metrics}/`);
    assert.ok(await page.$eval('#outdated', (notice) => scrollY > 0 && notice.getBoundingClientRect().top >= 0));
    assert.match(await page.locator('#decisions').innerText(), /(\d\d s|\d min) ago/);
    if (way === 'paused') assert.deepEqual(await violations(page), []);
  });
}

test('the title of a hidden tab follows the cluster', async (t) => {
  const engine = await startEngine(t, '--speed', '0');
  const a = await startMember(t, 'a', null, '--worker-urls', engine.url, '--health-check-interval-secs', '0.2');
  const page = await open(t, a);
  await shows(page, '#state', /Healthy/);
  await setHidden(page, true);
  await stop(engine, 'SIGKILL');
  await titleShows(page, /^Down/);
  await setHidden(page, false);
  await shows(page, '#workers', /not ready/);
});

test('a scroll that begins on a chart leaves the figures live, and a tap names its time in each tile', async (t) => {
  const a = await startMember(t, 'a', null);
  const overview = { ...await overviewOf(a), traffic: { requests_per_s: 7 }, history: { step_ms: 60000, points: [{ age_ms: 60000, requests_per_s: 3 }] } };
  const page = await open(t, a, (opening) => Promise.all([answerWith(opening, () => overview), opening.setViewportSize({ width: 400, height: 700 })]));
  const chart = page.getByRole('slider', { name: 'Requests over time' }).locator('svg');
  await chart.scrollIntoViewIfNeeded();
  const { x, y, width, height } = await chart.boundingBox();
  const devTools = await page.context().newCDPSession(page);
  const touch = (type, ...touchPoints) => devTools.send('Input.dispatchTouchEvent', { type, touchPoints });
  await touch('touchStart', { x: x + width / 2, y: y + height / 2 });
  await shows(page, '#traffic', /Requests\s+3\s+at \d\d:\d\d:\d\d: per second/);
  for (let step = 1; step <= 5; step++) await touch('touchMove', { x: x + width / 2, y: y - 20 * step });
  await touch('touchEnd');
  await shows(page, '#traffic', /Requests\s+7\s+per second/);
});

test('a frozen rank shows in the row of its worker, also at a node that has sent it nothing', async (t) => {
  const engine = await startEngine(t, '--dp-size', '4', '--speed', '0', '--kind', 'vllm');
  const [a, b] = await startCluster(t, 2, ['--worker-urls', engine.url, '--worker-freeze-timeout-secs', '2', '--load-monitor-interval', '0.2']);
  for (const node of [a, b]) await overviewWhen(node, ({ groups }) => groups[0]?.workers[0].ranks?.length === 4);
  const page = await open(t, a);
  await shows(page, '#workers', /4 ranks\s+ready/);
  await fetch(`${engine.url}/_mock/hold`, { method: 'POST', body: JSON.stringify({ rank: 1, frozen: true }) });
  send(b, '/v1/chat/completions', { stream: true }, { headers: { 'x-data-parallel-rank': '1' } }).catch(() => {});
  await shows(page, '#workers', /4 ranks\s+degraded\s+1 of 4 ranks frozen[^]*rank 1\s+frozen/);
  await shows(page, '#models', /mock-model regular pool\s+degraded/);
  assert.match((await vinectlAt(a, 'top')).out, /FAULT\n.*1 of 4 ranks frozen/);
  await page.getByRole('button', { name: '4 ranks' }).click();
  assert.match(await page.locator('#workers').innerText(), /rank 0\s+ready[^]*rank 1\s+frozen[^]*rank 3\s+ready/);
  assert.deepEqual(await violations(page), []);
});

test('an engine that hangs is blamed, although an idle node still lists it as ready', async (t) => {
  const engines = [await startEngine(t, '--speed', '0'), await startEngine(t, '--speed', '0')];
  const [a, b] = await startCluster(t, 2, (name) => ['--worker-urls', ...engines.map(({ url }) => url), '--load-monitor-interval', '0',
    ...name === 'a' ? ['--health-check-interval-secs', '3600'] : ['--health-check-interval-secs', '0.2', '--health-check-timeout-secs', '1']]);
  for (const node of [a, b]) await overviewWhen(node, ({ summary }) => summary.startsWith('2 of 2 nodes and 2 of 2 workers'));
  engines[0].child.kill('SIGSTOP');
  for (const node of [a, b]) {
    const page = await open(t, node);
    await shows(page, '#findings', new RegExp(`${engines[0].url} is not ready on b`));
    assert.match(await page.locator('#findings li', { hasText: engines[0].url }).first().innerText(), /probably the engine's[^]*Read the engine's log/);
  }
});

test('the tile, the table and the sender have one hit rate, also if engines report no hits', async (t) => {
  const engine = await startEngine(t, '--speed', '0', '--kind', 'vllm');
  const a = await startMember(t, 'a', null, '--worker-urls', engine.url);
  await overviewWhen(a, ({ state }) => state === 'healthy');
  for (const length of [400, 500, 600]) await chat(a, { content: 'vine '.repeat(length) });
  await fetch(`${engine.url}/_mock/hold`, { method: 'POST', body: JSON.stringify({ frozen: true }) });
  chat(a, { content: 'leaf '.repeat(4000) }).catch(() => {});
  const overview = await overviewWhen(a, ({ nodes }) => nodes[0].in_flight === 1);
  const page = await open(t, a, (opening) => answerWith(opening, () => overview));
  await shows(page, '#prefill', /%/);
  const [, rate] = (await page.locator('#traffic').innerText()).match(/Cache hit rate\s+(\d+%)/);
  const cached = await page.locator('#prefill td[data-title=Cached]').allInnerTexts();
  assert.deepEqual(cached.filter(Boolean), [`≈ ${rate}`]);
});

test('names that look like markup stay text', async (t) => {
  const engine = await startEngine(t, '--speed', '0', '--model', MARKUP);
  const a = await startMember(t, 'a', null, '--worker-urls', engine.url);
  await overviewWhen(a, ({ state }) => state === 'healthy');
  await chat(a, { model: MARKUP });
  const page = await open(t, a);
  await shows(page, '#workers', /<img src=x onerror/);
  await shows(page, '#decisions', /<img src=x onerror/);

  // A node refuses such a name for a worker. The page must not rely on that, for any text.
  const overview = { ...await overviewOf(a), alarms: [{ level: '', title: '' }], events: [{ age_ms: 0, level: '', text: '' }] };
  overview.groups[0].saturation = SATURATION;
  overview.alarms.push({ level: '', title: '', evidence: '', culprit: '', remedy: '' });
  overview.prefill.senders = [{ model: '', name: '', client: '', finding: '', advice: '' }];
  overview.tenants = [{ name: '' }];
  overview.names = [{ name: '', fault: '', targets: [{ model: '', weight: 1 }], fallbacks: [''] }];
  const body = JSON.stringify(overview, (name, value) => (typeof value === 'string' ? `"'>${MARKUP}${name}` : value));
  await page.route('**/overview*', (route) => route.fulfill({ body }));
  await shows(page, '#workers', /<img src=x onerror=alert\(1\)>url/);
  await shows(page, '#alarms', /<img src=x onerror=alert\(1\)>title/);
  for (const [place, fields] of Object.entries({
    '#findings': ['title', 'evidence', 'culprit', 'remedy'], '#models': ['model', 'summary'], '#events': ['text'],
    '#prefill': ['model', 'name', 'client', 'finding', 'advice'],
    '#filter-model': ['model'], '#filter-state': ['state'], '#tenants': ['name'],
    '#names th[scope=row]': ['name', 'fault'], '#names td:nth-child(2)': ['model'], '#names td:nth-child(3)': ['0'],
  })) {
    const text = await page.locator(place).textContent();
    for (const field of fields) assert.ok(text.includes(`${MARKUP}${field}`), `${place} has ${field}`);
  }
  assert.equal(await page.locator('img').count(), 0);
});

test('a saturated model is in the first screen, above charts that have a past when the page opens', async (t) => {
  const model = 'an-organisation/a-model-with-a-long-name-70B-Instruct-FP8';
  const { urls } = await startEngine(t, '--count', '2', '--max-running', '4', '--decode-ms', '100', '--model', model);
  const flags = ['--worker-urls', ...urls, '--load-monitor-interval', '1', '--admission', 'off', '--scaling-window-secs', '1', '--dashboard-window-secs', '6'];
  flags.push('--policy', 'round_robin'); // Both engines get the same queue, whatever speeds the nodes have measured.
  const [a, b] = await startCluster(t, 2, flags);
  await overviewWhen(b, ({ summary }) => summary.startsWith('2 of 2 nodes and 2 of 2 workers'));
  await chat(b, { model });
  for (let i = 0; i < 40; i++) chat(b, { model, content: `${i}`, max_tokens: 4000 }).catch(() => {});
  await overviewWhen(a, ({ groups }) => groups[0].saturation?.more_engines === 13);
  const { history } = await (await fetch(`${a.metrics}/grapevine/v1/overview?history=1`)).json();
  assert.ok(history.points.some((point) => point.node_count === 2));
  assert.equal((await overviewOf(a)).history, undefined);

  const page = await open(t, a);
  const chart = page.getByRole('slider', { name: 'In flight over time' });
  assert.match(await chart.innerText(), /^40\s+20\s+0\s+\d\d:\d\d/);
  await chart.press('Home');
  assert.ok(Number(await chart.getAttribute('aria-valuenow')) <= -3);
  assert.match(await page.locator('#verdict').innerText(),
    /Saturated[^]*FP8 is saturated: requests queue up for \d+ s, since \d\d:\d\d\s+Why[^]*32 wait[^]*What to do\s+Add 13 engines/);
  assert.match(await page.locator('#events').innerText(), /FP8 is saturated/);
  for (const [width, height] of [[1400, 700], [400, 600]]) {
    await page.setViewportSize({ width, height });
    assert.ok(await page.$eval('.remedy', (remedy) => remedy.getBoundingClientRect().bottom + scrollY <= innerHeight));
    assert.ok(await fitsSideways(page));
  }
  assert.deepEqual(await violations(page), []);
});

test('a sender that wastes prefill is named in the verdict, drawn, and marked among the tenants', async (t) => {
  const { node } = await INCIDENTS.reordered_tools.stage(new Scene(t));
  const overview = await overviewWhen(node, ({ verdict }) => verdict === 'warning');
  await stop(node, 'SIGKILL');
  const page = await open(t, await startMember(t, 'a', null), (opening) => answerWith(opening, () => overview));
  await shows(page, '#verdict', /Warning[^]*birch wastes[^]*Why\s+The tools[^]*Who\s+Sent by tenant birch[^]*What to do/);
  await shows(page, '#prefill', /would add no hits\s+birch wastes prefill[^]*% changed by the client/);
  overview.prefill.models[0].hits_with_memory = { 1.5: 0.97, 2: 0.98, 4: 0.99 };
  await shows(page, '#prefill', /97% at 1\.5×, 98% at 2×, 99% at 4×/);
  const width = await page.locator('#prefill .warning rect.changed').getAttribute('width');
  assert.ok(Math.abs(parseFloat(width) - 100 * overview.prefill.senders[0].waste_share) < 0.1);
  assert.deepEqual((await names(page, '#tenants')).filter((name) => /wastes/.test(name)).map((name) => name.split(' ')[0]), ['birch']);
  assert.doesNotMatch(await page.locator('body').innerText(), /router/i);
});

test('a chart shows a gap as a gap, and is read by keys and by pointer', async (t) => {
  const a = await startMember(t, 'a', null);
  const points = [59, 58, 57, 2, 1].map((minutes) => ({ age_ms: minutes * 60000, requests_per_s: minutes }));
  const overview = { ...await overviewOf(a), history: { step_ms: 60000, points } };
  const page = await open(t, a, (opening) => answerWith(opening, () => overview));
  const chart = page.getByRole('slider', { name: 'Requests over time' });
  assert.match(await chart.innerText(), /^60\s+30\s+0\s/);
  assert.equal((await chart.locator('.first').getAttribute('d')).match(/M/g).length, 2);
  await chart.press('Home');
  await chart.press('ArrowRight');
  overview.summary = 'renewed';
  await shows(page, '#summary', /renewed/);
  await page.keyboard.press('ArrowRight');
  assert.match(await chart.getAttribute('aria-valuetext'), /: 57 per second/);
  await chart.locator('svg').hover();
  assert.match(await chart.getAttribute('aria-valuetext'), /: – per second/);
  await chart.locator('svg').hover({ position: { x: 3, y: 10 } });
  assert.match(await page.locator('#traffic').innerText(), /Requests\s+59\s/);
});

test('of 2,000 workers the worst come first, and filter, order and focus survive an update', async (t) => {
  const a = await startMember(t, 'a', null);
  const workers = Array.from({ length: 2000 }, (_, i) =>
    ({ url: `engine-${i}`, in_flight: i, ...i < 1750 ? { state: 'ready' } : { state: 'not_ready', reason: `10.0.0.1:${i} refused` } }));
  workers[700].state = 'pending';
  const decision = { worker: 'engine-1', status: 200, outcome: 'ok', age_ms: 0 };
  const overview = {
    ...await overviewOf(a),
    nodes: ['vine-1', 'vine-10', 'vine-2'].map((name) => ({ name, state: 'ready' })),
    groups: [0, 1].map((side) => ({ pool: 'decode', model: `m${side}`, workers: workers.filter((_, i) => i % 2 === side) })),
    decisions: [...Array(19).fill(decision), { ...decision, worker: 'engine-2' }],
  };
  const page = await open(t, a, (opening) => answerWith(opening, () => overview));
  await shows(page, '#workers', /List 250 workers\s+such as engine-1750\s+\S+ refused[^]*engine-700\s+pending[^]*engine-9\s[^]*engine-10\s[^]*1,701 more/);
  assert.equal((await names(page, '#workers')).length, 50);
  assert.deepEqual(await names(page, '#nodes'), ['vine-1', 'vine-2', 'vine-10']);
  assert.deepEqual(await names(page, '#decisions'), ['engine-1', 'engine-2']);

  await page.getByRole('button', { name: 'List 250 workers' }).click();
  await page.getByLabel('Only this model').selectOption('m1 (decode)');
  assert.equal(await page.locator('#found').innerText(), '125 of 2,000');
  await page.getByLabel('Filter workers').fill('REFUSED -199');
  await page.getByRole('button', { name: 'In flight' }).press('Enter');
  workers[1993].in_flight = 5000;
  overview.groups.push({ pool: 'regular', model: 'a-new-first-choice', workers: [{ url: 'new', state: 'draining' }] });
  await shows(page, '#workers', /engine-1993[^]*engine-1999/);
  await page.keyboard.press('Enter');
  assert.deepEqual((await names(page, '#workers')).map((name) => name.slice(7, 11)), ['1991', '1995', '1997', '1999', '1993']);
  assert.equal(await page.locator('[aria-sort=ascending]').innerText(), 'In flight');
});

test('tenants are added up over nodes and models, next to their limits and the names of models', async (t) => {
  const engines = [await startEngine(t, '--speed', '0'), await startEngine(t, '--speed', '0', '--model', 'next')];
  const flags = ['--worker-urls', ...engines.map(({ url }) => url), '--trust-tenant-header', '--tenant-header-name', 'x-tenant',
    '--tenant-token-limit', 'acme=1000000', '--model-split', `${MARKUP_NAME}=mock-model:9`, `${MARKUP_NAME}=next:1`];
  const [a, b] = await startCluster(t, 2, flags);
  for (const node of [a, b]) await overviewWhen(node, ({ summary }) => summary.startsWith('2 of 2 nodes and 2 of 2 workers'));
  const prompts = [];
  for (const [node, model] of [[a, 'next'], [b, 'next'], [b, 'mock-model']]) {
    prompts.push(JSON.parse((await chat(node, { model, headers: { 'x-tenant': 'acme' } })).text).usage.prompt_tokens);
  }
  await chat(a, { headers: { 'x-tenant': MARKUP } });
  await Promise.all(Array.from({ length: 49 }, (_, i) => chat(b, { content: 'hi', headers: { 'x-tenant': `small-${i}` } })));
  const { tenants } = await overviewWhen(a, (overview) => overview.has_more_tenants);
  assert.deepEqual([tenants.length, tenants[0].requests, tenants[0].prompt_tokens], [50, 3, prompts[0] + prompts[1] + prompts[2]]);
  const page = await open(t, a);
  await shows(page, '#tenants', /acme\s+[\d.]+K\s+1M\s+<1%\s+3\s[^]*<img src=x[^]*lists all/);
  await shows(page, '#names', /<b>coder\s+90%\s+mock-model\s+10%\s+next/);
  assert.equal(await page.locator('img, b').count(), 0);
});

test('the page works behind a path prefix', async (t) => {
  const a = await startMember(t, 'a', null);
  const page = await open(t, { metrics: `${a.metrics}/some/prefix/` }, (opening) => opening.route('**/some/prefix/**', async (route) => {
    const url = route.request().url().replace('/some/prefix', '');
    await route.fulfill({ response: await route.fetch({ url }) });
  }), 'grapevine/dashboard');
  await shows(page, '#verdict', /There are no workers/);
  assert.equal((await fetch(`${a.metrics}/grapevine/dashboard/absent.js`)).status, 404);
});
