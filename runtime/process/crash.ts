/** Classifies exit reasons and publishes crash reports. A report is built only if the channel has subscribers. */
import { crashChannel, type CrashReport } from '../channels.ts';
import { Exit } from '../term/exit-reason.ts';
import { isTagged } from '../term/tuple.ts';
import { isCrash, toReadable, stackLines } from './exit.ts';
import type { Pid } from '../term/pid.ts';
import type { ProcessInfo } from './self.ts';

/** The information that a behavior, such as `GenServer`, provides about the process that it runs in. */
export interface ServerInfo {
  /** The name of the server's class. */
  readonly name: string;
  /** Distinguishes the process from others of its class if it has no registered name. */
  readonly label?: string;
  readonly kind: 'server' | 'supervisor';
  /** The process that started this one with a link, or the process itself if there is no such link. */
  readonly parent: Pid;
  /** The children of a supervisor, including those that are starting or stopping. */
  readonly children: readonly Pid[];
  readonly state: unknown;
  readonly lastMessage?: unknown;
  /** The asynchronous callback that is handling `lastMessage`, or null. */
  readonly pendingCallback?: Promise<void> | null;
  /** True if the server is stopping itself with an abnormal reason. */
  readonly isFailing?: boolean;
  /** Called on every kind of exit, while the links of the process still exist. */
  beforeEnd?: () => void;
}

interface Crashed {
  readonly server: ServerInfo | null;
  info(): ProcessInfo;
}

const MESSAGES_SHOWN_MAX = 10;

/** True for the reasons of an intended exit: `normal`, `shutdown` and `{shutdown, _}`. */
export function isCleanExit(reason: unknown): boolean {
  return reason === Exit.normal || reason === Exit.shutdown || isTagged(reason, Exit.shutdown, 2);
}

/** The classes of exit reasons that the metrics count. @inline */
export type ExitKind = 'clean' | 'crashed' | 'killed';

export function kindOfExit(reason: unknown): ExitKind {
  if (reason === Exit.killed) return 'killed';
  return isCleanExit(reason) ? 'clean' : 'crashed';
}

/** Publishes a crash report if the process threw an uncaught error or its server is failing. */
export function reportCrash(process: Crashed, thread: number, given: unknown, reason: unknown): void {
  if (!crashChannel.hasSubscribers) return;
  const thrown = toReadable(given);
  if (isCrash(thrown) || process.server?.isFailing === true)
    crashChannel.publish(createCrashReport(process, thread, thrown, reason));
}

function createCrashReport(process: Crashed, thread: number, thrown: unknown, reason: unknown): CrashReport {
  const { server } = process;
  const { pid, registeredName, initialCall, links, monitors, monitoredBy, trapExit, messages, messageQueueLen } =
    process.info();
  return {
    pid,
    thread,
    registeredName,
    initialCall,
    reason,
    error: thrown,
    stack: isCrash(thrown) && thrown instanceof Error ? stackLines(thrown) : [],
    messages: messages.slice(0, MESSAGES_SHOWN_MAX),
    messageQueueLen,
    links,
    monitors,
    monitoredBy,
    trapExit,
    server: server === null ? undefined : { lastMessage: server.lastMessage, state: server.state },
  };
}
