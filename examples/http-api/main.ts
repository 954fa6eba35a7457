/**
 * A small HTTP API for the store. Start it once per node, for example with
 * `npm run -s example -- http-api --name n1@127.0.0.1 --port 8081 --cookie C`. Every node can serve every request.
 *
 * On SIGTERM or SIGINT, it answers the requests in flight, shuts down gracefully and exits with code 0. The exit code
 * is 2 for invalid arguments, and 1 if the node cannot start or the port is in use.
 */
import { startQuorate, type Quorate } from 'quorate';
import { parseCommand, usage, UsageError, type ServeOptions } from './options.ts';
import { createApi } from './server.ts';

const DRAIN_MS = 10_000;

async function serve(options: ServeOptions): Promise<void> {
  const { name, cookie, host, port, peers, clusterSize, dataDir, timeoutMs } = options;
  const stopping = new Promise<void>((resolve) => {
    // Under npm the signal may arrive twice. With `process.once`, the second would kill the application.
    process.on('SIGTERM', resolve).on('SIGINT', resolve);
  });
  // Listen first, so that a node that cannot serve requests never joins the cluster.
  const { promise: started, resolve: announce } = withResolver<Quorate>();
  const api = createApi({ started, timeoutMs });
  const actualPort = await api.listen(host, port).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EADDRINUSE') throw error;
    throw new Error(`${host}:${port} is already in use (EADDRINUSE): choose another --port`, { cause: error });
  });
  try {
    const quorate = await startQuorate({
      name,
      cookie,
      clusterSize,
      dataDir,
      listen: { host },
      ...(peers === undefined ? {} : { peers }),
    });
    announce(quorate);
    console.error(`${name} serves http://${host}:${actualPort}`);
    await stopping;
    await api.drain(DRAIN_MS);
    await quorate.stop();
  } finally {
    await api.drain(0);
  }
}

function withResolver<T>(): { readonly promise: Promise<T>; readonly resolve: (value: T) => void } {
  let resolve: (value: T) => void = () => undefined;
  const promise = new Promise<T>((settle) => (resolve = settle));
  return { promise, resolve };
}

async function main(): Promise<number> {
  try {
    const command = parseCommand(process.argv.slice(2));
    if (command.kind === 'help') process.stdout.write(usage());
    else await serve(command.options);
    return 0;
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    if (error instanceof UsageError) console.error('--help shows all options');
    return error instanceof UsageError ? 2 : 1;
  }
}

process.exitCode = await main();
