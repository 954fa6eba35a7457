/**
 * Creates the directory through which a node finds other nodes: EPMD, or the application's `resolve` function. That
 * function stays on the thread that started the node, and a separate system thread calls it through a port.
 */
import type { MessagePort } from 'node:worker_threads';
import { createResolveDirectory, type NodeDirectory, type ResolveNode } from '../dist/node-directory.ts';
import { createEpmdDirectory, epmdPortOf } from '../dist/epmd-directory.ts';
import { parseNodeName } from '../dist/node-name.ts';
import { withPortNames } from '../dist/port-names.ts';
import { EpmdProxy } from '../dist/epmd-proxy.ts';
import { realEnv, type Env } from '../env.ts';
import { readVariable } from '../environment.ts';
import { runtimeError } from '../errors.ts';
import { exposeControl, wrapControl, type EpmdOptions, type NetworkOptions } from '../thread/control.ts';
import { tcpTransport } from '../transport/tcp.ts';
import type { Address, Transport } from '../transport/transport.ts';
import { epmdProxyHosts, LOOPBACK, reportUnreachable } from './reachability.ts';

interface ResolverControl {
  resolve(name: string): Promise<Address | null>;
}

interface Dependencies {
  readonly env: Env;
  readonly transport: Transport;
}

/** Creates the directory for a node without a `resolve` option. `listen` determines where EPMD must be reachable. */
export function openDirectory(
  { epmd, listen }: Pick<NetworkOptions, 'epmd' | 'listen'>,
  { env, transport }: Dependencies,
): NodeDirectory {
  const atOwnPort = (name: string): Address => ({ host: parseNodeName(name)?.host ?? LOOPBACK, port: listen.port });
  return withPortNames(
    epmd === false ? createResolveDirectory(atOwnPort) : createEpmd(epmd ?? {}, env, transport, listen.host),
  );
}

export function createEpmd(epmd: EpmdOptions, env: Env, transport: Transport, listenHost: string): NodeDirectory {
  const { host = LOOPBACK, embedded = true } = epmd;
  const { port = epmdPortOf({ ERL_EPMD_PORT: readVariable('ERL_EPMD_PORT') }) } = epmd;
  const directory = createEpmdDirectory({ env, transport, port, serve: embedded, host });
  let proxy: EpmdProxy | null = null;
  let wasOutOfReach = false;
  return {
    wasOutOfReach: () => wasOutOfReach,
    async register(name, nodePort, hidden) {
      if (nodePort === port && [host, '0.0.0.0', '::'].includes(listenHost))
        throw runtimeError('port_of_epmd', { port });
      const registration = await directory.register(name, nodePort, hidden);
      if (embedded && listenHost !== host) {
        proxy = new EpmdProxy({ env, transport, address: { host, port } }, () =>
          epmdProxyHosts(name, listenHost).filter((one) => one !== host),
        );
        await proxy.open();
      }
      const listening = { name, listenHost, port: nodePort, epmdPort: port };
      void reportUnreachable(listening, directory).then((found) => (wasOutOfReach = found));
      return registration;
    },
    lookup: (node) => directory.lookup(node),
    names: (asked) => directory.names(asked),
    async close() {
      await proxy?.close();
      await directory.close();
    },
  };
}

/** Creates the directory on a system thread that is a worker. `resolver` is the port of `exposeResolver`, if any. */
export function createDirectory(
  options: Pick<NetworkOptions, 'epmd' | 'listen'>,
  resolver: MessagePort | null,
): NodeDirectory {
  if (resolver === null) return openDirectory(options, { env: realEnv, transport: tcpTransport });
  const remote = wrapControl<ResolverControl>(resolver);
  const directory = createResolveDirectory((name) => remote.resolve(name));
  return {
    ...directory,
    close() {
      resolver.close();
      return Promise.resolve();
    },
  };
}

/** Makes the application's `resolve` function available to the system thread. */
export function exposeResolver(resolve: ResolveNode, port: MessagePort): void {
  const api: ResolverControl = { resolve: async (name) => resolve(name) };
  exposeControl(api, port);
}
