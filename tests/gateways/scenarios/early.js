// Answers that begin at once. Traefik cuts some of them unless the route has the manual's filter; README.md says why.
import assert from 'node:assert/strict';
import { KINDS, answerTo, assertWhole, bodyOf } from '../../e2e/answers.js';
import { startEngine } from '../../e2e/cluster.js';
import { prose } from '../../e2e/sessions.js';
import { api, eventually } from '../../helm/control_plane.js';

const REQUESTS = 8000;
const CLIENTS = 3; // more would delay the answers, and hide the race
const STREAMS = KINDS.filter(({ stream }) => stream);
const PROMPTS = [200, 2000, 20000].map((bytes) => prose(bytes, bytes));

const errorsAt = async (url) => {
  const errors = [];
  await Promise.all(Array.from({ length: CLIENTS }, async (_, first) => {
    for (let number = first; number < REQUESTS; number += CLIENTS) {
      const asked = { ...STREAMS[number % STREAMS.length], prompt: PROMPTS[number % PROMPTS.length], tokens: 30 };
      const inChunks = (sent) => sent.setHeader('transfer-encoding', 'chunked').end(bodyOf(asked));
      await answerTo(url, asked, number % 5 === 0 ? inChunks : undefined).then(assertWhole).catch((error) => errors.push(error.message));
    }
  }));
  return errors;
};

const removeFilter = async (namespace, traefik) => {
  const path = `/apis/gateway.networking.k8s.io/v1/namespaces/${namespace}/httproutes/grapevine`;
  const route = await api('GET', path);
  route.spec.rules.pop();
  await api('PUT', path, route);
  await eventually(async () => assert.notEqual((await answerTo(traefik.url, {})).headers.connection, 'close'));
};

export const early = async (t, startSite) => {
  const { namespace, gateways: [traefik], inTurn } = await startSite([await startEngine(t, '--speed', '0')]);
  await inTurn(`${REQUESTS} streams that begin at once arrive whole`, async ({ url }) => assert.deepEqual(await errorsAt(url), []));
  // How often the race is lost depends on the machine, so this is only reported.
  await removeFilter(namespace, traefik);
  t.diagnostic(`without the filter, Traefik cut ${(await errorsAt(traefik.url)).length} of ${REQUESTS}`);
};
