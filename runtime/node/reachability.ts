/** Decides where a node listens, and on which addresses EPMD must answer so that other hosts can reach the node. */
import { isIP } from 'node:net';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { reportOnNode } from '../channels.ts';
import type { NodeDirectory } from '../dist/node-directory.ts';
import { parseNodeName } from '../dist/node-name.ts';
import { nameAtom } from '../term/atom.ts';
import { EVERYWHERE, isLoopback } from '../transport/transport.ts';
import type { NodeOptions } from './options.ts';

export const LOOPBACK = '127.0.0.1';
/** All addresses, of IPv6 too where the machine has it. */
const ANY = '';

/**
 * Where a node listens that was not told: at the address in its name, since there the others look for it. A host's name
 * may mean another address to this host than to others, so that it stands for all addresses, as with OTP. Where others
 * ask a function of the user's instead, that knows of a port too, and both are for the user to say.
 */
export function defaultListenHost({ name = '', resolve }: Pick<NodeOptions, 'name' | 'resolve'>): string {
  const host = resolve === undefined ? hostOf(name) : LOOPBACK;
  if (isIP(host) !== 0) return host;
  return isLoopback(host) ? LOOPBACK : ANY;
}

/** Where others look for the EPMD of a node that listens there, besides at loopback. */
export function doorHosts(name: string, listenHost: string): readonly string[] {
  const listening = EVERYWHERE.includes(listenHost) ? [hostOf(name), ...ownAddresses(listenHost)] : [listenHost];
  return [...new Set(listening)].filter((host) => host !== 'localhost');
}

function ownAddresses(listenHost: string): string[] {
  return interfaces()
    .filter(({ internal, family, scopeid }) => !internal && !scopeid && (family === 'IPv4' || listenHost !== '0.0.0.0'))
    .map(({ address }) => address);
}

/** None while the system does not tell, as for want of a file handle: it is asked again and again. */
function interfaces(): NetworkInterfaceInfo[] {
  try {
    return Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  } catch {
    return [];
  }
}

interface ListeningNode {
  readonly name: string;
  readonly listenHost: string;
  readonly port: number;
  readonly epmdPort: number;
}

/** Says so, and resolves to true, when others will not find the node under its name. */
export async function reportUnreachable(
  { name, listenHost, port, epmdPort }: ListeningNode,
  directory: NodeDirectory,
): Promise<boolean> {
  const host = hostOf(name);
  if (isLoopback(host)) return false;
  if (isLoopback(listenHost)) {
    reportOnNode(name, { code: 'listening_on_loopback', listenHost });
    return true;
  }
  const found = await directory.lookup(nameAtom(name));
  if (typeof found !== 'string' && found.port === port) return false;
  reportOnNode(name, { code: 'epmd_unreachable', epmd: `${host}:${epmdPort}` });
  return true;
}

function hostOf(name: string): string {
  return parseNodeName(name)?.host ?? LOOPBACK;
}
