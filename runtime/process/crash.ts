/** What is a crash, and its report. Made only when somebody listens. */
import { crashChannel, type CrashReport } from '../channels.ts';
import { Exit } from '../term/exit-reason.ts';
import { isTagged } from '../term/tuple.ts';
import { isCrash, readable, stackLines } from './exit.ts';
import type { Pid } from '../term/pid.ts';
import type { ProcessInfo } from './self.ts';

/** What a behaviour tells about the process that it runs in. */
export interface ServerFace {
  /** The class. */
  readonly name: string;
  /** Tells the process from others of its class, if it has no registered name. */
  readonly label?: string;
  readonly kind: 'server' | 'supervisor';
  /** Who started it with a link; else itself. */
  readonly parent: Pid;
  /** Of a supervisor, with those that it starts or ends just now. */
  readonly children: readonly Pid[];
  readonly state: unknown;
  readonly lastMessage?: unknown;
  /** The asynchronous callback that is handling `lastMessage`, or null. */
  readonly pendingCallback?: Promise<void> | null;
  /** It ends by its own doing with a reason that was not meant. */
  readonly isFailing?: boolean;
  /** Called however it ends, while it has its links. */
  beforeEnd?: () => void;
}

interface Crashed {
  readonly server: ServerFace | null;
  info(): ProcessInfo;
}

const MESSAGES_SHOWN_MAX = 10;

/** `normal`, `shutdown` and `{shutdown, _}` are ends that were meant. */
export function isCleanExit(reason: unknown): boolean {
  return reason === Exit.normal || reason === Exit.shutdown || isTagged(reason, Exit.shutdown, 2);
}

export type ExitKind = 'clean' | 'crashed' | 'killed';

export function kindOfExit(reason: unknown): ExitKind {
  if (reason === Exit.killed) return 'killed';
  return isCleanExit(reason) ? 'clean' : 'crashed';
}

/** Of a process that failed with that reason. */
export function reportCrash(process: Crashed, thread: number, given: unknown, reason: unknown): void {
  if (!crashChannel.hasSubscribers) return;
  const thrown = readable(given);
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
