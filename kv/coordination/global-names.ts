/**
 * `{ global: name }`: a process name that is unique in the cluster. The name is a lock that the process holds, so a
 * process that loses its node's lease exits with `{lock_lost, Name}` before another process can register the name.
 * Lookups are linearizable reads. Without a quorum, lookups and starts reject with `no_quorum`, and casts are dropped
 * and logged.
 */
import { Exit, type Pid, type Self } from '../../runtime/index.ts';
import { describeValue, innerOf, messageOf, type Scheduler } from '../../runtime/internal.ts';
import { sendAs, sendInOrder, setGlobalRegistry } from '../../supervisors/start/names.ts';
import { stateOfHolder } from '../../supervisors/start/start.ts';
import type { RegisterKey } from '../backends/registers.ts';
import { KeyMap } from '../key-map.ts';
import { STOPPING } from '../servers/casts.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { pause } from '../waiting.ts';
import { acquire } from './locks/acquire.ts';
import type { LockHold } from './locks/hold.ts';
import { lockLostReason } from './locks/process-lock.ts';
import { log } from './log-messages.ts';
import { currentHolder } from './lock-server/client.ts';
import { LOCK_SERVER } from './lock-server/messages.ts';
import { lockKey } from './lock-server/queue.ts';

/** How long a registration waits for the release of a name whose holder has exited. */
const RELEASE_MS = 5000;
const POLL_MS = 20;
const OPERATION = '{ global }';

const holdsOf: WeakMap<Self, Map<RegisterKey, LockHold>> = new WeakMap();
let installations = 0;

/** Makes the store the registry of `{ global }` names on this thread, until the returned function is called. */
export function installGlobalNames(): () => void {
  if (installations++ === 0) setGlobalRegistry({ whereis, register, unregister, send });
  return () => void (--installations === 0 && setGlobalRegistry(undefined));
}

async function whereis(name: unknown): Promise<Pid | undefined> {
  const at = currentScheduler();
  if (isStopping(at) && at.whereis(LOCK_SERVER) === undefined) return undefined;
  const pid = (await currentHolder(at, lockKey(OPERATION, 'global', name)))?.pid;
  return pid?.nodeAtom === at.nodeName && !at.isAlive(pid) ? undefined : pid;
}

function send(name: unknown, cast: unknown, self: Self): void {
  const at = innerOf(self).scheduler;
  sendInOrder(self, { global: name }, cast, sendAs(self), (error) =>
    log(at, { code: 'singleton_cast_lost', key: describeValue({ global: name }), detail: messageOf(error) }),
  );
}

async function register(name: unknown, self: Self): Promise<boolean> {
  const at = innerOf(self).scheduler;
  const key = lockKey(OPERATION, 'global', name);
  const onLost = (): void => innerOf(self).end(isStopping(at) ? Exit.shutdown : lockLostReason(name));
  const acquisition = { operation: OPERATION, kind: 'global', name, owner: self, mode: 'ifAvailable', onLost } as const;
  do {
    const hold = await acquire(at, acquisition).catch((error: unknown) => {
      // A supervisor restarts a server that has lost its name to the shutdown. It must not use up its restarts on that.
      if (isStopping(at)) return new Promise<never>(() => undefined);
      throw error;
    });
    if (hold === null) continue;
    while (hold.isUnconfirmed) await hold.nextVerdict();
    holdsOf.set(self, (holdsOf.get(self) ?? new KeyMap<LockHold>()).set(key, hold));
    return true;
  } while (await becomesFree(at, key));
  return false;
}

/** Waits for a holder that has exited or is unreachable. Resolves to false if the name stays taken. */
async function becomesFree(at: Scheduler, key: RegisterKey): Promise<boolean> {
  const holder = await currentHolder(at, key);
  if (holder === null) return true;
  const state = await stateOfHolder(at, holder.pid);
  const deadlineMs = at.env.now() + { there: 0, ended: RELEASE_MS + holder.leaseMs, lost: 1.5 * holder.leaseMs }[state];
  for (; at.env.now() < deadlineMs; await pause(at.env, POLL_MS))
    if ((await currentHolder(at, key))?.token !== holder.token) return true;
  return false;
}

async function unregister(name: unknown, self: Self): Promise<void> {
  const [holds, key] = [holdsOf.get(self), lockKey(OPERATION, 'global', name)];
  const hold = holds?.get(key);
  holds?.delete(key);
  await hold?.release();
}

function isStopping(at: Scheduler): boolean {
  return at.whereis(STOPPING) !== undefined;
}
