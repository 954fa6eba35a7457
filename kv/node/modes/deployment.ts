/** What a deployment mode derives from the options of `startQuorate`. */
import { createServer, type AddressInfo } from 'node:net';
import type { NodeOptions } from '../../../runtime/index.ts';
import { nameOfAddress, realEnv, type Address } from '../../../runtime/internal.ts';
import { randomId } from '../../random-id.ts';
import type { StoreOptions } from '../cluster-tree.ts';
import type { Finder } from '../discovery.ts';
import type { NodeLogEvent } from '../log-messages.ts';

export interface Deployment {
  /** The node options that override those of the application. */
  readonly node: NodeOptions & { readonly name: string };
  readonly store: StoreOptions;
  /** Looks for other nodes while this node runs. */
  readonly finder: Finder | null;
  /** The warnings to log before the node starts. */
  readonly warnings: readonly NodeLogEvent[];
  /** Whether the port was chosen at random. If another OS process takes it first, the start is planned again. */
  readonly hasRandomPort?: boolean;
  /** Plans what to start instead if another node has this name or its port. */
  readonly ifTaken?: () => Promise<Deployment>;
}

/** Returns a name that no other node has had. It contains `port`, or else a port that is free at this moment. */
export async function uniqueName(host: string, port = 0, machineTag?: string): Promise<string> {
  const id = (machineTag === undefined ? '' : `${machineTag}_`) + randomId(realEnv, 4);
  return nameOfAddress({ host, port: port || (await probePort({ host: '127.0.0.1', port: 0 })) }, id);
}

/** Listens briefly and resolves to the port. Rejects if the port is in use. */
export function probePort(address: Address): Promise<number> {
  return new Promise((resolve, reject) => {
    // Without `exclusive`, all workers of node:cluster would be given the same port.
    const server = createServer().once('error', reject);
    server.listen({ ...address, exclusive: true }, () => {
      const { port } = server.address() as AddressInfo;
      server.close(() => resolve(port));
    });
  });
}
