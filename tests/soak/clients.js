// How clients send a request and read its answer.
import { Agent, request as requestHttp1 } from 'node:http';
import { connect, constants } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { PATIENCE_MS } from './programs.js';

// The connections that clients keep between requests.
export class Connections {
  agent = new Agent({ keepAlive: true });
  sessions = new Map();

  // A narrow session has so small a window that a slow reader holds the node up after a few events.
  session(url, isNarrow) {
    const name = `${url} ${isNarrow}`;
    const old = this.sessions.get(name);
    if (!old || old.closed || old.destroyed) {
      const settings = isNarrow ? { initialWindowSize: 1024 } : {};
      this.sessions.set(name, connect(url, { settings }).on('error', () => {}));
    }
    return this.sessions.get(name);
  }

  close() {
    this.agent.destroy();
    this.sessions.forEach((session) => session.destroy());
    this.sessions.clear();
  }
}

// `open` gives the `upload` to write to, a promise of the `response`, and the means to `leave` and to `halfClose`.
export const PROTOCOLS = {
  http1: {
    weight: 3,
    open(connections, url, { path, headers, bytes, manner, random }) {
      const length = random?.chance(0.2) ? {} : { 'content-length': bytes.length };
      const agent = manner === 'halfCloses' ? false : connections.agent; // false: a connection of its own
      const upload = requestHttp1(url + path, { method: 'POST', agent, headers: { ...headers, ...length } });
      const response = new Promise((resolve, reject) => {
        upload.on('error', reject).on('response', (body) => resolve({ status: body.statusCode, headers: body.headers, body }));
      });
      return { upload, response, leave: () => upload.destroy(), halfClose: () => upload.socket?.end() };
    },
  },
  http2: {
    weight: 2,
    open(connections, url, { path, headers, manner }) {
      const leaving = new AbortController();
      const upload = connections.session(url, manner === 'readsSlowly')
        .request({ ':method': 'POST', ':path': path, ...headers }, { signal: leaving.signal });
      const response = new Promise((resolve, reject) => {
        upload.on('error', reject).on('close', () => reject(new Error(`the stream was reset with ${upload.rstCode}`)));
        upload.on('response', (head) => resolve({ status: head[':status'], headers: head, body: upload }));
      });
      const isCut = () => (upload.rstCode ?? constants.NGHTTP2_NO_ERROR) !== constants.NGHTTP2_NO_ERROR;
      // Every request of HTTP/2 closes its half of the stream.
      return { upload, response, leave: () => leaving.abort(), halfClose() {}, isCut };
    },
  },
};

// What a client does once it has sent its request (`onSent`), and after each piece of the answer (`onPiece`).
export const MANNERS = {
  patient: { weight: 28 },
  readsSlowly: { weight: 3, onPiece: (call, random, count) => count <= 6 && sleep(random.between(10, 250)) },
  leavesSoon: { weight: 3, onSent: (call, random) => sleep(random.between(0, 200)).then(call.leave) },
  leavesInAnswer: { weight: 3, onPiece: (call, random) => random.chance(0.15) && call.leave() },
  leavesInUpload: { weight: 1, sendsHalf: true, onSent: (call) => call.leave() },
  halfCloses: { weight: 2, onSent: (call, random) => sleep(random.between(0, 100)).then(call.halfClose) },
};

// Sends the request, and tells what happened:
//   isSent           all of the request was handed to the kernel
//   status, headers  of the response, if one has begun; `text` is as much of its body as has arrived
//   hasLeft          the client has left, or closed its half, before the answer ended
//   failure          why the response did not come to its end, if it did not
export const send = async (connections, url, request) => {
  const manner = MANNERS[request.manner];
  const result = { isSent: false, hasLeft: false, isStuck: false };
  const pieces = [];
  let isOver = false;
  let timer;
  let body;
  try {
    const { upload, response, leave, halfClose, isCut } = PROTOCOLS[request.protocol].open(connections, url, request);
    const asLeaving = (action) => () => {
      if (isOver) return;
      result.hasLeft = true;
      action();
    };
    const call = { leave: asLeaving(leave), halfClose: request.protocol === 'http1' ? asLeaving(halfClose) : halfClose };
    timer = setTimeout(() => { result.isStuck = true; leave(); }, PATIENCE_MS);
    const onWritten = (error) => {
      result.isSent = !error && !manner.sendsHalf;
      manner.onSent?.(call, request.random);
    };
    if (manner.sendsHalf) upload.write(request.bytes.subarray(0, request.bytes.length >> 1), onWritten);
    else upload.end(request.bytes, onWritten);

    const { body: opened, ...head } = await response;
    body = opened;
    Object.assign(result, head);
    for await (const piece of body) {
      pieces.push(piece);
      await manner.onPiece?.(call, request.random, pieces.length);
    }
    if (isCut?.()) result.failure = 'the stream was reset';
  } catch (error) {
    result.failure = error.code ?? error.message;
    // The iterator drops what had arrived before an abort while the client was pausing.
    for (let piece; !result.hasLeft && (piece = body?.read());) pieces.push(piece);
  }
  isOver = true;
  clearTimeout(timer);
  return { ...result, text: Buffer.concat(pieces).toString() };
};
