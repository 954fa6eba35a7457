/** Starts and stops the processes of a node that serve locks, leaders, singletons and `{ global }` names. */
import type { Pid, Self } from '../../runtime/index.ts';
import { innerOf, invalidArgument, onAbort, runProcess, type Scheduler } from '../../runtime/internal.ts';
import { Supervisor, type ChildSpec } from '../../supervisors/index.ts';
import { watchUnhosted } from '../actors/client/unhosted.ts';
import { PaxosRegisters } from '../backends/paxos.ts';
import { hostDefinedActors } from '../actors/actors.ts';
import { installGlobalNames } from '../coordination/global-names.ts';
import { LEASE_MS_DEFAULT, LEASE_MS_MIN } from '../coordination/leases/lease.ts';
import { callService } from '../coordination/lock-server/client.ts';
import { LOCK_BUCKET, LOCK_SERVER } from '../coordination/lock-server/messages.ts';
import { LockServer } from '../coordination/lock-server/server.ts';
import { registersAt } from '../coordination/registers.ts';
import { NAMES_SERVER } from '../coordination/singletons/messages.ts';
import { NamesServer } from '../coordination/singletons/names-server.ts';
import { externalStores } from './instances/store.ts';
import { asStoreError } from '../errors.ts';
import { markInternal } from '../servers/processes.ts';
import { incarnationAt } from './incarnation.ts';

export interface LockSettings {
  readonly leaseMs: number;
  /** Work under this node's locks can outlive its OS process, as the child of `quorate lock` can. */
  readonly leavesChildren?: boolean;
}

/** Every worker thread of a node loads this module first, to get `{ global }` names. */
export const GLOBAL_NAMES_ENTRY: string = new URL('./global-names-entry.js', import.meta.url).href;

/** @throws `badarg` */
export function readLeaseMs(operation: string, leaseMs: number = LEASE_MS_DEFAULT): number {
  if (Number.isSafeInteger(leaseMs) && leaseMs >= LEASE_MS_MIN) return leaseMs;
  throw invalidArgument(operation, 'leaseMs', `a whole number of milliseconds from ${LEASE_MS_MIN}`, leaseMs);
}

/** The child spec of the lock server. It must run on the system thread, and start after the bucket `LOCK_BUCKET`. */
export function lockServerSpec({ leaseMs, leavesChildren = false }: LockSettings): ChildSpec {
  const start = (self: Self): Promise<Pid> => {
    const at = innerOf(self).scheduler;
    const store = externalStores.get(at);
    const args =
      store === undefined
        ? { registers: new PaxosRegisters(at, LOCK_BUCKET), leaseMs, incarnation: incarnationAt(at, leavesChildren) }
        : {
            registers: store.backend,
            leaseMs,
            incarnation: incarnationAt(at, leavesChildren, (node) => store.instances.isOnThisMachine(node)),
            permanentAfterMs: Math.max(0, store.leasesFromMs - at.env.now()),
          };
    return LockServer.startLink(args, { self, name: LOCK_SERVER });
  };
  return { id: LOCK_SERVER.name, start };
}

/**
 * Starts the actor hosts and the names server on the application's thread, unless they are running. They end with the
 * node.
 */
export async function startNames(at: Scheduler): Promise<void> {
  hostDefinedActors(at);
  await registersAt(at).loadInsertStatement();
  if (at.whereis(NAMES_SERVER) !== undefined) return;
  await runProcess(at, async (self) => {
    const start = (supervisor: Self): Promise<Pid> => {
      markInternal(supervisor);
      onAbort(supervisor.signal, installGlobalNames());
      return NamesServer.startLink(null, { self: supervisor, name: NAMES_SERVER });
    };
    const supervisor = await Supervisor.startLink({ children: [{ id: NAMES_SERVER.name, start }] }, { self });
    self.unlink(supervisor);
    watchUnhosted(at, (at.find(supervisor) as Self).signal);
  });
}

/**
 * Lets the work under this node's locks finish, stops its singletons, and releases its lease. If locks are still in use
 * after a bounded time, it calls `onInUse` and continues to wait.
 */
export async function drainLocks(at: Scheduler, onInUse?: () => Promise<void>): Promise<void> {
  try {
    if ((await callService(at, { kind: 'drain' }, Infinity)).length > 0) await onInUse?.();
    await callService(at, { kind: 'finish' }, Infinity);
  } catch (error) {
    asStoreError(error);
  }
}
