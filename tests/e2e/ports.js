// Ports of this machine, for programs that must keep theirs when they restart.
import { connect, createServer } from 'node:net';

export const accepts = (port) => new Promise((resolve) => {
  const socket = connect(port, '127.0.0.1', () => resolve(socket.destroy())).on('error', () => resolve(false));
});

const isFree = (port) => new Promise((resolve) => {
  const server = createServer().on('error', () => resolve(false));
  server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
});

// Keeps other test processes from choosing the port, until this one ends. The lock is a socket with an abstract name.
const reserve = (port) => new Promise((resolve) => {
  createServer().on('error', () => resolve(false)).listen(`\0grapevine-test-port-${port}`, () => resolve(true)).unref();
});

// Another free port with each call. It is below those that the kernel chooses, so no connection takes it meanwhile.
let lastPort = 12000 + (process.pid % 400) * 20;
export const freePort = async () => {
  const port = ++lastPort;
  return (await reserve(port)) && (await isFree(port)) ? port : freePort();
};
