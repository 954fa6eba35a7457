/** Starts the node of `quorate node`, together with the shell process in which the user's code runs. */
import { AsyncResource } from 'node:async_hooks';
import { join } from 'node:path';
import * as erlang from '../../../runtime/erlang/index.ts';
import { hasCode, type LocalNode, type Self } from '../../../runtime/index.ts';
import * as runtime from '../../../runtime/index.ts';
import {
  LOCALLY_BLOCKED,
  createEpmd,
  logLine,
  realEnv,
  tcpTransport,
  type LogLine,
} from '../../../runtime/internal.ts';
import * as supervisors from '../../../supervisors/index.ts';
import * as store from '../../index.ts';
import { checkClusterOptions } from '../../membership/options.ts';
import { isDiscovery } from '../../node/discovery.ts';
import { NODE_LOG, type Log } from '../../node/log-messages.ts';
import { possibleNames } from '../../node/modes/peers.ts';
import type { Quorate } from '../../node/quorate.ts';
import { variablesSetFor } from '../../node/settings.ts';
import { startQuorate } from '../start.ts';
import { ensureCookie } from '../../storage/cookie-file.ts';
import { PaxosRoles } from '../../store/roles/index.ts';
import type { NodeCommand } from './commands.ts';
import { givenCookie } from './cookie.ts';
import { CommandError, exitOf } from './exit-codes.ts';
import { createHelp, createInspection } from './inspect.ts';
import { dataDirectory, nodeDirectory, openDataDirectory } from './local-directories.ts';

export interface SessionEvents {
  onLog(...line: LogLine): void;
}

/** A running node with its shell process. */
export interface Session {
  readonly name: string;
  /** The global names of evaluated code. */
  readonly bindings: Readonly<Record<string, unknown>>;
  /** The path of the REPL history. */
  readonly historyFile: string;
  /** Calls `fn` in the shell process. */
  runInside(fn: () => void): void;
  /** Resolves to true when the node is ready, or to false after the timeout. */
  waitForQuorum(timeoutMs: number): Promise<boolean>;
  /** `Quorate.ready` without a timeout. */
  ready(): Promise<unknown>;
  stop(): Promise<void>;
}

const HOST = '127.0.0.1';
const NUMBER_MAX = 999;
/** How long a starting node waits to learn whether a peer accepts its cookie. */
const PROBE_MS = 2_000;

/** This command always passes these options, so their variables have no effect. */
const ALWAYS_PASSED = ['name', 'clusterSize', 'listen', 'dataDir', 'storage'] as const;

export async function startLocalSession(command: NodeCommand, events: SessionEvents): Promise<Session> {
  const directory = dataDirectory(command.dataDir);
  await openDataDirectory(directory);
  const cookie = givenCookie(command) ?? (await ensureCookie(directory));
  const quorate = await startFirstFree(command, directory, cookie, events);
  try {
    await refuseOtherCookies(quorate.node, initialMembersOf(command, quorate));
    return await openSession(quorate, events, join(directory, 'repl-history'));
  } catch (error) {
    await quorate.stop();
    throw error;
  }
}

async function openSession(quorate: Quorate, events: SessionEvents, historyFile: string): Promise<Session> {
  const name = quorate.node.name;
  const log: Log = (event) => events.onLog(...logLine(NODE_LOG, name, event));
  const variables = variablesSetFor(ALWAYS_PASSED);
  if (variables.length > 0) log({ code: 'variables_ignored', variables });
  const shell = new ShellProcess(quorate.node, (reason) => log({ code: 'shell_restarted', reason }));
  await shell.start();
  const { put, get, pid, keys } = store.PaxosKV;
  const bindings = {
    ...runtime,
    ...erlang,
    ...supervisors,
    ...store,
    PaxosRoles,
    put,
    get,
    pid,
    keys,
    quorate,
    ...createInspection(quorate.node),
  };
  return {
    name,
    historyFile,
    bindings: { ...bindings, help: createHelp(bindings) },
    runInside: (fn) => shell.runInside(fn),
    async waitForQuorum(timeoutMs) {
      if (timeoutMs === 0) return quorate.status?.hasQuorum === true;
      try {
        await quorate.ready({ timeoutMs });
        return true;
      } catch (error) {
        if (!hasCode(error, 'timeout')) throw error;
        log({ code: 'ready_timed_out', detail: (error as Error).message });
        return false;
      }
    },
    ready: () => quorate.ready(),
    async stop() {
      shell.stop();
      await quorate.stop();
    },
  };
}

/** The maximum number of probes. A probe is inconclusive if both nodes dial each other at the same time. */
const PROBES_MAX = 3;
const NOT_RUNNING: readonly string[] = ['unknown_node', 'refused', 'host_unknown', 'host_silent', ...LOCALLY_BLOCKED];

/**
 * Fails the start of a new node if its peers have a different cookie and none of them accepts it. Only outgoing
 * connections count. Otherwise any client with a wrong cookie could stop a node by dialing it.
 */
async function refuseOtherCookies(node: LocalNode, others: readonly string[]): Promise<void> {
  const names = others.filter((name) => name !== node.name);
  let wrongCookie: string[] = [];
  for (let round = 0; round < PROBES_MAX; round++) {
    const reasons = await Promise.all(names.map((name) => probe(node, name)));
    wrongCookie = names.filter((_, i) => reasons[i] === 'bad_cookie');
    if (wrongCookie.length > 0 || reasons.every((reason) => reason === null || NOT_RUNNING.includes(reason))) break;
  }
  if (wrongCookie.length === 0 || node.nodes().some((name) => names.includes(name))) return;
  // A node that has joined a cluster keeps running. It logs the mismatch and waits for its real peers.
  if ((await node.run(() => store.Cluster.status())).cluster !== null) return;
  const same = 'Start all nodes with the same --cookie-file or the same --data-dir.';
  throw new CommandError(
    'wrongCookie',
    `${wrongCookie.join(', ')} ${wrongCookie.length === 1 ? 'has' : 'have'} a different cookie than ${node.name}. ${same}`,
  );
}

/**
 * Resolves to the reason why the dial failed, or to null if it succeeded or timed out. A failed `connect` does not end
 * the wait, because its result can arrive from the system thread before the `unreachable` event does.
 */
function probe(node: LocalNode, name: string): Promise<string | null> {
  return new Promise((resolve, reject) => {
    const finish = (reason: string | null): void => {
      timer.cancel();
      node.off('unreachable', onUnreachable);
      resolve(reason);
    };
    const onUnreachable = (peer: string, reason: string): void => {
      if (peer === name) finish(reason);
    };
    const timer = realEnv.setTimer(PROBE_MS, () => finish(null), true);
    node.on('unreachable', onUnreachable);
    node.connect(name).then((isConnected) => isConnected && finish(null), reject);
  });
}

function initialMembersOf({ peers, clusterSize }: NodeCommand, { node }: Quorate): readonly string[] {
  return isDiscovery(peers) ? [] : checkClusterOptions(node.name, { peers, clusterSize }).initialMembers;
}

/** Starts the node under the first of its possible names that is free. */
async function startFirstFree(
  command: NodeCommand,
  directory: string,
  cookie: string,
  events: SessionEvents,
): Promise<Quorate> {
  const names = await namesFor(command);
  for (const name of names) {
    try {
      return await startNode(command, name, directory, cookie, events);
    } catch (error) {
      const isTaken = exitOf(error) === 'nameTaken' || (command.port === 0 && hasCode(error, 'port_in_use'));
      if (!isTaken || name === names.at(-1)) throw error;
    }
  }
  throw new CommandError('nameTaken', `All node numbers up to ${NUMBER_MAX} are in use. Stop a node first.`);
}

async function namesFor(command: NodeCommand): Promise<string[]> {
  const { name, number, peers } = command;
  if (name !== undefined || number !== 'next') return [name ?? `n${number}@${HOST}`];
  if (peers !== undefined) return possibleNames({ peers, listen: listenOf(command) });
  const taken = await takenNames();
  const numbered = Array.from({ length: NUMBER_MAX }, (_, i) => `n${i + 1}`);
  return numbered.filter((short) => !taken.has(short)).map((short) => `${short}@${HOST}`);
}

function listenOf({ listen: host, port }: NodeCommand): { host?: string; port?: number } {
  return { ...(port === 0 ? {} : { port }), ...(host === undefined ? {} : { host }) };
}

function startNode(
  command: NodeCommand,
  name: string,
  directory: string,
  cookie: string,
  events: SessionEvents,
): Promise<Quorate> {
  return startQuorate({
    name,
    cookie,
    clusterSize: command.clusterSize,
    dataDir: nodeDirectory(directory, name),
    storage: command.storage,
    ...(command.peers === undefined ? {} : { peers: command.peers }),
    ...(command.hasEpmd ? {} : { epmd: false }),
    listen: listenOf(command),
    logger: events.onLog,
  });
}

/** The node names, without the host, that are registered with this machine's EPMD. */
async function takenNames(): Promise<Set<string>> {
  const directory = createEpmd({ embedded: false }, realEnv, tcpTransport, HOST);
  try {
    return new Set((await directory.names(HOST)).map(({ name }) => name));
  } finally {
    await directory.close();
  }
}

/**
 * The process in which the user's code runs, so that `self()`, `receive()` and links work in the REPL. If it exits, for
 * example because a linked process crashed, a new process replaces it, as in Erlang's shell.
 */
class ShellProcess {
  readonly #node: LocalNode;
  readonly #onEnd: (reason: string) => void;
  #enter: ((fn: () => void) => void) | null = null;
  #stopped = false;

  constructor(node: LocalNode, onEnd: (reason: string) => void) {
    this.#node = node;
    this.#onEnd = onEnd;
  }

  /** Resolves when the process can run code. */
  start(): Promise<void> {
    return new Promise((resolve, reject) => {
      const live = (_self: Self): Promise<never> => {
        this.#enter = AsyncResource.bind((fn: () => void) => fn());
        resolve();
        return new Promise(() => {});
      };
      this.#node.run(live).catch((error: Error) => {
        reject(error);
        if (!this.#stopped && hasCode(error, 'exited')) this.#restart(error.message);
      });
    });
  }

  /** Calls `fn` in the process. */
  runInside(fn: () => void): void {
    if (this.#enter === null) throw new Error('the shell process has not started');
    this.#enter(fn);
  }

  /** Disables restarts. Call this before the node stops. */
  stop(): void {
    this.#stopped = true;
  }

  #restart(reason: string): void {
    this.#onEnd(reason);
    // The start fails only if the node is stopping, and then the shell is no longer needed.
    this.start().catch(() => {});
  }
}
