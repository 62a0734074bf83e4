// Traefik with its defaults. Its own Gateway API provider reads the routes and endpoints from the API server.
import { launch } from '../e2e/programs.js';
import { startLaggingApi } from './lagging_api.js';

export const startTraefik = async (t, namespace, port) => {
  const flags = [`--entryPoints.web.address=127.0.0.1:${port}`, '--global.checkNewVersion=false', '--log.level=WARN',
    `--providers.kubernetesGateway.endpoint=${await startLaggingApi(t)}`, `--providers.kubernetesGateway.namespaces=${namespace}`];
  const traefik = launch(t, 'sh', ['-c', 'exec traefik "$@" >&2', 'sh', ...flags]); // it logs to stdout
  return Object.assign(traefik, { name: 'Traefik', url: `http://127.0.0.1:${port}`, idleSeconds: 90 });
};
