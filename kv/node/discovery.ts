/** Looks up the peers of a node repeatedly, so that nodes which start later or change their address are found too. */
import dns from 'node:dns/promises';
import { isIP, isIPv4, isIPv6 } from 'node:net';
import type { Env, Self } from '../../runtime/index.ts';
import { addressInName, hostOf, invalidArgument, nameOfAddress, stringOf } from '../../runtime/internal.ts';
import { peerNames } from '../membership/peer-names.ts';
import { RETRY_MS } from '../bucket/operations/run-request.ts';
import { pause, within } from '../waiting.ts';
import { castTo, CLUSTER } from '../servers/casts.ts';
import { markInternal, runInHelper } from '../servers/processes.ts';
import type { Log } from './log-messages.ts';

/**
 * A way to find the peers of a node at run time. The lookup is repeated every 2 s, and its result includes this node.
 *
 * - `dns:NAME[:PORT]` finds a node at each address of the name.
 * - `srv:NAME` finds a node at each target of the SRV record.
 * - A function returns `host:port` addresses or node names.
 */
export type Discovery = `dns:${string}` | `srv:${string}` | (() => readonly string[] | Promise<readonly string[]>);

export interface Resolvers {
  addressesOf(host: string): Promise<readonly string[]>;
  targetsOf(service: string): Promise<readonly { readonly name: string; readonly port: number }[]>;
  /**
   * Resolves to the addresses of an SRV target, which may be none. It ignores /etc/hosts, which may map the name of
   * this machine to a loopback address.
   */
  addressesOfTarget(target: string): Promise<readonly string[]>;
}

export type Finder = () => Promise<readonly string[]>;

const LOOKUP = /^(?:dns:([\w.-]+)(?::([1-9]\d{0,4}))?|srv:([\w.-]+))$/;
/** This interval is shorter than the wait before a bootstrap, so that an existing cluster finds new nodes in time. */
const INTERVAL_MS = 2000;
/** This timeout is longer than a resolver needs to skip DNS servers that are down. */
const LOOKUP_TIMEOUT_MS = 60_000;

const systemResolvers: Resolvers = {
  addressesOf: async (host) => (await dns.lookup(host, { all: true })).map(({ address }) => address),
  targetsOf: (service) => dns.resolveSrv(service),
  addressesOfTarget: async (target) =>
    (await Promise.all([dns.resolve4(target).catch(() => []), dns.resolve6(target).catch(() => [])])).flat(),
};

export function isDiscovery(peers: unknown): peers is Discovery {
  return typeof peers === 'string' || typeof peers === 'function';
}

/** The port in `dns:NAME:PORT`. */
export function portOfLookup(peers: unknown): number | undefined {
  const port = typeof peers === 'string' ? LOOKUP.exec(peers)?.[2] : undefined;
  return port === undefined ? undefined : Number(port);
}

/** Returns only the IPv4 addresses if there are any. With both address families, each node would be found twice. */
export function preferIPv4(addresses: readonly string[]): readonly string[] {
  return addresses.some((address) => isIPv4(address)) ? addresses.filter((address) => isIPv4(address)) : addresses;
}

/**
 * Returns the function that looks up the node names of the peers. Their names get the same form as the name of this
 * node: by address or by host name, and by port or with the same text before the `@`. `own.name` is undefined while the
 * node is determining its name.
 *
 * @throws `badarg`
 */
export function finderOf(
  given: Discovery,
  own: { readonly name: string | undefined; readonly port: number },
  resolvers: Resolvers = systemResolvers,
): Finder {
  if (typeof given === 'function') return async () => peerNames(await given(), own.port);
  const [, dnsName, port = own.port, service] = LOOKUP.exec(given) ?? [];
  const { name = nameOfAddress({ host: '0.0.0.0', port: own.port }) } = own;
  const nameAt = (host: string, at: number): string =>
    addressInName(name) === null ? name.replace(/@.*/, `@${host}`) : nameOfAddress({ host, port: at });
  const ofOwnFamily = (addresses: readonly string[]): readonly string[] =>
    isIPv6(hostOf(name)) ? addresses.filter((address) => isIPv6(address)) : preferIPv4(addresses);
  const hostsOf = async (target: string): Promise<readonly string[]> =>
    isIP(hostOf(name)) === 0 ? [target] : ofOwnFamily(await resolvers.addressesOfTarget(target));
  if (dnsName !== undefined && Number(port) <= 65_535)
    return async () => ofOwnFamily(await resolvers.addressesOf(dnsName)).map((host) => nameAt(host, Number(port)));
  if (service === undefined)
    throw invalidArgument('startQuorate', 'peers', "an array, 'dns:NAME[:PORT]', 'srv:NAME' or a function", given);
  return async () => {
    const targets = await resolvers.targetsOf(service);
    const names = targets.map(async (target) => (await hostsOf(target.name)).map((host) => nameAt(host, target.port)));
    return (await Promise.all(names)).flat();
  };
}

/**
 * Looks up the peers periodically, and sends the result to the cluster service. Only the first of consecutive failures
 * is logged.
 */
export async function runDiscovery(self: Self, env: Env, find: Finder, log: Log): Promise<void> {
  markInternal(self);
  let names: readonly string[] = [];
  let failure: string | null = null;
  const fail = (error: unknown): void => {
    const detail = stringOf(error);
    if (failure === null) log({ code: 'discovery_failed', detail });
    failure = `the lookup of peers failed: ${detail}`;
  };
  const reportAndPause = (by: Self): Promise<void> => {
    const emptyResult = names.every((name) => name === self.pid.node)
      ? 'the lookup of peers found no other node'
      : null;
    // An unchanged result is sent too, because the cluster service may have restarted.
    castTo(by, CLUSTER, { kind: 'discovered', names, failure: failure ?? emptyResult });
    return pause(env, INTERVAL_MS, by.signal);
  };
  const poll = async (own: Self): Promise<void> => {
    markInternal(own);
    while (!own.signal.aborted) {
      try {
        names = [...new Set(await findWithTimeout(find, env, own.signal))].sort();
        failure = null;
      } catch (error) {
        if (own.signal.aborted) return;
        fail(error);
      }
      await reportAndPause(own);
    }
  };
  while (!self.signal.aborted && self.whereis(CLUSTER) === undefined) await pause(env, RETRY_MS, self.signal);
  while (!self.signal.aborted) {
    const end = await runInHelper(self, poll).catch((error: unknown) => error);
    if (self.signal.aborted) return;
    fail(end);
    await reportAndPause(self);
  }
}

async function findWithTimeout(find: Finder, env: Env, signal: AbortSignal): Promise<readonly string[]> {
  const names = await within(find(), env, LOOKUP_TIMEOUT_MS, signal);
  if (names === null) throw new Error(`the lookup returned no list of names within ${LOOKUP_TIMEOUT_MS} ms`);
  return names;
}
