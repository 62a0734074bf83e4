// The Kubernetes API as the gateways see it: they learn of a change of endpoints LAG_MS late.
import { request } from 'node:https';
import { listen } from '../e2e/servers.js';
import { PORT, certificate, token } from '../helm/control_plane.js';
import { LAG_MS } from './options.js';

// Returns its URL.
export const startLaggingApi = (t) => listen(t, (asked, response) => {
  const lagMs = asked.url.includes('/endpointslices') ? LAG_MS : 0;
  const headers = { ...asked.headers, authorization: `Bearer ${token}` };
  const passed = request(`https://127.0.0.1:${PORT}${asked.url}`, { method: asked.method, headers, ca: certificate.cert }, (answer) => {
    response.writeHead(answer.statusCode, answer.headers).flushHeaders();
    answer.on('data', (bytes) => setTimeout(() => response.write(bytes), lagMs));
    answer.on('close', () => setTimeout(() => response.end(), lagMs));
  });
  asked.pipe(passed).on('error', () => response.destroy());
  response.on('close', () => passed.destroy());
});
