/** Determines the name of a node that has `peers` and no `name`. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIP, isIPv6 } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import type { NodeOptions } from '../../../runtime/index.ts';
import {
  addressInName,
  WILDCARD_HOSTS,
  hostOf,
  isLoopback,
  nameOfAddress,
  realEnv,
  sleep,
  stringOf,
} from '../../../runtime/internal.ts';
import { DEFAULT_PORT } from '../../membership/peer-names.ts';
import { within } from '../../waiting.ts';
import { preferIPv4, type Finder } from '../discovery.ts';
import { nodeError } from '../error-messages.ts';

/** How long DNS may take to learn of a node that has just started. */
const DNS_WAIT_MS = 10_000;
const RETRY_MS = 250;

/** The queries that this module makes to the operating system. */
export interface Host {
  name(): string;
  /** The addresses of this machine, without loopback and link-local addresses. */
  addresses(): readonly string[];
  resolve(host: string): Promise<readonly string[]>;
  /** The local address from which `address` is reached. */
  routeTo(address: string): Promise<string>;
}

const thisHost: Host = {
  name: hostname,
  addresses: () =>
    Object.values(networkInterfaces())
      .flatMap((addresses) => addresses ?? [])
      .flatMap(({ internal, scopeid, address }) => (internal || scopeid ? [] : address)),
  resolve: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),
  async routeTo(address) {
    // Connecting a UDP socket selects a route and sends nothing.
    const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4');
    try {
      await once(socket.bind({ exclusive: true }), 'listening');
      socket.connect(DEFAULT_PORT, address);
      await once(socket, 'connect');
      return socket.address().address;
    } finally {
      socket.close();
    }
  },
};

interface Entry {
  readonly name: string;
  /** Empty if the host does not resolve. */
  readonly addresses: readonly string[];
}

interface NameQuery {
  readonly peers: readonly string[] | Finder;
  readonly listen: NonNullable<NodeOptions['listen']>;
  /** The port of a node that is not among the peers. By default it is the port of the first peer. */
  readonly port: number | undefined;
}

/**
 * Resolves to the entries of `peers` that may be this node. The node takes the first name that is free. A node that is
 * not among the peers gets a name from its address. Rejects with `badarg`.
 */
export async function ownNames(
  query: NameQuery,
  host: Host = thisHost,
  waitMs: number = DNS_WAIT_MS,
): Promise<string[]> {
  const { peers } = query;
  // A lookup of host names may add this node later, under a name that cannot be derived from its address.
  const isFinal = ({ name, addresses }: Entry): boolean =>
    typeof peers === 'function' ? isIP(hostOf(name)) !== 0 : addresses.length > 0;
  for (const untilMs = realEnv.now() + waitMs; ; await sleep(realEnv, RETRY_MS)) {
    const { entries, failure } = await resolvePeers(peers, host);
    const own = ownEntries(entries, query, host);
    if (own.length > 0) return own.map(({ name }) => name);
    if ((entries.length === 0 || !entries.every(isFinal)) && realEnv.now() < untilMs) continue;
    const address = await ownAddress(entries, query, host);
    if (address === undefined) throw nodeError('own_name_unknown', { why: failure });
    const port = query.port ?? addressInName(entries[0]?.name ?? '')?.port ?? DEFAULT_PORT;
    return [nameOfAddress({ host: address, port })];
  }
}

async function resolvePeers(peers: NameQuery['peers'], host: Host): Promise<{ entries: Entry[]; failure: string }> {
  const resolve = async (name: string): Promise<Entry> => ({
    name,
    addresses: await host.resolve(hostOf(name)).catch(() => []),
  });
  try {
    const names = typeof peers === 'function' ? ((await within(peers(), realEnv, DNS_WAIT_MS)) ?? []) : peers;
    const failure = `this machine is not among the peers [${names.join(', ')}] and has no route to them`;
    return { entries: await Promise.all(names.map(resolve)), failure };
  } catch (error) {
    return { entries: [], failure: `the lookup of peers failed (${stringOf(error)})` };
  }
}

function ownEntries(entries: readonly Entry[], { listen }: NameQuery, host: Host): Entry[] {
  const bound = boundAddress(listen);
  const isLocal = (address: string): boolean =>
    bound === undefined ? isLoopback(address) || host.addresses().includes(address) : address === bound;
  const atPort = entries.filter(
    ({ name }) => !listen.port || listen.port === (addressInName(name)?.port ?? listen.port),
  );
  const local = atPort.filter(({ addresses }) => addresses.some(isLocal));
  if (local.length > 0) return local;
  // When a pod starts, DNS has no address for it or still has its previous one. Its host name is right from the start.
  const labelOf = (name: string): string | undefined => name.toLowerCase().split('.')[0];
  const namesakes = atPort.filter(({ name }) => labelOf(hostOf(name)) === labelOf(host.name()));
  if (new Set(namesakes.map(({ name }) => hostOf(name))).size <= 1) return namesakes;
  throw nodeError('own_name_unknown', { why: `several peers have the host name ${host.name()}` });
}

async function ownAddress(entries: readonly Entry[], query: NameQuery, host: Host): Promise<string | undefined> {
  const bound = boundAddress(query.listen);
  if (bound !== undefined) return bound;
  const peer = preferIPv4(entries.flatMap(({ addresses }) => addresses))[0];
  if (peer !== undefined) return host.routeTo(peer).catch(() => undefined);
  // The first nodes of a cluster can start before the lookup knows any of them.
  const own = preferIPv4(host.addresses());
  return typeof query.peers === 'function' && own.length === 1 ? own[0] : undefined;
}

function boundAddress({ host = '' }: NameQuery['listen']): string | undefined {
  return isIP(host) === 0 || WILDCARD_HOSTS.includes(host) ? undefined : host;
}
