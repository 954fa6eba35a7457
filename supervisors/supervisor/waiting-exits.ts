/**
 * The EXITs that wait in a supervisor's mailbox, for who ends a child that turns out to be gone. Each mail is looked at
 * once, however many ask: a thousand `terminate_child` may stand before the thousand EXITs.
 */
import { innerOf } from '../../runtime/process/inner.ts';
import { isExit, type ExitMessage } from '../../runtime/process/message.ts';
import type { MailMark } from '../../runtime/process/receiver.ts';
import type { Self } from '../../runtime/process/self.ts';
import type { Pid } from '../../runtime/term/pid.ts';

const isAnyExit = isExit();

export class WaitingExits {
  readonly #self: Self;
  /** By the key of the pid, the first of each; null: it was claimed. */
  readonly #found: Map<string, ExitMessage | null> = new Map();
  #seen: WeakRef<NonNullable<MailMark>> | null = null;

  constructor(self: Self) {
    this.#self = self;
  }

  /** That EXIT stays in the mailbox, and means nothing any more. */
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

  /** For each EXIT that is received. */
  wasClaimed({ key }: Pid): boolean {
    const isClaimed = this.#found.get(key) === null;
    this.#found.delete(key);
    return isClaimed;
  }
}
