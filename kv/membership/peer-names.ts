/** Turns the entries of the option `peers` into node names. */
import { isIPv6 } from 'node:net';
import { invalidArgument, nameOfAddress, parseNodeName } from '../../runtime/internal.ts';
import type { NodeName } from '../paxos/messages.ts';

export const DEFAULT_PORT = 4370;

const ADDRESS = /^(?:\[([\da-f:.]+)\]|([\w.-]*[a-z.][\w.-]*))(?::([1-9]\d{0,4}))?$/i;

/**
 * Whether this is a node name that can be dialed. It rejects quotes, as left by an env file, brackets, and
 * `name@host:port`. An IPv6 host has more than one colon, so it passes.
 */
export function isDialable(name: unknown): boolean {
  return typeof name === 'string' && parseNodeName(name) !== null && !/["']|@\[|@[^:]*:\d+$/.test(name);
}

/** Accepts a node name, `host:port` and `[IPv6]:port`, and with `defaultPort` also a host alone. Otherwise null. */
export function peerName(entry: unknown, defaultPort?: number): NodeName | null {
  if (typeof entry !== 'string') return null;
  if (isDialable(entry)) return entry;
  const [, bracketed, plain, port = defaultPort] = ADDRESS.exec(isIPv6(entry) ? `[${entry}]` : entry) ?? [];
  const host = bracketed !== undefined && isIPv6(bracketed) ? bracketed : plain;
  return host !== undefined && Number(port) <= 65_535 ? nameOfAddress({ host, port: Number(port) }) : null;
}

/** @throws `badarg` */
export function peerNames(entries: unknown, defaultPort: number): NodeName[] {
  const names = Array.isArray(entries) ? entries.map((entry) => peerName(entry, defaultPort)) : [null];
  if (names.every((name) => name !== null)) return names;
  const expected = "an array of addresses or node names, such as ['10.0.0.1:4370'] or ['n1@10.0.0.1']";
  throw invalidArgument('Cluster options', 'peers', expected, entries);
}
