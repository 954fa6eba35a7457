/** Finds free TCP ports for tests that run in parallel. */
import { createServer, type Server } from 'node:net';

/** This range lies below the ephemeral ports, which the OS could assign to another socket at any time. */
const [PORT_MIN, PORT_MAX] = [10_000, 30_000];

/**
 * Returns a free loopback port that no other call returns, even in another test process. To reserve the port, this OS
 * process listens on the next higher port until it exits.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = PORT_MIN + 2 * Math.floor((Math.random() * (PORT_MAX - PORT_MIN)) / 2);
    const reservation = await listen(port + 1);
    if (reservation === null) continue;
    const server = await listen(port);
    if (server !== null) {
      reservation.unref();
      await close(server);
      return port;
    }
    await close(reservation);
  }
}

/** Resolves to null if the port is in use. */
function listen(port: number): Promise<Server | null> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE') resolve(null);
      else reject(error);
    });
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}

/** A node name that seems to belong to the loopback interface of another machine, so that no instance dials it. */
export async function unreachableName(): Promise<string> {
  return `quorate-${await freePort()}-00000000_apart@127.0.0.1`;
}
