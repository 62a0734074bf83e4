// Starts `vinectl demo`, and reads its addresses from what it prints.
import { launch, printed } from './programs.js';

// With these words a demo leaves the usual ports to whatever else runs on this machine.
export const ANY_PORTS = ['--', '--port', '0', '--prometheus-port', '0'];

// Returns when the demo is ready. It ends with the test `t`. `options` are those of spawn().
export const startDemo = async (t, program, words, options = {}) => {
  const demo = launch(t, program, words, { env: { SSL_CERT_FILE: '/dev/null' }, lastSignal: 'SIGTERM', ...options });
  await printed(demo, /Ctrl-C/);
  demo.nodes = [...demo.out.matchAll(/^ +node \S+ +(\S+) +dashboard (\S+)\/$/gm)].map(([, url, metrics]) => ({ url, metrics }));
  demo.engines = [...demo.out.matchAll(/^ +(?:worker|prefill|decode) +(\S+)$/gm)].map(([, url]) => ({ url }));
  return demo;
};
