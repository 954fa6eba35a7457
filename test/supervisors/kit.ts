/** Helpers for the tests in this directory: a single-threaded scheduler and a log that tests can wait on. */
import { after } from 'node:test';
import { realEnv } from '../../runtime/env.ts';
import { releaseDefaultScheduler, setDefaultScheduler } from '../../runtime/node/default-scheduler.ts';
import { createScheduler } from '../../runtime/process/process.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Exit } from '../../runtime/term/exit-reason.ts';
import { isTagged } from '../../runtime/term/tuple.ts';

export interface TestNode {
  /** Runs `fn` in a new process that traps exits, and settles with its result. */
  run<T>(fn: (self: Self) => Promise<T>): Promise<T>;
}

/** Creates a scheduler and makes it the default one. Call it at the top level to share it among a file's tests. */
export function createTestNode(): TestNode {
  const scheduler = createScheduler({ nodeName: nameAtom('test@127.0.0.1'), creation: 1, env: realEnv });
  setDefaultScheduler(scheduler);
  after(() => {
    scheduler.stop(Exit.shutdown);
    releaseDefaultScheduler(scheduler);
  });
  return {
    run: (fn) =>
      new Promise((resolve, reject) => {
        scheduler.spawn((self) => fn(self).then(resolve, reject), { trapExit: true });
      }),
  };
}

/** Collects lines from processes and lets a test wait for them. */
export interface Log {
  readonly lines: string[];
  add(line: string): void;
  /** Resolves when the log has `count` lines. Rejects after ten seconds. */
  until(count: number): Promise<string[]>;
}

export function createLog(): Log {
  const lines: string[] = [];
  let changed = (): void => undefined;
  return {
    lines,
    add(line) {
      lines.push(line);
      changed();
    },
    async until(count) {
      const endsAt = realEnv.now() + 10_000;
      while (lines.length < count) {
        const left = endsAt - realEnv.now();
        if (left <= 0) throw new Error(`waited for ${count} lines, got ${JSON.stringify(lines)}`);
        await new Promise<void>((resolve) => {
          const timer = realEnv.setTimer(left, resolve);
          changed = () => {
            timer.cancel();
            resolve();
          };
        });
      }
      return lines;
    },
  };
}

/** Returns the message of the error in the exit reason `{Error, Stack}` of a crashed process. */
export function crashMessage(reason: unknown): string | undefined {
  const [why] = isTagged(reason, (reason as readonly unknown[])[0], 2) ? (reason as readonly unknown[]) : [];
  return why instanceof Error ? why.message : undefined;
}
