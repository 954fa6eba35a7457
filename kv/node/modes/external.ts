/** Postgres and Redis mode: the instances keep no state, and coordinate through servers that they share. */
import { isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { NodeOptions } from '../../../runtime/index.ts';
import {
  WILDCARD_HOSTS,
  hostOf,
  invalidArgument,
  isLoopback,
  machineTag,
  runtimeError,
} from '../../../runtime/internal.ts';
import { readPostgres } from '../../backends/postgres/settings.ts';
import { readRedisUrls } from '../../backends/redis/urls.ts';
import type { BackendSettings } from '../instances/service.ts';
import { randomCookie } from '../../storage/cookie-file.ts';
import { readLeaseMs } from '../coordination.ts';
import type { QuorateOptions } from '../quorate-options.ts';
import { uniqueName, type Deployment } from './deployment.ts';

/** The default lease duration. For Postgres it is long enough for a restart or a failover of a managed database. */
const LEASE_MS = { postgres: 15_000, redis: undefined };
const UNSUPPORTED = ['clusterSize', 'bootstrap', 'replaceAfterMs', 'dataDir', 'storage'] as const;
/** The valid namespaces. They need no quoting in SQL. */
const NAMESPACE = /^[\w.:-]{1,100}$/;

export async function planExternal(options: QuorateOptions): Promise<Deployment> {
  const { namespace = 'default', cookie, name, listen } = options;
  const backend = backendOf(options);
  const other = options.locks === false ? 'locks: false' : UNSUPPORTED.find((option) => options[option] !== undefined);
  if (other !== undefined) {
    const argument = `${backend.kind} (or QUORATE_${backend.kind.toUpperCase()})`;
    throw runtimeError('conflicting_options', { operation: 'startQuorate', argument, other });
  }
  if (typeof namespace !== 'string' || !NAMESPACE.test(namespace))
    throw invalidArgument(
      'startQuorate',
      'namespace',
      'up to 100 letters, digits and the characters _ . : -',
      namespace,
    );
  const external = { backend, namespace, hasCookie: cookie !== undefined, hasTls: options.tls !== undefined };
  return {
    node: { ...(await addressOf(options)), cookie: cookie ?? randomCookie() },
    store: { external, leaseMs: readLeaseMs('startQuorate', options.leaseMs ?? LEASE_MS[backend.kind]) },
    finder: null,
    warnings: [],
    hasRandomPort: name === undefined && !listen?.port,
  };
}

export function backendOf({ postgres, redis }: QuorateOptions): BackendSettings {
  return postgres === undefined
    ? { kind: 'redis', urls: readRedisUrls(redis) }
    : { kind: 'postgres', settings: readPostgres(postgres) };
}

/**
 * Chooses the node's name and listen address. Without `listen`, only instances on this machine can dial the node.
 */
async function addressOf({ name, listen }: QuorateOptions): Promise<NodeOptions & { name: string }> {
  if (listen === undefined) {
    if (name === undefined) return { name: await uniqueName('127.0.0.1', 0, machineTag()) };
    if (isLoopback(hostOf(name))) return { name };
    throw runtimeError('option_requires', {
      operation: 'startQuorate',
      argument: `the name ${name}`,
      requires: 'listen',
    });
  }
  const { host: given = '0.0.0.0', port } = Object(listen) as NonNullable<typeof listen>;
  const isWildcard = WILDCARD_HOSTS.includes(given);
  const advertised = isWildcard ? ownAddress(given === '::' ? 'IPv6' : 'IPv4') : given;
  // A machine without an IPv4 address announces an IPv6 address, which 0.0.0.0 does not cover.
  const host = isWildcard && isIPv6(advertised) ? '::' : given;
  const tag = isLoopback(advertised) ? machineTag() : undefined;
  const named = name ?? (await uniqueName(advertised, port, tag));
  return { name: named, listen: port ? { ...listen, host } : { host } };
}

function ownAddress(family: 'IPv4' | 'IPv6'): string {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const routable = all.filter(
    ({ internal, scopeid, address }) => !internal && !scopeid && !address.startsWith('169.254.'),
  );
  return (routable.find((one) => one.family === family) ?? routable[0])?.address ?? '127.0.0.1';
}
