// A paid API: a gateway that inspects every byte it receives, in front of an engine that no node knows.
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import { pipeline } from 'node:stream';
import { freePort } from '../e2e/ports.js';
import { PRIVATE_WORD, PROVIDER_KEY } from './features.js';

// The keys of clients, engines and the operator all begin alike.
const SECRET = new RegExp(`${PRIVATE_WORD} |key-of-`);
const OVERLAP_BYTES = 16; // a secret may be divided between two reads

export class Provider {
  mode = 'serves'; // or 'throttles', 'hangs'
  arrivals = []; // for each head that has arrived: the `id` of its request, and the `mode` that it met
  leaks = []; // descriptions of bytes that must not have arrived
  byteCount = 0;
  sockets = new Set();

  static async create(engine) {
    const port = await freePort();
    return Object.assign(new Provider(), { engine, port, url: `http://127.0.0.1:${port}` });
  }

  async start() {
    this.server = createServer({ keepAliveTimeout: 0 }, (request, response) => this.serve(request, response));
    this.server.on('connection', (socket) => this.inspect(socket));
    await once(this.server.listen(this.port, '127.0.0.1'), 'listening');
  }

  // Below HTTP, so that it also sees requests that are broken off, or that nobody reads.
  inspect(socket) {
    let text = '';
    this.sockets.add(socket);
    socket.on('close', () => this.sockets.delete(socket)).on('data', (bytes) => {
      this.byteCount += bytes.length;
      text = text.slice(-OVERLAP_BYTES) + bytes.toString('latin1');
      const at = text.search(SECRET);
      if (at >= 0) this.leaks.push(JSON.stringify(text.slice(Math.max(0, at - 40), at + 40)));
    });
  }

  serve(request, response) {
    const { accept, authorization, 'x-api-key': key } = request.headers;
    const id = /request=(\w+)/.exec(accept)?.[1] ?? `${request.method} ${request.url}`;
    const refuse = (status, type) => response.writeHead(status, { 'content-type': 'application/json', 'retry-after': 1 })
      .end(JSON.stringify({ error: { type, message: 'said by the provider' } }));
    this.arrivals.push({ id, mode: this.mode });
    if (key !== PROVIDER_KEY && authorization !== `Bearer ${PROVIDER_KEY}`) {
      refuse(401, 'authentication_error');
    } else if (this.mode === 'throttles') {
      refuse(429, 'rate_limit_error');
    } else if (this.mode === 'hangs') {
      request.resume();
    } else {
      const headers = { ...request.headers, 'x-request-id': id };
      const call = forward(this.engine.url + request.url, { method: request.method, headers, agent: false }, (answer) =>
        pipeline(answer, response.writeHead(answer.statusCode, { 'content-type': answer.headers['content-type'] }), () => {}));
      request.pipe(call).on('error', () => response.destroy());
      response.on('close', () => call.destroy());
    }
  }

  dropConnections() {
    this.sockets.forEach((socket) => socket.destroy());
  }

  async stop() {
    const closed = once(this.server.close(), 'close');
    this.dropConnections();
    await closed;
  }
}
