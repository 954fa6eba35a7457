/**
 * Processes on every node of a benchmark cluster that acquire locks on request, for the handoff and contention cases.
 */
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import type { Pid, Self } from '../../runtime/index.ts';
import { Paxtor, withLock, type LockOptions, type Quorate } from '../../kv/index.ts';
import { driveFor } from './drive.ts';

export const HOLDER: Atom = nameAtom('holder');
/** Receives `[from, waiters, lengthMs]`, competes for one lock for that long, and replies with its number of grants. */
export const WAITERS: Atom = nameAtom('waiters');

/** `from` receives the pid of the holder, which releases the lock at its next message. */
export interface HoldRequest {
  readonly key: string;
  readonly takeover: NonNullable<LockOptions['takeover']>;
  readonly from: Pid;
}

export function serveHolders({ node }: Quorate): void {
  const hold = async (self: Self, { key, takeover, from }: HoldRequest): Promise<void> => {
    const held = await Paxtor.lock(key, { self, takeover });
    self.send(from, self.pid);
    await self.receive();
    await held.release();
  };
  const holder = node.spawn(async (self) => {
    for (;;) {
      const request = (await self.receive()) as HoldRequest;
      self.spawn((own) => hold(own, request));
    }
  });
  node.register(HOLDER, holder);
  const waiters = node.spawn(async (self) => {
    for (;;) {
      const [from, count, lengthMs] = (await self.receive()) as [Pid, number, number];
      const grants = await driveFor(lengthMs, count, () => withLock('contended', () => undefined));
      self.send(from, grants.length);
    }
  });
  node.register(WAITERS, waiters);
}
