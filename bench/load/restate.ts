/** One Restate server, which syncs its log by default. It invokes the handlers in this OS process over HTTP/2. */
import { writeFileSync } from 'node:fs';
import { createServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2';
import { createRequire } from 'node:module';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { createDirectory } from './directory.ts';
import { loadPackage, missingPackage } from './packages.ts';
import { freePort } from './redis.ts';
import { post, retryUntilReady, spawnServer } from './servers.ts';

interface ObjectContext {
  get(name: string): Promise<number | null>;
  set(name: string, value: number): void;
}

type Handlers<Input> = Readonly<Record<string, (context: ObjectContext, input: Input) => Promise<unknown>>>;

interface RestateModule {
  object(definition: object): object;
  createEndpointHandler(options: object): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
}

/** The default of 24 is meant for a machine with more cores. */
export const RESTATE_PARTITIONS = 4;
const HOST = '127.0.0.1';
const OBJECT = 'bench';

/** Starts a shell that has only a loopback interface. It needs Linux and root. */
export const OFFLINE_COMMAND = "unshare --net sh -c 'ip link set lo up && exec sh'";

export const missingRestate = (): string | null =>
  missingPackage('@restatedev/restate-sdk') ?? missingPackage('@restatedev/restate-server') ?? refuseNetwork();

/** The server asks GitHub for its latest release at every start, even with `disable-telemetry`. */
function refuseNetwork(): string | null {
  const isOffline = Object.values(networkInterfaces()).every((addresses) => addresses?.every((one) => one.internal));
  return isOffline ? null : 'Restate checks for updates, so it is measured only without a network (see --help)';
}

/** Serves a virtual object and resolves to its URL. A POST to `URL/KEY/HANDLER` calls it, and `/send` only enqueues. */
export async function startRestate<Input>(handlers: Handlers<Input>): Promise<string> {
  const sdk = await loadPackage<RestateModule>('@restatedev/restate-sdk');
  // Without retention, Restate does not write a copy of each completed invocation.
  const options = { journalRetention: 0 };
  const object = sdk.object({ name: OBJECT, handlers: { ...handlers, ping: () => Promise.resolve(0) }, options });
  const endpoint = await freePort();
  createServer(sdk.createEndpointHandler({ services: [object], logger: () => undefined })).listen(endpoint, HOST);
  const { admin, ingress } = await startServer();
  await retryUntilReady('Restate', () => post(`http://${admin}/deployments`, { uri: `http://${HOST}:${endpoint}` }));
  const url = `http://${ingress}/${OBJECT}`;
  await retryUntilReady('Restate', () => post(`${url}/any/ping`));
  return url;
}

async function startServer(): Promise<{ admin: string; ingress: string }> {
  const [admin, ingress] = [`${HOST}:${await freePort()}`, `${HOST}:${await freePort()}`];
  const settings = {
    'listen-mode': 'tcp',
    'bind-ip': HOST,
    'bind-port': await freePort(),
    'advertised-host': HOST,
    'admin.bind-address': admin,
    'admin.disable-web-ui': true,
    'ingress.bind-address': ingress,
    'default-num-partitions': RESTATE_PARTITIONS,
    'disable-telemetry': true,
    'log-filter': 'error',
  };
  const directory = createDirectory();
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`);
  writeFileSync(join(directory, 'config.toml'), lines.join(''));
  // The command of the package is a wrapper, and killing the wrapper would leave the server running.
  const program = `@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`;
  spawnServer(createRequire(import.meta.url).resolve(program), ['--no-logo', '-c', 'config.toml'], directory);
  return { admin, ingress };
}
