/**
 * Names that one process in the whole cluster has, `{ global: name }`, on the store: a name is a key of the bucket of
 * locks whose value is the pid.
 *
 * The key is bound to a keeper, a process on the holder's thread that ends with the holder or when the name is given
 * back; so a name can be free before its holder has ended, which a start that is refused needs. Lookups are
 * linearizable reads and cost what a `get` does; OTP's `global` reads a table of its own node, which may be behind.
 * Without a quorum lookups and starts reject with `no_quorum`, casts are lost.
 *
 * Not promised: a holder that is cut off from a majority, at once or one after the other, loses its name, as every key
 * bound to a pid goes, and is not told; monitor what must not run twice, or lock it.
 */
import { describeValue, equalTerms, nameAtom, renderError, scheduler, sleep, tuple2 } from '../../runtime/internal.ts';
import { Exit, isDown, isPid, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import type { NameRegistry } from '../../supervisors/index.ts';
import { setGlobalRegistry } from '../../supervisors/start/names.ts';
import { stateOfHolder, type HolderState } from '../../supervisors/start/start.ts';
import { StoreError } from '../errors.ts';
import { NODE_ERRORS } from './error-messages.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import type { Failed, Refused } from '../operations/results.ts';
import { PaxosKV } from '../keys/paxos-kv.ts';
import { markInternal } from '../server/processes.ts';

/** Sets up the names in worker threads. */
export const GLOBAL_NAMES_ENTRY: string = new URL('./global-names-entry.js', import.meta.url).href;

const GLOBAL: Atom = nameAtom('$global');

/** The key of a name, among locks and singletons. */
export function globalKey(name: unknown): unknown {
  return tuple2(GLOBAL, name);
}

/**
 * How long a name may take to be free that its holder has given back, or whose holder is as it is seen from here. The
 * members agree on it within milliseconds; they may still reach a node that this one has lost.
 */
const FREED_WITHIN_MS = 5000;
const PATIENCE_MS: Readonly<Record<HolderState, number>> = { there: 0, ended: FREED_WITHIN_MS, lost: 1000 };
const LOOK_AGAIN_MS = 2;

const NO_PID = {
  error: 'write_once',
  outcome: 'not-applied',
  message: 'its key holds something that is no pid',
} as const;

interface Keeping {
  readonly name: unknown;
  readonly keeper: Pid;
}

/** Of processes of this thread that have names. */
const kept: WeakMap<Self, Keeping[]> = new WeakMap();

const globalNames: NameRegistry = { whereis, register, unregister };

let installed = 0;

/** Makes `{ global }` names of this thread those of the store, until as many have called `removeGlobalNames`. */
export function installGlobalNames(): void {
  if (installed === 0) setGlobalRegistry(globalNames);
  installed += 1;
}

export function removeGlobalNames(): void {
  installed -= 1;
  if (installed === 0) setGlobalRegistry(undefined);
}

async function holderOf(name: unknown): Promise<Pid | undefined> {
  const found = await PaxosKV.get(globalKey(name), { bucket: LOCK_BUCKET });
  if (found.ok) return isPid(found.value) ? found.value : undefined;
  if (found.error === 'not_found') return undefined;
  throw refused('find', name, found);
}

/** A holder of this node that has ended is none, although the members may not have agreed on it yet. */
async function whereis(name: unknown): Promise<Pid | undefined> {
  const holder = await holderOf(name);
  return holder === undefined || isKnownDead(holder) ? undefined : holder;
}

function isKnownDead(pid: Pid): boolean {
  const own = scheduler();
  return pid.nodeAtom === own.nodeName && !own.isAlive(pid);
}

/** Rejects with a StoreError, by the code that a put fails with. */
function register(name: unknown, self: Self): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const owner = self.pid;
    const keeper = self.spawn(async (own) => {
      markInternal(own);
      const isOwnerDown = isDown(own.monitor(owner));
      own.signal.addEventListener('abort', () =>
        reject(refused('register', name, { error: 'unknown', outcome: 'unknown', message: 'its keeper was ended' })),
      );
      try {
        if (!(await take(name, owner, own.pid))) return resolve(false);
      } catch (error) {
        return reject(error as Error);
      }
      remember(self, { name, keeper });
      resolve(true);
      await own.receive(isOwnerDown);
    });
  });
}

/** Whether the cluster chose this holder. Waits for a name whose holder has ended, or was lost with its node. */
async function take(name: unknown, owner: Pid, keeper: Pid): Promise<boolean> {
  const own = scheduler();
  let former = '';
  let deadline = 0;
  for (;;) {
    const put = await PaxosKV.put(globalKey(name), owner, { bucket: LOCK_BUCKET, pid: keeper });
    if (!put.ok) throw refused('register', name, put);
    const holder = put.value;
    if (!isPid(holder)) throw refused('register', name, NO_PID);
    if (owner.equals(holder)) return true;
    if (former !== holder.key) {
      former = holder.key;
      deadline = own.env.now() + PATIENCE_MS[await stateOfHolder(own, holder)];
    }
    if (own.env.now() >= deadline) return false;
    await sleep(scheduler().env, LOOK_AGAIN_MS);
  }
}

/** Resolves when the name is free, or without a quorum: then it goes later. */
async function unregister(name: unknown, self: Self): Promise<void> {
  const all = kept.get(self) ?? [];
  const found = all.findIndex((one) => equalTerms(one.name, name));
  const [keeping] = found < 0 ? [] : all.splice(found, 1);
  if (keeping === undefined) return;
  self.exit(keeping.keeper, Exit.kill);
  const deadline = scheduler().env.now() + FREED_WITHIN_MS;
  while (self.pid.equals(await holderOf(name).catch(() => undefined)) && scheduler().env.now() < deadline)
    await sleep(scheduler().env, LOOK_AGAIN_MS);
}

function remember(self: Self, keeping: Keeping): void {
  const all = kept.get(self);
  if (all === undefined) kept.set(self, [keeping]);
  else all.push(keeping);
}

function refused(operation: string, name: unknown, why: Omit<Failed, 'ok'> | Refused): StoreError {
  const fields = { operation, name: describeValue(name), why: why.message };
  // The code and the outcome are those of the store operation that failed.
  const { message, details } = renderError(NODE_ERRORS, 'global_name_failed', fields);
  return new StoreError(why.error, 'outcome' in why ? why.outcome : 'not-applied', message, { details });
}
