// A rolling upgrade while agents wait for a full engine under aliases, and two tenants ask for more than their
// limits. A client goes to the next node when a port is closed; nothing else is forgiven. Each request has its own
// connection; restart.test.js has clients that keep theirs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, assertWhole, startClients } from './answers.js';
import { BIN, needsRelease, releaseOf, startEngine } from './cluster.js';
import { jsonLinesOf } from './files.js';
import { stop } from './programs.js';
import { ask } from './releases.js';
import { NODES, answerOfAny, awaitThree, prepare, startSeeded, vinectl } from './restarts.js';
import { prose } from './sessions.js';
import { until } from './until.js';
import { bearer } from './views.js';

const REQUESTS_PER_SECOND = 3;
const TOKENS_PER_MINUTE = 30000;
const NAMES = ['by-option', 'by-command', 'by-split']; // all lead to the model `full`
const FLAGS = ['--log-json', '--model-alias', 'by-option=full', '--model-alias', 'small=mock-model',
  '--tenant-api-keys', 'agents:key-agents', 'rated:key-rated', 'metered:key-metered',
  '--tenant-rate-limit', `rated=${REQUESTS_PER_SECOND}`,
  '--tenant-token-limit', `metered:mock-model=${TOKENS_PER_MINUTE}`, 'agents=1000000000'];

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);
const requestsOf = (nodes, tenant, status) =>
  nodes.flatMap(({ accessLog }) => jsonLinesOf(accessLog, tenant)).filter((line) => line.tenant === tenant && line.status === status);

const startLoad = (cluster) => {
  const send = (first, tenant, asked) => answerOfAny(cluster, first, { ...asked, headers: bearer(`key-${tenant}`) });
  const agents = NODES.map((i) => startClients(3, async (number) => {
    const asked = { ...KINDS[number % KINDS.length], model: NAMES[number % NAMES.length], prompt: prose(`${i} ${number}`, 400).repeat(1000) };
    const answer = await send(i, 'agents', asked);
    assertWhole(answer);
    assert.match(answer.text, /"model": ?"full"/);
  }));
  const limited = ['rated', 'metered'].map((tenant) => startClients(1, async (number) => {
    const answer = await send(number, tenant, { ...KINDS[number % KINDS.length], model: 'small', prompt: prose(tenant, 4000) });
    if (answer.status === 429) assert.match(answer.headers['x-smg-error-code'], /^tenant_/);
    else assertWhole(answer);
    await sleep(80);
  }));
  return { agents, all: [...agents, ...limited] };
};

// A kept connection could be reused just when the node closes it as idle, since a node's turn comes after a minute or more.
const poll = (node, path) => ask(node.url, 'GET', path, undefined, { connection: 'close' });

// The node has answered a request that had waited, has both served and refused each limited tenant, and has a queue now.
const isBusy = async (node) => requestsOf([node], 'agents', 200).some(({ queue_ms }) => queue_ms > 0) &&
  ['rated', 'metered'].every((tenant) => [200, 429].every((status) => requestsOf([node], tenant, status).length > 0)) &&
  JSON.parse((await poll(node, '/grapevine/v1/queues')).text).waiting_here >= 2;

const upgrade = async (t, release) => {
  const cluster = await prepare(t, release);
  const ledger = `${cluster.folder}/ledger`;
  cluster.engines.push(await startEngine(t, '--model', 'full', '--strict-model', '--prefill-tps', '400000', '--batch-tokens', '16384',
    '--capacity-tokens', '250000', '--ledger', ledger));
  const start = async (programs, i) => {
    const log = `${cluster.folder}/${programs === release ? 'old' : 'new'}-${i}.log`;
    return { accessLog: log, ...await startSeeded(cluster, programs, i, '--access-log', log, ...FLAGS) };
  };
  const old = await Promise.all(NODES.map((i) => start(release, i)));
  await awaitThree(cluster, release);
  await vinectl(cluster, release, 'models', 'alias', 'by-command', 'full', '--force');
  await vinectl(cluster, release, 'models', 'split', 'by-split', 'by-option:50', 'by-command:50', '--force');
  await Promise.all(old.map((node) => until('the node serves all names', async () => {
    const { text } = await poll(node, '/v1/models');
    return [...NAMES, 'small'].every((name) => text.includes(name));
  })));

  const upgraded = [];
  const startedAt = performance.now();
  const load = startLoad(cluster);
  const errors = () => load.all.flatMap((clients) => clients.errors);
  const awaitBusy = (node) => until(`${node.accessLog} shows waits and limits`, () => errors().length > 0 || isBusy(node), 300);
  try {
    for (const i of NODES) {
      await awaitBusy(old[i]);
      assert.equal(await stop(old[i]), 0);
      upgraded.push(await start(BIN, i));
      await awaitThree(cluster, BIN);
      await awaitBusy(upgraded[i]);
    }
  } finally {
    await Promise.all(load.all.map((clients) => clients.end()));
  }
  const seconds = (performance.now() - startedAt) / 1000;
  await Promise.all(upgraded.map((node) => stop(node))); // which completes their logs
  const nodes = [...old, ...upgraded];

  await t.test('loses no request, and computes none twice', (one) => {
    assert.deepEqual(errors(), []);
    const turns = requestsOf(nodes, 'agents', 200);
    assert.equal(turns.length, sum(load.agents.map(({ sent }) => sent)));
    assert.equal(jsonLinesOf(ledger).filter(({ event, prompt_tokens }) => event === 'begin' && prompt_tokens >= 100000).length, turns.length);
    one.diagnostic(`${sum(load.all.map(({ sent }) => sent))} requests in ${seconds.toFixed(0)} s; ` +
      `${turns.filter(({ queue_ms }) => queue_ms > 0).length} of ${turns.length} long prompts waited`);
  });

  // The bounds are those of docs/serve/rate-limits.md.
  await t.test('holds a tenant to its requests a second', (one) => {
    const served = requestsOf(nodes, 'rated', 200).length;
    const most = Math.ceil(seconds / 10) * (REQUESTS_PER_SECOND + NODES.length) + 1.05 * REQUESTS_PER_SECOND * seconds;
    one.diagnostic(`${served} served of at most ${most.toFixed(0)}, ${requestsOf(nodes, 'rated', 429).length} refused`);
    assert.ok(served <= most);
  });

  await t.test('holds a tenant to its tokens', (one) => {
    const bills = requestsOf(nodes, 'metered', 200).map((line) => line.prompt_tokens + line.output_tokens);
    const allowed = TOKENS_PER_MINUTE * (1 + seconds / 60) + NODES.length * Math.max(...bills);
    one.diagnostic(`${sum(bills)} tokens of at most ${allowed.toFixed(0)}, ${requestsOf(nodes, 'metered', 429).length} requests refused`);
    assert.ok(sum(bills) <= allowed);
  });
};

test('a rolling upgrade from 0.7.0 with waiting requests, aliases and limits', needsRelease('0.7.0'), (t) => upgrade(t, releaseOf('0.7.0')));
