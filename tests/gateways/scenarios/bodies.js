// Large bodies, and requests that a node refuses while their body is still on its way.
import assert from 'node:assert/strict';
import { Agent } from 'node:http';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { answerTo, bodyOf } from '../../e2e/answers.js';
import { sendJson, startOwnEngine } from '../../e2e/servers.js';
import { prose } from '../../e2e/sessions.js';
import { OPERATOR_KEY, bearer } from '../../e2e/views.js';

const MIB = 1 << 20;
const MAX_BODY_BYTES = 65 * MIB;

// Ways to send a body, each with the headers that it needs.
const piecesOf = async function* (body) {
  for (let at = 0, size = Math.ceil(body.length / 20); at < body.length; at += size) yield await sleep(5, body.subarray(at, at + size));
};
const WAYS = {
  'at once': (body) => [{}, (sent) => sent.end(body)],
  slowly: (body) => [{ 'content-length': body.length }, (sent) => Readable.from(piecesOf(body)).pipe(sent)],
  'in chunks': (body) => [{}, (sent) => Readable.from(piecesOf(body)).pipe(sent)],
  'after 100 Continue': (body) => [{ 'content-length': body.length, expect: '100-continue' }, (sent) => sent.once('continue', () => sent.end(body))],
};
const upload = (url, way, body, key = bearer(OPERATOR_KEY)) => {
  const [more, write] = WAYS[way](body);
  return answerTo(url, { agent: new Agent({ keepAlive: true }), headers: { ...key, ...more } }, write);
};

export const bodies = async (t, startSite) => {
  const sized = (bytes) => Buffer.from(bodyOf({ model: 'own', prompt: ''.padEnd(bytes, prose(bytes, 10007)) }));
  const [usual, large, largest] = [400000, 8 * MIB, 64 * MIB].map(sized);
  const engine = await startOwnEngine(t, 'own', ({ body }, response) =>
    sendJson(response, 200, { isSame: [usual, large, largest].some((sent) => sent.equals(body)) }));
  // With admission, prompts of millions of tokens would wait for room.
  const site = await startSite([engine], { api_key: [OPERATOR_KEY], admin_access: 'clients', max_payload_size: MAX_BODY_BYTES, admission: 'off' });

  await site.inTurn('bodies of up to 64 MiB reach the engine unchanged', async ({ url }) => {
    for (const body of [usual, large, largest]) {
      for (const way of Object.keys(WAYS)) {
        assert.equal((await upload(url, way, body)).text, '{"isSame":true}', `${body.length} bytes ${way}`);
      }
    }
  });

  const refusals = [[401, usual, 10, bearer('wrong')], [401, large, 5, bearer('wrong')], [413, sized(MAX_BODY_BYTES), 1]];
  await site.inTurn("a request that is refused before its end gets the node's error", async ({ name, url }, one) => {
    if (name === 'Traefik' && site.protocol === 'h2c') one.todo('after 100 Continue, Traefik can reset the connection');
    const wrong = [];
    for (const [status, body, count, key] of refusals) {
      for (const way of Object.keys(WAYS).flatMap((one) => Array(count).fill(one))) {
        const answer = await upload(url, way, body, key).catch((error) => ({ text: error.message }));
        if (answer.status !== status || !JSON.parse(answer.text).error) wrong.push(`${body.length} bytes ${way}: ${answer.status} ${answer.text}`);
      }
    }
    assert.deepEqual(wrong, []);
  });
};
