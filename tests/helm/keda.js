// Started by tests/helm/keda. Helm also serves as the reader of YAML and as the validator of JSON Schema.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { once } from 'node:events';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { startNode } from '../e2e/cluster.js';
import { folder } from '../e2e/files.js';
import { freePort } from '../e2e/ports.js';
import { launch } from '../e2e/programs.js';
import { chat } from '../e2e/requests.js';
import { until } from '../e2e/until.js';

const CHART = fileURLToPath(new URL('../../packaging/helm/grapevine', import.meta.url));

const template = (chart, values) => execFileSync('helm', ['template', 'r', chart, '-n', 'routers', '-f', '-'],
  { input: JSON.stringify(values), encoding: 'utf8', stdio: 'pipe' });
const echo = (values, schema = {}) => {
  mkdirSync(`${folder}/echo/templates`, { recursive: true });
  writeFileSync(`${folder}/echo/Chart.yaml`, '{apiVersion: v2, name: echo, version: 1.0.0}');
  writeFileSync(`${folder}/echo/values.schema.json`, JSON.stringify(schema));
  writeFileSync(`${folder}/echo/templates/echo.yaml`, 'read: {{ .Values.yaml | default "" | fromYaml | toJson }}');
  return JSON.parse(/^read: (.*)$/m.exec(template(`${folder}/echo`, values))[1]);
};
const parse = (yaml) => echo({ yaml });
const render = (keda, kind) => template(CHART, { replicas: 1, keda }).split(/^---$/m)
  .filter((text) => text.includes(`\nkind: ${kind}\n`)).map(parse);

// Kubernetes drops the fields that a schema does not name; here they are errors.
const strict = (schema) => ({ ...schema,
  ...(schema.items && { items: strict(schema.items) }),
  ...(schema.properties && { additionalProperties: false,
    properties: Object.fromEntries(Object.entries(schema.properties).map(([name, one]) => [name, strict(one)])) }) });

const MODEL = 'org/m-1.5+"x"';
const keda = { enabled: true, prometheus: { serverAddress: 'http://prometheus:9090', unsafeSsl: true },
  authenticationRef: { name: 'reader' },
  models: [
    { model: MODEL, scaleTargetRef: { name: 'm' }, minReplicas: 0, maxReplicas: 8 },
    { model: 'base', alsoServes: ['adapter'], pool: 'decode', namespace: 'engines', maxReplicas: 1000000,
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'base' } }] };

test('each model gets a ScaledObject that the schema of KEDA accepts', () => {
  const { versions } = parse(readFileSync(process.env.KEDA_CRD, 'utf8').replace(/^---\n/, '')).spec;
  const objects = render(keda, 'ScaledObject');
  assert.deepEqual(objects.map(({ metadata, spec }) => [metadata.namespace, spec.minReplicaCount]), [['routers', 0], ['engines', 1]]);
  for (const object of objects) {
    const schema = strict(versions.find(({ name }) => object.apiVersion === `keda.sh/${name}`).schema.openAPIV3Schema);
    echo(object, schema);
    assert.throws(() => echo({ ...object, spec: { ...object.spec, minReplicas: 1 } }, schema), /minReplicas/);
  }
});

test('nothing is made by default, and faulty values are refused', () => {
  assert.deepEqual(render({}, 'ScaledObject'), []);
  assert.throws(() => render({ ...keda, prometheus: {} }), /serverAddress/);
  assert.throws(() => render({ ...keda, models: [{ model: 'm' }] }), /scaleTargetRef/);
  assert.throws(() => render({ ...keda, models: [{ ...keda.models[0], minReplicas: 9 }] }), /above its maxReplicas/);
});

test('the query wakes a model, also after a refusal, and adds up models but not nodes', async (t) => {
  const config = parse(render(keda, 'Secret')[0].stringData['grapevine.yaml']);
  assert.equal(config.worker_wait_secs, 600);
  writeFileSync(`${folder}/router.yaml`, `known_model: ${JSON.stringify(config.known_model)}\n`);
  const router = await startNode(t, '--config', `${folder}/router.yaml`);
  const parts = [['base', 'requests', 1.2], ['adapter', 'requests', 1.1], ['base', 'memory', 1.9], ['other', 'requests', 9]];
  const busy = createServer((request, response) => response.setHeader('content-type', 'text/plain; version=0.0.4').end(
    ['a', 'b'].flatMap((node) => parts.map(([model, part, value]) =>
      `gv_model_demand_engines{node="${node}",pool="decode",model="${model}",part="${part}"} ${value}\n`)).join('')));
  await once(busy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => busy.close().closeAllConnections());
  writeFileSync(`${folder}/prometheus.yaml`, JSON.stringify({ scrape_configs: [{ job_name: 'routers', scrape_interval: '1s',
    static_configs: [{ targets: [new URL(router.metrics).host, `127.0.0.1:${busy.address().port}`],
      labels: { namespace: 'routers', service: 'r-grapevine-mesh' } }] }] }));
  const address = `127.0.0.1:${await freePort()}`;
  launch(t, 'prometheus', [`--config.file=${folder}/prometheus.yaml`, `--storage.tsdb.path=${folder}/data`,
    `--web.listen-address=${address}`]);
  const [asleep, shared] = render(keda, 'ScaledObject').map(({ spec }) => spec.triggers[0].metadata.query);
  const expect = (query, value) => until(`${query} is ${value}`, async () => {
    const answer = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`).then((got) => got.json()).catch(() => ({}));
    assert.notEqual(answer.errorType, 'bad_data', answer.error);
    return answer.data?.result.length === 1 && Number(answer.data.result[0].value[1]) === value;
  });
  await expect(shared, 3);
  await expect(asleep, 0);
  assert.equal((await chat(router, { model: MODEL })).status, 503);
  await expect(asleep, 1);
});
