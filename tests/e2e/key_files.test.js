// A key that is deleted from its file stops working, without a reload and whatever else is wrong with the node's files.
import assert from 'node:assert/strict';
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { GRACEFUL, startReadyNode } from './cluster.js';
import { makeFile, makeFolder, replaceFile } from './files.js';
import { sendJson, startOwnEngine } from './servers.js';
import { readUntil, until } from './until.js';
import { bearer } from './views.js';

const KINDS = {
  client: { option: 'api_key_file', line: (key) => key, path: '/v1/models' },
  tenant: { option: 'tenant_api_keys_file', line: (key) => `acme:${key}`, path: '/v1/models' },
  operator: { option: 'control_plane_api_keys_file', line: (key) => `${key}:ops:admin:${key}`, path: '/workers' },
};

// As the kubelet updates a Secret: the file is a link through `..data`, and only that link is replaced.
const makeSecret = () => {
  const folder = makeFolder();
  let count = 0;
  symlinkSync('..data/keys', `${folder}/keys`);
  const write = (text) => {
    mkdirSync(`${folder}/..${++count}`);
    writeFileSync(`${folder}/..${count}/keys`, text);
    symlinkSync(`..${count}`, `${folder}/..next`);
    renameSync(`${folder}/..next`, `${folder}/..data`);
  };
  return { path: `${folder}/keys`, write };
};
const makePlain = () => {
  const path = makeFile('');
  return { path, write: (text) => writeFileSync(path, text) };
};

const start = async (t, lines, ...flags) => {
  const seen = [];
  const engine = await startOwnEngine(t, 'm', (request, response) => {
    seen.push(request.headers.authorization);
    sendJson(response, 200, {});
  });
  const config = makeFile('', 'node.yaml');
  const configure = (...more) => replaceFile(config, [`worker_urls: ["${engine.url}"]`, ...more, ''].join('\n'));
  configure(...lines(engine));
  return Object.assign(await startReadyNode(t, GRACEFUL, '--config', config, ...flags), { configure, seen });
};

// Those of `keys` that the node accepts. The first of KEYS stands for a request without one.
const accepted = async (node, path, keys) => {
  const statuses = await Promise.all(keys.map(async (key) => (await fetch(node.url + path, { headers: bearer(key) })).status));
  return keys.filter((_, i) => statuses[i] === 200).map((key) => key || 'anybody').join(' ');
};
const KEYS = ['', 'one', 'two', 'three'];

describe('key files', { concurrency: true }, () => {
  for (const [kind, { option, line, path }] of Object.entries(KINDS)) {
    for (const [how, makeStore] of Object.entries({ 'a Secret': makeSecret, 'a plain file': makePlain })) {
      it(`follow the edits of ${how} with ${kind} keys, also beside a broken configuration`, async (t) => {
        const store = makeStore();
        const write = (...keys) => store.write(keys.map((key) => `${line(key)}\n`).join(''));
        write('one', 'two');
        const node = await start(t, () => [`${option}: ${store.path}`]);
        const expect = (wanted) => readUntil(() => accepted(node, path, KEYS), (found) => found === wanted);
        await expect('one two');
        node.configure('this is: [no configuration');
        write('two', 'three');
        await expect('two three');
        // A file with an error still revokes, but adds nothing.
        write('one', 'three', '"quoted"');
        await expect('three');
        assert.match(node.log, /keys\.unusable.*quotes/);
        write();
        await expect('');
        write('one');
        await expect('one');
      });
    }
  }

  it('leave the keys of flags, and those of a file that has vanished', async (t) => {
    const [clients, tenants] = [makeFile('one\ntwo\n'), makeFile('acme:other\n')];
    const node = await start(t, () => [], '--api-key-file', clients, '--api-key', 'three', '--tenant-api-keys-file', tenants);
    rmSync(tenants);
    replaceFile(clients, 'two\n');
    await readUntil(() => accepted(node, '/v1/models', [...KEYS, 'other']), (found) => found === 'two three other');
    await node.logged(/cannot be read, so its keys stay in force/);
  });

  it('count one by one, so that a missing or empty one blocks no other', async (t) => {
    const [gone, edited, operators, tenants] = ['one\n', 'two\n', '1:a:user:reader\n', 'acme:old\n'].map((text) => makeFile(text));
    const node = await start(t, () => [], '--api-key-file', gone, '--api-key-file', edited, '--control-plane-api-keys-file', operators,
      '--tenant-api-keys-file', tenants);
    rmSync(gone);
    replaceFile(edited, 'three\n');
    replaceFile(operators, '');
    replaceFile(tenants, 'acme:new\n');
    await readUntil(() => accepted(node, '/v1/models', [...KEYS, 'reader', 'old', 'new']), (found) => found === 'one three new');
    replaceFile(tenants, 'acme:old\n');
    await readUntil(() => accepted(node, '/v1/models', [...KEYS, 'old', 'new']), (found) => found === 'one three old');
  });

  it('that a refused reload has replaced do not bring their keys back', async (t) => {
    const [first, second, tenants] = ['one\ntwo\n', 'two\n', 'acme:old\n'].map((text) => makeFile(text));
    const node = await start(t, () => [`api_key_file: ${first}`], '--tenant-api-keys-file', tenants);
    node.configure(`api_key_file: ${second}`, 'block_bytes: 128');
    node.child.kill('SIGHUP');
    await node.logged(/needs a restart/);
    replaceFile(tenants, 'acme:three\n');
    await readUntil(() => accepted(node, '/v1/models', ['three']), Boolean);
    assert.equal(await accepted(node, '/v1/models', KEYS), 'two three');
  });

  it("never give engines an operator's key", async (t) => {
    const worker = makeFile('for-engines\n');
    const node = await start(t, () => [], '--worker-api-key-file', worker, '--control-plane-api-keys', '1:ops:admin:for-operators');
    replaceFile(worker, 'for-operators\n');
    await node.logged(/keys\.unusable.*every engine would get it/);
    await (await fetch(`${node.url}/v1/completions`, { method: 'POST', body: '{"model": "m", "prompt": "a"}' })).text();
    assert.deepEqual(node.seen, ['Bearer for-engines']);
  });

  it('are followed again after reloads, which keep the limits of tenants', async (t) => {
    const file = makeFile('acme:one\n');
    const lines = (model) => [`tenant_api_keys_file: ${file}`, `tenant_models: ["acme=${model}"]`];
    const node = await start(t, () => lines('none'));
    const listsModel = async (key) => (await (await fetch(`${node.url}/v1/models`, { headers: bearer(key) })).text()).includes('"m"');
    for (const [key, model] of [['two', 'm'], ['three', 'none']]) {
      node.configure(...lines(model));
      node.child.kill('SIGHUP');
      await until('the reload', () => node.log.split('reload.done').length === (key === 'two' ? 2 : 3));
      replaceFile(file, `acme:${key}\n`);
      await readUntil(() => accepted(node, '/v1/models', KEYS), (found) => found === key);
      assert.equal(await listsModel(key), model === 'm');
    }
  });

  it('give workers and providers their new keys', async (t) => {
    const [worker, provider, gone] = ['old-worker\n', 'old-provider\n', 'other\n'].map((text) => makeFile(text));
    const node = await start(t, ({ url }) => [`worker_api_key_file: ${worker}`, `provider: ["p=${url}/v1", "q=${url}/q"]`, 'provider_model: ["cloud=p:remote"]',
      `provider_api_key_file: ["p=${provider}", "q=${gone}"]`, 'allow_providers_without_tenant: true']);
    const keyFor = async (model) => {
      await (await fetch(`${node.url}/v1/chat/completions`, { method: 'POST', body: JSON.stringify({ model, messages: [] }) })).text();
      return node.seen.at(-1);
    };
    assert.deepEqual([await keyFor('m'), await keyFor('cloud')], ['Bearer old-worker', 'Bearer old-provider']);
    rmSync(gone);
    replaceFile(worker, 'new-worker\n');
    replaceFile(provider, 'new-provider\n');
    await until('both keys', async () => await keyFor('m') === 'Bearer new-worker' && await keyFor('cloud') === 'Bearer new-provider');
  });

  it('are not needed for a refused reload to revoke a key', async (t) => {
    const node = await start(t, () => ['api_key: [one, two]']);
    node.configure('api_key: [two, three]', 'block_bytes: 128');
    node.child.kill('SIGHUP');
    await node.logged(/block-bytes has changed, which needs a restart/);
    await readUntil(() => accepted(node, '/v1/models', KEYS), (found) => found === 'two');
  });
});
