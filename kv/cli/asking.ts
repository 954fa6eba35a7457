/**
 * How commands reach a running cluster: a node of their own, hidden and without a seat, connects with the cookie of the
 * data directory to the first node that answers.
 */
import { hostname } from 'node:os';
import {
  hasCode,
  LocalNode,
  QuorateError,
  realEnv,
  type Atom,
  type ResolveNode,
  type TupleOf,
} from '../../runtime/index.ts';
import { createEpmd, hostOf, isHeldUp, nameAtom, runProcess, tcpTransport, tuple2 } from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import type { ClusterRequest } from '../membership/state.ts';
import { membersIn, type ClusterStatus } from '../membership/status.ts';
import { readVariable, tlsOf } from '../node/settings.ts';
import { CLUSTER } from '../server/cast.ts';
import { list } from '../server/list-names.ts';
import { randomId } from '../server/random-id.ts';
import type { AskedNode } from './commands.ts';
import { givenCookie, keptCookie } from './cookie.ts';
import { CommandError } from './exit-codes.ts';
import { dataDirectory, nodesIn } from './local-state.ts';
import { tell } from './print.ts';

const HOST = '127.0.0.1';
const STATUS_MS = 5000;
/** For those that are asked besides: the command may well not reach them. */
const BESIDES_MS = 1500;
const NO_EPMD =
  'their EPMD gives no answer: if the host is up and no firewall in the way, see to the program that has its port, which may be a node';

export interface Asking {
  readonly node: LocalNode;
  /** Who answers. */
  readonly name: string;
  stop(): Promise<void>;
}

/** Rejects with `state` without a cookie, `wrongCookie`, `unreachable`. */
export async function startAsking(asked: AskedNode): Promise<Asking> {
  // who names the node and the cookie needs no folder
  const folder = (): string => dataDirectory(asked.dataDir);
  const cookie = givenCookie(asked) ?? keptCookie(folder());
  const names = await namesToAsk(asked);
  if (cookie === null) {
    if (names.length === 0) throw nobody(names);
    const remedy = "Pass the cluster's cookie with QUORATE_COOKIE or --cookie-file, or its directory with --data-dir.";
    throw new CommandError('state', `Cannot connect to ${names.join(', ')}: no cookie in ${folder()}. ${remedy}`);
  }
  const directory = createEpmd({ embedded: false }, realEnv, tcpTransport, HOST);
  let hint: string | undefined;
  let atPort = names;
  const resolve: ResolveNode = async (name) => {
    // members on other hosts are likely to have the same port; those on the same one cannot
    const isBeside = !atPort.includes(name) && atPort.some((one) => hostOf(one) === hostOf(name));
    if (asked.port !== undefined && !isBeside) return { host: hostOf(name), port: asked.port };
    const found = await directory.lookup(nameAtom(name));
    if (typeof found !== 'string') return found;
    if (isHeldUp(found)) hint = NO_EPMD;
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
    const name = await findAnswering(node, names, () => hint);
    atPort = [name];
    return { node, name, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Who names a folder that tells of no node does not mean those of the user's, which may be another cluster. */
async function namesToAsk({ name, dataDir }: AskedNode): Promise<string[]> {
  const named = name ?? (dataDir === undefined ? readVariable('QUORATE_NAME', process.env) : null);
  if (named !== null) return [named];
  const ofProgram = dataDir === undefined ? readVariable('QUORATE_DATA_DIR', process.env) : null;
  const names = await nodesIn(dataDirectory(ofProgram ?? dataDir));
  if (ofProgram === null || names.length > 0) return names;
  throw nobody(names, `QUORATE_DATA_DIR says ${ofProgram}; correct or unset that, or give --name`);
}

/** Says where it runs, as it may be seen among those who hold locks; and two machines may have the same numbers. */
function ownName(): string {
  const host = hostname()
    .replaceAll(/[^\w-]+/g, '-')
    .slice(0, 60);
  return `quorate-${host}-${process.pid}-${randomId(realEnv, 3)}@${HOST}`;
}

/** The first of the nodes that lets itself be connected to. */
async function findAnswering(
  node: LocalNode,
  names: readonly string[],
  hint: () => string | undefined,
): Promise<string> {
  const strangers: string[] = [];
  let trouble: string | undefined;
  node.on('refused', ({ message }) => (trouble = message));
  node.on('unreachable', (name, reason) => {
    if (reason === 'closed' || reason === 'reset')
      trouble ??= `${name} closes the connection: if it uses TLS, set QUORATE_TLS_CERT, _KEY and _CA here too`;
    if (reason === 'setup_timeout')
      trouble ??= `${name} has its port and says nothing: it is paused or held up, or a firewall is in the way`;
    if (reason === 'bad_cookie') strangers.push(name);
  });
  // whoever holds the name of one that is down gets no proof that would open an Erlang node
  await node.scheduler.outside.reserveNames(names.map(nameAtom));
  for (const name of names) if (await node.connect(name)) return name;
  if (strangers.length === 0) throw nobody(names, trouble ?? hint());
  throw new CommandError(
    'wrongCookie',
    `${strangers.join(', ')} ${strangers.length === 1 ? 'has' : 'have'} another cookie: give its QUORATE_COOKIE, --cookie-file or --data-dir`,
  );
}

function nobody(
  names: readonly string[],
  remedy = 'start one, or name one with --name or by its --data-dir; one without EPMD needs --port as well',
): CommandError {
  const tried = names.length === 0 ? 'the data directory tells of none' : `tried ${names.join(', ')}`;
  return new CommandError('unreachable', `no running node answers (${tried}): ${remedy}`);
}

export function statusAt({ node, name }: Asking, timeoutMs: number = STATUS_MS): Promise<ClusterStatus> {
  return calling(name, () =>
    runProcess(node.scheduler, (self) => ClusterServer.call(serverAt(name), { kind: 'status' }, { self, timeoutMs })),
  );
}

/** A node knows only its own connections: a cut between two members that it reaches is told by these, in words. */
export async function findCuts(asking: Asking, status: ClusterStatus): Promise<string[]> {
  const others = membersIn(status.configuration, 'voting', 'catching_up', 'failed').filter(
    (one) => one !== status.node,
  );
  if (others.length < 2) return [];
  await asking.node.scheduler.outside.reserveNames([asking.name, ...others].map(nameAtom));
  const seen = await Promise.all(others.map((name) => statusAt({ ...asking, name }, BESIDES_MS).catch(() => null)));
  const missed = seen.map((there) => membersIn(there?.configuration ?? null, 'missing'));
  return others.flatMap((name, i) => {
    // each cut once, although both its ends tell of it
    const far = others.filter((other, j) => missed[i]?.includes(other) && (i < j || !missed[j]?.includes(name)));
    return far.length === 0 ? [] : `${name} is not connected to ${list(far)}: see what keeps them apart`;
  });
}

/** Resolves when it is done. Rejects with `refused`. */
export async function demand({ node, name }: Asking, request: ClusterRequest, timeoutMs: number): Promise<void> {
  const call = { kind: 'request', request, timeoutMs } as const;
  const answer = await calling(
    name,
    () =>
      runProcess(node.scheduler, (self) =>
        ClusterServer.call(serverAt(name), call, { self, timeoutMs: timeoutMs + STATUS_MS }),
      ),
    '; steps that were taken stay, and the members may finish it: see quorate status',
  );
  if (answer !== null) throw new CommandError('refused', answer.message);
}

async function calling<T>(name: string, ask: () => Promise<T>, outcome = ''): Promise<T> {
  try {
    return await ask();
  } catch (error) {
    if (!(error instanceof CallError || error instanceof QuorateError)) throw error;
    const what = hasGone(error)
      ? 'has stopped meanwhile, or is cut off'
      : 'runs, but its cluster service does not answer';
    throw new CommandError('unreachable', `${name} ${what}: ${error.message}${outcome}`, error);
  }
}

const hasGone = (error: unknown): boolean => hasCode(error, 'exit') || hasCode(error, 'noconnection');

/**
 * For work that may be asked for twice: the node that was asked may be one of those that the operator has to stop for
 * it. Then the other members are asked, one after the other.
 */
export async function atAnyMember<T>(first: Asking, work: (asking: Asking) => Promise<T>): Promise<T> {
  const others = (await statusAt(first)).members.filter((name) => name !== first.name);
  await first.node.scheduler.outside.reserveNames([first.name, ...others].map(nameAtom));
  let { name } = first;
  for (const next of others) {
    try {
      return await work({ ...first, name });
    } catch (error) {
      const { cause } = error as Error;
      if (!hasGone(cause) && !hasCode(cause, 'noproc')) throw error;
      tell(`${name} answers no more: going on at ${next}`);
      name = next;
    }
  }
  return work({ ...first, name });
}

function serverAt(name: string): TupleOf<readonly [Atom, Atom]> {
  return tuple2(CLUSTER, nameAtom(name));
}
