// Requests that outlast the gateways' default timeouts. The longest of those is Envoy's five minutes of silence.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, answerTo, assertWhole, begin } from '../../e2e/answers.js';
import { startEngine } from '../../e2e/cluster.js';
import { addWorker } from '../../e2e/requests.js';

const SECONDS = 310;
const KEEP_ALIVE_SECONDS = 15;

export const waits = async (t, startSite) => {
  const slow = await startEngine(t, '--decode-ms', '1000', '--per-running-ms', '0');
  const late = await startEngine(t, '--model', 'late');
  const site = await startSite([slow], { known_model: ['late'], worker_wait_secs: 600 });
  let isWaiting = true;

  const endWait = async () => {
    await site.awaitWaiting(KINDS.length * site.gateways.length);
    await sleep(SECONDS * 1000);
    isWaiting = false;
    await addWorker(site.kubelet.ready[0], late);
  };

  const wait = async (url, asked) => {
    const response = await begin(url, asked);
    let [text, early] = ['', ''];
    for await (const piece of response.setEncoding('utf8')) {
      text += piece;
      if (isWaiting) early = text;
    }
    assertWhole({ asked, status: response.statusCode, text });
    const keepAlives = early.match(/^(: keep-alive|event: ping)$/gm)?.length ?? 0;
    if (asked.stream) assert.ok(keepAlives >= Math.floor(SECONDS / KEEP_ALIVE_SECONDS) - 1, `${keepAlives} keep-alives`);
  };

  await Promise.all([
    endWait(),
    site.atOnce(`requests wait ${SECONDS} s in the queue, and streams get keep-alives meanwhile`, ({ url }) =>
      Promise.all(KINDS.map((kind) => wait(url, { ...kind, model: 'late' })))),
    site.atOnce(`answers that take ${SECONDS} s arrive whole`, ({ url }) =>
      Promise.all(KINDS.map((kind) => answerTo(url, { ...kind, tokens: SECONDS }).then(assertWhole)))),
  ]);
};
