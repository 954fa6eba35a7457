/**
 * A holder hears of the loss of its lock when its thread gets to it. One with a thread of its own may be in a loop that
 * never ends: so somebody outside of that thread sees to its end, the lock server, or its stand-in when that is gone.
 */
import { innerOf, nameAtom, nobodyOf, samePid, type Scheduler } from '../../runtime/internal.ts';
import { Exit, isDown, isPid, isTagged, tuple, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { tellTrouble } from '../server/cast.ts';
import { LOCK_STAND_IN, type AcquireCast, type WorksForCast } from './messages.ts';
import { leastTakeoverMs, type LockTimes } from './times.ts';
import { markInternal } from '../server/processes.ts';

/** `{holding, Client, Server, IsHolding}` */
const HOLDING: Atom = nameAtom('holding');

type Which = Pick<AcquireCast, 'pid' | 'id'>;

/** Those whose locks are lost, while they have time to stop. */
export class Losers {
  readonly #tickets: Set<string> = new Set();
  /** By the pids of holders, who works for them on another thread: they may be too busy to end him. */
  readonly #workers: Map<string, Pid> = new Map();

  addWorker({ holder, worker }: WorksForCast): void {
    this.#workers.set(holder.key, worker);
  }

  onEnded(holder: Pid): void {
    this.#workers.delete(holder.key);
  }

  /** `onStopped` comes after `stopMs`, and not while an isolated thread may work under the lock. */
  stop(server: Self, wish: AcquireCast, times: LockTimes, onStopped: () => void): void {
    const { scheduler: at } = innerOf(server);
    const { client, pid } = wish;
    const worker = this.#workers.get(pid.key);
    if (worker !== undefined) at.exit(nobodyOf(at), worker, Exit.kill);
    const heard = at.outside.isIsolated(client) ? endIfDeaf(at, client, times) : null;
    if (!samePid(pid, client)) this.#tickets.add(nameOf(wish));
    const onTime = (): void => {
      if (this.forget(wish) || (wish.isRole && !samePid(pid, client))) at.exit(nobodyOf(at), pid, Exit.kill);
      if (heard === null) onStopped();
      else void heard.then(onStopped);
    };
    at.env.setTimer(times.stopMs, onTime, true);
  }

  /** Who gave the lock up before he heard of the loss lives on; not a singleton's runner. False: it is none of them. */
  forget(which: Which): boolean {
    return this.#tickets.size > 0 && this.#tickets.delete(nameOf(which));
  }
}

function nameOf({ pid, id }: Which): string {
  return `${pid.key} ${id}`;
}

/** Resolves when the thread of that client has got to what was sent to it before, or is gone. */
async function endIfDeaf(at: Scheduler, client: Pid, times: LockTimes): Promise<void> {
  const { stopMs, takeoverMs } = times;
  const kill = (): void => {
    // a kill has a grace of its own, which may be longer than it is until the next holder
    if (at.outside.isAlive(client)) at.outside.enforceKill(client, (takeoverMs - leastTakeoverMs(times)) / 2);
    at.exit(nobodyOf(at), client, Exit.kill);
    tellTrouble(
      at,
      'lock_error',
      `an isolated process is killed: its lock is lost, and its thread was busy for ${stopMs} ms`,
    );
  };
  const timer = at.env.setTimer(stopMs, kill, true);
  await at.processInfo(client);
  timer.cancel();
}

/** By a client whose thread begins or ceases to have locks. */
export function tellStandIn(at: Scheduler, client: Pid, server: Pid, isHolding: boolean): void {
  const standIn = at.outside.isIsolated(client) ? at.whereis(LOCK_STAND_IN) : undefined;
  if (standIn !== undefined) at.send(client, standIn, tuple(HOLDING, client, server, isHolding));
}

/** The process `LOCK_STAND_IN`. */
export async function standInForLocks(self: Self, times: LockTimes): Promise<never> {
  markInternal(self);
  const { scheduler } = innerOf(self);
  const holders = new Map<string, readonly [client: Pid, server: Pid]>();
  const watched = new Set<string>();
  for (const isAnyDown = isDown(); ;) {
    const message = await self.receive();
    if (isTagged(message, HOLDING, 4) && isPid(message[1]) && isPid(message[2])) {
      const pids = [message[1], message[2]] as const;
      if (message[3] === true) holders.set(pids[0].key, pids);
      else holders.delete(pids[0].key);
      for (const pid of pids) if (!watched.has(pid.key) && watched.add(pid.key)) self.monitor(pid);
    } else if (isAnyDown(message)) {
      const { key } = message.object as Pid;
      watched.delete(key);
      holders.delete(key);
      for (const [client, server] of holders.values()) if (server.key === key) void endIfDeaf(scheduler, client, times);
    }
  }
}
