/**
 * The interface between a supervisor's process and the `ChildKeeper` that manages its children, and the helpers that
 * all keepers share. Results are OTP terms.
 */
import {
  Exit,
  isExit,
  supervisorChannel,
  type ExitMessage,
  type Pid,
  type Self,
  type SupervisorReport,
} from '../../runtime/index.ts';
import { innerOf, isCleanExit, type MailMark } from '../../runtime/internal.ts';
import type { Restart, Shutdown } from '../start/child-spec.ts';
import type { CheckedFlags } from './supervisor-flags.ts';

export interface KeeperContext {
  readonly self: Self;
  readonly flags: CheckedFlags;
  readonly exits: WaitingExits;
  now(): number;
  /** Records a restart, and returns true if the restart intensity is now exceeded. */
  exceedsIntensity(): boolean;
  /** Schedules `tryAgain(id)` behind the messages that are already in the mailbox. */
  tryAgainLater(id: unknown): void;
  isAlive(pid: Pid): boolean;
  /** Publishes a supervisor report about a child. */
  report(context: SupervisorReport['context'], reason: unknown, id: unknown, pid: Pid | undefined): void;
}

export interface ChildCounts {
  readonly specs: number;
  readonly active: number;
  readonly supervisors: number;
  readonly workers: number;
}

export interface ChildKeeper {
  /** Resolves to null on success. On failure, stops the started children and resolves to the reason. */
  startAll(): Promise<unknown>;
  endAll(): Promise<void>;
  /** Resolves to true if the supervisor must exit with `shutdown`. */
  onExit(pid: Pid, reason: unknown): Promise<boolean>;
  tryAgain(id: unknown): Promise<boolean>;
  startChild(given: unknown): Promise<unknown>;
  /** Like the method of `RunnableClass`, for the arguments that `startChild` adds to a template. */
  loadsModulesFrom?(args: readonly unknown[]): Promise<boolean>;
  restartChild(id: unknown): Promise<unknown>;
  terminateChild(id: unknown): Promise<unknown>;
  deleteChild(id: unknown): unknown;
  childSpec(id: unknown): unknown;
  whichChildren(): unknown[];
  countChildren(): ChildCounts;
}

const isAnyExit = isExit();

/**
 * Finds the EXIT of an already dead child in the supervisor's mailbox. Each message is scanned only once, because a
 * thousand `terminate_child` requests may be queued ahead of their thousand EXITs.
 */
export class WaitingExits {
  readonly #self: Self;
  /** The first EXIT of each process, by pid key. Null means that the EXIT has been claimed. */
  readonly #found: Map<string, ExitMessage | null> = new Map();
  #seen: WeakRef<NonNullable<MailMark>> | null = null;

  constructor(self: Self) {
    this.#self = self;
  }

  /** Returns the EXIT of a process. The message stays in the mailbox and is ignored when it is received. */
  claim({ key }: Pid): ExitMessage | null {
    const inner = innerOf(this.#self);
    const note = (message: unknown): message is never => {
      if (isAnyExit(message) && !this.#found.has(message.pid.key)) this.#found.set(message.pid.key, message);
      return false;
    };
    inner.takeFirst(note, this.#seen?.deref() ?? null);
    this.#seen = inner.mailLast && new WeakRef(inner.mailLast);
    const exit = this.#found.get(key) ?? null;
    if (exit !== null) this.#found.set(key, null);
    return exit;
  }

  /** Must be called for every EXIT that the supervisor receives. */
  wasClaimed({ key }: Pid): boolean {
    const isClaimed = this.#found.get(key) === null;
    this.#found.delete(key);
    return isClaimed;
  }
}

export function reportChild(
  self: Self,
  context: SupervisorReport['context'],
  reason: unknown,
  id: unknown,
  pid: Pid | undefined,
): void {
  if (!supervisorChannel.hasSubscribers) return;
  const { registeredName } = innerOf(self);
  supervisorChannel.publish({ supervisor: self.pid, registeredName, context, reason, child: { id, pid } });
}

/** OTP reports every exit of a permanent child, and only the abnormal exits of other children. */
export function isEndReported(restart: Restart, reason: unknown): boolean {
  return restart === 'permanent' || !isCleanExit(reason);
}

/** Whether a child that the supervisor stopped exited with an unexpected reason. */
export function isShutdownError(shutdown: Shutdown, restart: Restart, reason: unknown): boolean {
  if (shutdown === 'brutalKill') return reason !== Exit.killed;
  return !isCleanExit(reason) || (reason === Exit.normal && restart === 'permanent');
}
