/**
 * Nodes that are not known by name when a program is written: asked for again and again, so that those which appear
 * later are found too.
 */
import { lookup, resolveSrv } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import type { Env, Self } from '../../runtime/index.ts';
import { describeValue, invalidArgument, stringOf } from '../../runtime/internal.ts';
import { isDialable } from '../membership/options.ts';
import { RETRY_MS } from '../operations/run-request.ts';
import { pause, within } from '../server/waiting.ts';
import { castTo, CLUSTER } from '../server/cast.ts';
import { markInternal, runApart } from '../server/processes.ts';
import type { Log } from './log-messages.ts';

/**
 * `dns:HOST`: a node at each address that the name has, of IPv6 if this node's name has one. `srv:NAME`: one at each
 * host of the service record. Both are called as this node is before the `@`. Or a function that gives names.
 */
export type Discovery = `dns:${string}` | `srv:${string}` | (() => readonly string[] | Promise<readonly string[]>);

export interface Resolvers {
  addressesOf(host: string, family: 4 | 6): Promise<readonly string[]>;
  targetsOf(service: string): Promise<readonly string[]>;
}

export type Finder = () => Promise<readonly string[]>;

const AGAIN_MS = 5000;
/** Longer than a resolver takes to go through servers that are down. */
const ANSWER_MS = 60_000;

const systemResolvers: Resolvers = {
  addressesOf: async (host, family) => (await lookup(host, { all: true, family })).map(({ address }) => address),
  targetsOf: async (service) => (await resolveSrv(service)).map(({ name }) => name),
};

export function isDiscovery(peers: readonly string[] | Discovery | undefined): peers is Discovery {
  return typeof peers === 'string' || typeof peers === 'function';
}

/** What gives the names of the nodes that there are now. @throws `badarg` */
export function finderOf(nodeName: string, given: Discovery, resolvers: Resolvers = systemResolvers): Finder {
  if (typeof given === 'function') return async () => given();
  const [, kind, name = ''] = /^(dns|srv):([^,]+)$/.exec(String(given)) ?? [];
  if (kind === undefined)
    throw invalidArgument(
      'startQuorate',
      'peers',
      "an array of node names, 'dns:HOST', 'srv:NAME' or a function",
      given,
    );
  const [base = '', own = ''] = nodeName.split('@');
  // with both kinds each node would be there twice
  const family = isIPv6(own) ? 6 : 4;
  const hostsOf = (): Promise<readonly string[]> =>
    kind === 'dns' ? resolvers.addressesOf(name, family) : resolvers.targetsOf(name);
  return async () => (await hostsOf()).map((host) => `${base}@${host}`);
}

function isList(found: unknown): found is Iterable<string> {
  return typeof found === 'object' && found !== null && Symbol.iterator in found;
}

/** Tells the cluster's process of this node whom to look for. Only the first of consecutive failures is logged. */
export async function keepLooking(self: Self, env: Env, find: Finder, log: Log): Promise<void> {
  markInternal(self);
  let names: readonly string[] = [];
  let failure: string | null = null;
  const fail = (error: unknown): void => {
    const detail = stringOf(error);
    if (failure === null) log({ code: 'discovery_failed', detail });
    failure = `nodes cannot be looked for: ${detail}`;
  };
  const tellAndPause = (by: Self): Promise<void> => {
    const nobody = names.every((name) => name === self.pid.node) ? 'the lookup of peers finds no other node' : null;
    // each time: that process may be a new one
    castTo(by, CLUSTER, { kind: 'discovered', names, failure: failure ?? nobody });
    return pause(env, AGAIN_MS, by.signal);
  };
  const look = async (own: Self): Promise<void> => {
    markInternal(own);
    while (!own.signal.aborted) {
      try {
        const found = await answerOf(find, env, own.signal);
        const all = isList(found) ? [...found] : null;
        if (all !== null) names = all.filter(isDialable).sort();
        if (names.length !== all?.length)
          throw new Error(`peers gave ${describeValue(found, 200)}, not only names like 'n1@10.0.0.1', without ports`);
        failure = null;
      } catch (error) {
        if (own.signal.aborted) return;
        fail(error);
      }
      await tellAndPause(own);
    }
  };
  while (!self.signal.aborted && self.whereis(CLUSTER) === undefined) await pause(env, RETRY_MS, self.signal);
  while (!self.signal.aborted) {
    const end = await runApart(self, look).catch((error: unknown) => error);
    if (self.signal.aborted) return;
    fail(end);
    await tellAndPause(self);
  }
}

async function answerOf(find: Finder, env: Env, signal: AbortSignal): Promise<unknown> {
  const answer = find().then((found: unknown) => ({ found }));
  const given = await within(answer, env, ANSWER_MS, signal);
  if (given === null) throw new Error(`no list of names within ${ANSWER_MS} ms`);
  return given.found;
}
