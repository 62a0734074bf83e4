// No change of a rule takes a model's name from a tenant unnoticed, and vinectl doctor finds tenants that have lost one.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, describe, it } from 'node:test';
import { startEngine, startNode } from './cluster.js';
import { makeFile, replaceFile } from './files.js';
import { until } from './until.js';
import { bearer } from './views.js';
import { expectRun, vinectlAt } from './vinectl.js';

const OPERATOR = 'sesame';
const MODELS = ['old', 'new', 'spare', 'other'];
const engines = await Promise.all(MODELS.map((model) => startEngine({ after }, '--speed', '0', '--model', model)));

// `lists` has the models of each tenant. The node's configure() rewrites its file with other lists or further options.
const start = async (t, lists, options = {}) => {
  const path = makeFile('', 'options.yaml');
  const configure = (newLists, more = options) => replaceFile(path, Object.entries({
    control_plane_api_keys: [`1:ops:admin:${OPERATOR}`],
    tenant_api_keys: Object.keys(newLists).map((tenant) => `${tenant}:key-${tenant}`),
    tenant_models: Object.entries(newLists).map(([tenant, models]) => `${tenant}=${models}`),
    ...more,
  }).map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`).join(''));
  configure(lists);
  const node = await startNode(t, '--config', path, '--worker-urls', ...engines.map(({ url }) => url));
  const run = (...words) => vinectlAt(node, ...words);
  await until('all models', async () => {
    const { json } = await run('models', '-o', 'json');
    return MODELS.every((model) => json?.models[model]?.ready === 1);
  });
  const post = (key, route, body) => fetch(`${node.url}${route}`, { method: 'POST', headers: bearer(key), body: JSON.stringify(body) });
  const statusOf = async (tenant, model, prompt = 'a') =>
    (await post(`key-${tenant}`, '/v1/completions', { model, prompt, max_tokens: 1 })).status;
  const doctor = async () => (await (await fetch(`${node.url}/grapevine/v1/doctor`, { headers: bearer(OPERATOR) })).json())
    .findings.filter(({ check }) => check === 'allowlists').map(({ level, subject, detail }) => `${level} ${subject}: ${detail}`);
  return { run, post, statusOf, doctor, configure };
};

describe('a change of rules', { concurrency: true }, () => {
  it('is refused until the tenant has the new model, and says so', async (t) => {
    const { run, statusOf, configure } = await start(t, { ci: 'old' }, { model_alias: ['coder=old'] });
    expectRun(await run('models', 'alias', 'coder', 'new'), 2, /tenant ci would lose 'coder'; first add 'new' to its list in --tenant-models/);
    expectRun(await run('models', 'alias', 'coder', 'new', '--force'), 2, /--revoke/);
    expectRun(await run('models', 'alias', 'coder', 'nwe'), 2, /the nearest name is 'new'/);
    assert.equal(await statusOf('ci', 'coder'), 200);
    configure({ ci: 'old,new' });
    expectRun(await run('reload'), 0);
    expectRun(await run('models', 'alias', 'coder', 'new'), 0);
    assert.equal(await statusOf('ci', 'coder'), 200);
  });

  it('may not replace the last fallback of a tenant, but may remove it for all', async (t) => {
    const { run } = await start(t, { ci: 'old,spare', lab: 'old' }, { model_fallback: ['old=spare'] });
    expectRun(await run('models', 'fallback', 'old', 'other'), 2, /tenant ci would lose the fallback of 'old'; first add 'other'/);
    expectRun(await run('models', 'fallback', 'old', 'other', 'spare'), 0);
    expectRun(await run('models', 'alias', 'old', 'old'), 0);
    expectRun(await run('models', 'fallback', 'old'), 0);
  });

  it('is refused in a reload too, unless that takes the old model out of the list', async (t) => {
    const { run, statusOf, configure } = await start(t, { ci: 'old' }, { model_alias: ['coder=old'] });
    configure({ ci: 'old' }, { model_alias: ['coder=new'] });
    expectRun(await run('reload'), 1, /tenant ci would lose 'coder'; first add 'new'/);
    assert.equal(await statusOf('ci', 'coder'), 200);
    configure({ ci: 'spare' }, { model_alias: ['coder=new'] });
    expectRun(await run('reload'), 0);
    assert.equal(await statusOf('ci', 'coder'), 404);
  });

  // Real requests are the reference. A refused edit is then made with `revoke`, to see that it does take a name.
  for (const seed of [1, 2, 3]) {
    it(`is refused exactly if a tenant would lose a name that others keep, seed ${seed}`, async (t) => {
      let drawnCount = 0;
      const draw = (items) => items[createHash('sha256').update(`${seed} ${drawnCount++}`).digest()[0] % items.length];
      const lists = { a: draw(MODELS), b: `${draw(MODELS)},${draw(MODELS)}`, c: 'o*', all: '*' };
      const { post, statusOf } = await start(t, lists);
      const names = [...MODELS, 'coder', 'chat', 'code-review'];
      const served = async () => (await Promise.all(Object.keys(lists).flatMap((tenant) => names.map(async (name) =>
        (await statusOf(tenant, name) === 200 ? [`${tenant} ${name}`] : []))))).flat();
      const counts = { refused: 0, accepted: 0 };
      for (let before = await served(), i = 0; i < 25; i++) {
        const target = () => ({ model: draw([...MODELS, 'chat']), weight: draw([0, 1, 1]) });
        const edit = { name: draw(['coder', 'coder', 'chat', 'old', 'code*']),
          ...draw([{ targets: [{ ...target(), weight: 1 }] }, { targets: [target(), target()] }, { unset: true }]) };
        const { code } = await (await post(OPERATOR, '/grapevine/v1/models', edit)).json();
        if (code === 'rule_refused') continue;
        if (code) {
          assert.deepEqual([code, await served()], ['tenant_locked_out', before]);
          assert.equal((await post(OPERATOR, '/grapevine/v1/models', { ...edit, revoke: true })).status, 200);
        }
        const now = await served();
        const lost = before.filter((pair) => !now.includes(pair) && now.includes(`all ${pair.split(' ')[1]}`));
        assert.equal(lost.length > 0, code !== undefined, JSON.stringify({ lists, edit, lost }));
        counts[code ? 'refused' : 'accepted'] += 1;
        before = now;
      }
      assert.ok(counts.refused > 0 && counts.accepted > 0, JSON.stringify(counts));
    });
  }
});

describe('vinectl doctor', { concurrency: true }, () => {
  it('finds a name that no tenant can use', async (t) => {
    const { run, configure } = await start(t, { ci: 'old' }, { model_alias: ['coder=old'] });
    expectRun(await run('models', 'alias', 'coder', 'new', '--revoke'), 0);
    expectRun(await run('doctor', 'new'), 1, /FINDING: A model name leads to no model of a tenant's list/, /coder.*no tenant can use it/);
    configure({ ci: 'old,new' });
    expectRun(await run('reload'), 0);
    assert.doesNotMatch((await run('doctor', 'new')).out, /model name/);
  });

  for (const [size, prompt] of [['small', 'a'], ['large', 'a'.repeat(600_000)]]) {
    it(`notes another team's name, and finds it once the tenant asks for it with a ${size} body`, async (t) => {
      const { run, statusOf, doctor, configure } = await start(t, { ci: 'old', ide: 'new' }, { model_alias: ['coder=new'] });
      const note = 'note coder: for example, not tenant ci';
      assert.equal(await statusOf('ci', 'unknown'), 404);
      assert.deepEqual(await doctor(), [note]);
      assert.equal(await statusOf('ci', 'coder', prompt), 404);
      assert.deepEqual(await doctor(), ['finding coder: tenant ci has asked for it', note]);
      configure({ ci: 'old,new', ide: 'new' });
      expectRun(await run('reload'), 0);
      assert.deepEqual(await doctor(), []);
    });
  }
});
