// HTTP servers that a test writes itself. Each ends with `t`, which is a test or anything else with a method `after`.
import { once } from 'node:events';
import { createServer } from 'node:http';

// Returns the server's URL.
export const listen = async (t, handle) => {
  // Idle connections stay open, because a long upload cannot be sent again if it meets the end of one.
  const server = createServer({ keepAliveTimeout: 0 }, handle).listen({ port: 0, host: '127.0.0.1', backlog: 4096 });
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${server.address().port}`;
};

// Answers as a healthy engine does whose only entry in /v1/models is `model`.
export const answerProbe = (request, response, model) => {
  if (request.url === '/v1/models') response.end(JSON.stringify({ object: 'list', data: [model] }));
  else response.writeHead(request.url === '/health' ? 200 : 404).end();
};

// `answer` gets each POST with its whole `body`. `context` is the context length that it lists; 0: none. `owner` can make
// it an engine of a known kind.
export const startOwnEngine = async (t, model, answer, context = 0, owner = undefined) => {
  const url = await listen(t, async (request, response) => {
    if (request.method === 'POST') {
      const pieces = await request.toArray().catch(() => null);
      if (pieces) answer(Object.assign(request, { body: Buffer.concat(pieces) }), response);
    } else {
      answerProbe(request, response, { id: model, max_model_len: context || undefined, owned_by: owner });
    }
  });
  return { url };
};

export const sendJson = (response, status, value) => {
  const body = JSON.stringify(value);
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }).end(body);
};
