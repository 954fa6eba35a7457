/** Decides where a node listens, and on which addresses EPMD must answer so that other hosts can reach the node. */
import { isIP } from 'node:net';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { reportOnNode } from '../channels.ts';
import type { NodeDirectory } from '../dist/node-directory.ts';
import { parseNodeName } from '../dist/node-name.ts';
import { nameAtom } from '../term/atom.ts';
import { WILDCARD_HOSTS, isLoopback } from '../transport/transport.ts';
import type { NodeOptions } from './options.ts';

export const LOOPBACK = '127.0.0.1';
/** All addresses, including IPv6 addresses if the machine has them. */
const ANY = '';

/**
 * Returns the default host to listen on:
 *
 * - If the node name contains an IP address, that address, because other nodes connect to it.
 * - If it contains a host name, all addresses, as in OTP. The name may resolve differently on other hosts.
 * - With `resolve`, loopback, because the application then chooses the addresses itself.
 */
export function defaultListenHost({ name = '', resolve }: Pick<NodeOptions, 'name' | 'resolve'>): string {
  const host = resolve === undefined ? hostOf(name) : LOOPBACK;
  if (isIP(host) !== 0) return host;
  return isLoopback(host) ? LOOPBACK : ANY;
}

/** Returns the addresses, in addition to loopback, at which other nodes look for this node's EPMD. */
export function epmdProxyHosts(name: string, listenHost: string): readonly string[] {
  const listening = WILDCARD_HOSTS.includes(listenHost) ? [hostOf(name), ...ownAddresses(listenHost)] : [listenHost];
  return [...new Set(listening)].filter((host) => host !== 'localhost');
}

function ownAddresses(listenHost: string): string[] {
  return interfaces()
    .filter(({ internal, family, scopeid }) => !internal && !scopeid && (family === 'IPv4' || listenHost !== '0.0.0.0'))
    .map(({ address }) => address);
}

/** Returns no interfaces if the system call fails, for example for lack of file descriptors. The caller retries. */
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

/** Logs a warning and resolves to true if other nodes will not be able to find this node by its name. */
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
