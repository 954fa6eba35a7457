/**
 * Connects a command to a running cluster. The command starts a hidden node, which connects to the first node that
 * responds.
 */
import { hostname } from 'node:os';
import { hasCode, LocalNode, QuorateError, type Atom, type ResolveNode, type TupleOf } from '../../../runtime/index.ts';
import {
  addressInName,
  createEpmd,
  hostOf,
  isUnresponsive,
  nameAtom,
  realEnv,
  runProcess,
  tcpTransport,
  tuple2,
} from '../../../runtime/internal.ts';
import { CallError } from '../../../supervisors/index.ts';
import { ClusterServer } from '../../membership/cluster-server.ts';
import { peerName } from '../../membership/peer-names.ts';
import type { ClusterRequest } from '../../membership/state.ts';
import { membersIn, type ClusterStatus } from '../../membership/status.ts';
import { localDirectory } from '../../node/modes/local-directory.ts';
import { readPeers } from '../../node/modes/peers.ts';
import { readSetting, tlsOf } from '../../node/settings.ts';
import { CLUSTER } from '../../servers/casts.ts';
import { listNames } from '../../membership/list-names.ts';
import { randomId } from '../../random-id.ts';
import { readCookieIn } from '../../storage/cookie-file.ts';
import type { TargetNode } from './commands.ts';
import { givenCookie } from './cookie.ts';
import { CommandError } from './exit-codes.ts';
import { dataDirectory, findApplicationDirectory, nodesIn } from './local-directories.ts';
import { printNotice } from './print.ts';

const HOST = '127.0.0.1';
const STATUS_MS = 5000;
/** The command may have no route to the other members, so it does not wait long for them. */
const OTHERS_MS = 1500;
const NO_EPMD = 'EPMD does not answer on that host. Check the firewall and the process that owns the EPMD port.';

export interface Connection {
  readonly node: LocalNode;
  /** The name of the contacted node. */
  readonly name: string;
  /** The directory in which the node was found, unless it is the user's default. */
  readonly dataDir: string | undefined;
  stop(): Promise<void>;
}

/** Rejects with `state` if no cookie is found, or with `wrongCookie` or `unreachable`. */
export async function connectToCluster(target: TargetNode): Promise<Connection> {
  const dataDir = await targetDirectory(target);
  // The directory is resolved lazily, because a user without a home directory can still pass the name and the cookie.
  const directoryOfNodes = (): string => dataDirectory(dataDir);
  const cookie = givenCookie(target) ?? (await readCookieIn(directoryOfNodes()));
  const names = await targetNames(target, dataDir);
  if (cookie === null) {
    if (names.length === 0) throw unreachable(names);
    const remedy = "Pass the cluster's cookie with QUORATE_COOKIE or --cookie-file, or its directory with --data-dir.";
    throw new CommandError(
      'state',
      `Cannot connect to ${names.join(', ')}: no cookie in ${directoryOfNodes()}. ${remedy}`,
    );
  }
  const directory = createEpmd({ embedded: false }, realEnv, tcpTransport, HOST);
  let hint: string | undefined;
  let atPort = names;
  const resolve: ResolveNode = async (name) => {
    const inName = addressInName(name);
    if (inName !== null) return inName;
    // Members on other hosts probably use the same port. Members on the same host cannot.
    const isOnSameHost = !atPort.includes(name) && atPort.some((one) => hostOf(one) === hostOf(name));
    if (target.port !== undefined && !isOnSameHost) return { host: hostOf(name), port: target.port };
    const found = await directory.lookup(nameAtom(name));
    if (typeof found !== 'string') return found;
    if (isUnresponsive(found)) hint = NO_EPMD;
    return null;
  };
  const node = await LocalNode.start({
    name: ownName(),
    cookie,
    hidden: true,
    ...tlsOf(process.env),
    resolve,
    logger: false,
    threads: 0,
  });
  const stop = async (): Promise<void> => {
    await node.stop();
    await directory.close();
  };
  try {
    const name = await connectToFirst(node, names, () => hint);
    atPort = [name];
    return { node, name, dataDir, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** A named directory never falls back to the default one, whose nodes may belong to another cluster. */
async function targetDirectory({ name, dataDir, isLocal }: TargetNode): Promise<string | undefined> {
  const named = dataDir ?? readSetting('dataDir') ?? null;
  if (named !== null || isLocal) return named ?? localDirectory(null);
  // Only a name that contains a port can be that of a process in local mode.
  return name === undefined || addressInName(name) !== null ? findApplicationDirectory() : undefined;
}

async function targetNames(target: TargetNode, directory: string | undefined): Promise<string[]> {
  const named = await namedNodes(target);
  if (named !== null) return named;
  const names = await nodesIn(dataDirectory(directory));
  const fromVariable = target.dataDir === undefined ? (readSetting('dataDir') ?? null) : null;
  if (fromVariable === null || names.length > 0) return names;
  throw unreachable(names, `QUORATE_DATA_DIR is ${fromVariable}. Correct or unset it, or pass --name.`);
}

/** Returns the nodes given in the arguments or else in the environment, or null if there are none. */
async function namedNodes({ name, peers, port, dataDir, isLocal }: TargetNode): Promise<string[] | null> {
  const hasArguments = (name ?? peers ?? dataDir) !== undefined || isLocal;
  const named = hasArguments ? name : readSetting('name');
  if (named !== undefined) return [peerName(named) ?? named];
  const listed = hasArguments ? peers : readSetting('peers');
  if (listed === undefined) return null;
  const found = readPeers({ peers: listed, listen: { port: port ?? 0 } });
  if (typeof found !== 'function') return [...found];
  try {
    return [...(await found())];
  } catch (error) {
    throw new CommandError('unreachable', `The lookup of peers failed: ${(error as Error).message}`, error);
  }
}

/**
 * Returns a unique node name for this command. The name appears in the list of lock holders, so it includes the host
 * and the pid.
 */
function ownName(): string {
  const host = hostname()
    .replaceAll(/[^\w-]+/g, '-')
    .slice(0, 60);
  return `quorate-${host}-${process.pid}-${randomId(realEnv, 3)}@${HOST}`;
}

/** Resolves to the first node that accepts a connection. */
async function connectToFirst(
  node: LocalNode,
  names: readonly string[],
  hint: () => string | undefined,
): Promise<string> {
  const wrongCookie: string[] = [];
  let trouble: string | undefined;
  node.on('refused', ({ message }) => (trouble = message));
  node.on('unreachable', (name, reason) => {
    if (reason === 'closed' || reason === 'reset')
      trouble ??= `${name} closes the connection. If it uses TLS, set QUORATE_TLS_CERT, _KEY and _CA here too.`;
    if (reason === 'setup_timeout')
      trouble ??= `${name} does not answer on its port. Check that it is not paused, and its firewall.`;
    if (reason === 'bad_cookie') wrongCookie.push(name);
  });
  // An impostor with the name of a stopped node must not get a cookie digest that an Erlang node would accept.
  await node.scheduler.outside.reserveNames(names.map(nameAtom));
  for (const name of names) if (await node.connect(name)) return name;
  if (wrongCookie.length === 0) throw unreachable(names, trouble ?? hint());
  const remedy = "Pass the cluster's cookie with QUORATE_COOKIE, --cookie-file or --data-dir.";
  throw new CommandError('wrongCookie', `The cookie was rejected by ${wrongCookie.join(', ')}. ${remedy}`);
}

function unreachable(
  names: readonly string[],
  remedy = 'Start a node, or select one with --name or --data-dir. A node without EPMD also needs --port.',
): CommandError {
  const tried = names.length === 0 ? 'none found in the data directory' : `tried ${names.join(', ')}`;
  return new CommandError('unreachable', `No running node answers (${tried}). ${remedy}`);
}

export function statusAt(
  { node, name }: Pick<Connection, 'node' | 'name'>,
  timeoutMs: number = STATUS_MS,
): Promise<ClusterStatus> {
  return explainFailure(name, () =>
    runProcess(node.scheduler, (self) => ClusterServer.call(serverAt(name), { kind: 'status' }, { self, timeoutMs })),
  );
}

/**
 * Describes the broken connections between members. A node knows only its own connections, so the other members are
 * asked about theirs.
 */
export async function findPartitions(connection: Connection, status: ClusterStatus): Promise<string[]> {
  const others = membersIn(status.configuration, 'voting', 'catching_up', 'failed').filter(
    (one) => one !== status.node,
  );
  if (others.length < 2) return [];
  await connection.node.scheduler.outside.reserveNames([connection.name, ...others].map(nameAtom));
  const seen = await Promise.all(others.map((name) => statusAt({ ...connection, name }, OTHERS_MS).catch(() => null)));
  const missed = seen.map((there) => membersIn(there?.configuration ?? null, 'missing'));
  return others.flatMap((name, i) => {
    // Both ends report a broken connection, and it is listed once.
    const disconnected = others.filter(
      (other, j) => missed[i]?.includes(other) && (i < j || !missed[j]?.includes(name)),
    );
    return disconnected.length === 0
      ? []
      : `${name} is not connected to ${listNames(disconnected)}. Check the network.`;
  });
}

/**
 * Sends a request to the cluster service, and resolves when the change is complete. Rejects with `refused` or
 * `unreachable`.
 */
export async function sendRequest(
  { node, name }: Connection,
  request: ClusterRequest,
  timeoutMs: number,
): Promise<void> {
  const call = { kind: 'request', request, timeoutMs } as const;
  const answer = await explainFailure(
    name,
    () =>
      runProcess(node.scheduler, (self) =>
        ClusterServer.call(serverAt(name), call, { self, timeoutMs: timeoutMs + STATUS_MS }),
      ),
    '. The members may still complete the change. See quorate status.',
  );
  if (answer !== null) throw new CommandError('refused', answer.message);
}

async function explainFailure<T>(name: string, ask: () => Promise<T>, outcome = ''): Promise<T> {
  try {
    return await ask();
  } catch (error) {
    if (!(error instanceof CallError || error instanceof QuorateError)) throw error;
    const what = hasGone(error)
      ? 'has stopped or is partitioned'
      : 'is running, but its cluster service does not answer';
    throw new CommandError('unreachable', `${name} ${what}: ${error.message}${outcome}`, error);
  }
}

const hasGone = (error: unknown): boolean => hasCode(error, 'exit') || hasCode(error, 'noconnection');

/**
 * Runs idempotent work at the contacted node, and retries it at the other members if that node is lost. A membership
 * change may require the operator to stop the contacted node.
 */
export async function atAnyMember<T>(first: Connection, work: (connection: Connection) => Promise<T>): Promise<T> {
  const others = (await statusAt(first)).members.filter((name) => name !== first.name);
  await first.node.scheduler.outside.reserveNames([first.name, ...others].map(nameAtom));
  let { name } = first;
  for (const next of others) {
    try {
      return await work({ ...first, name });
    } catch (error) {
      const { cause } = error as Error;
      if (!hasGone(cause) && !hasCode(cause, 'noproc')) throw error;
      printNotice(`${name} no longer answers. Continuing at ${next}.`);
      name = next;
    }
  }
  return work({ ...first, name });
}

function serverAt(name: string): TupleOf<readonly [Atom, Atom]> {
  return tuple2(CLUSTER, nameAtom(name));
}
