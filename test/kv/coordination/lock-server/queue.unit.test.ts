/** Properties of the pure function that changes the queue of a lock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { KEEP, MISSING, type RegisterState } from '../../../../kv/backends/registers.ts';
import type { LeaseStatus } from '../../../../kv/coordination/leases/lease-watcher.ts';
import {
  applyUpdate,
  isAbandoned,
  queueChange,
  readQueue,
  SHARED,
  type AcquireMode,
  type QueueEntry,
  type QueueUpdate,
} from '../../../../kv/coordination/lock-server/queue.ts';
import { atom, Pid } from '../../../../runtime/index.ts';
import { times } from '../../../kit/soak.ts';

const PID = new Pid(atom('n1@127.0.0.1'), 1, 0, 1);
const LEASES = ['a', 'b', 'c'];

const arbitraryStep = fc.record({
  lease: fc.constantFrom(...LEASES),
  added: fc.array(
    fc.record({
      mode: fc.constantFrom<AcquireMode>('wait', 'wait', 'wait', 'wait', 'ifAvailable', 'steal'),
      permits: fc.constantFrom(1, 2, 3, SHARED),
      isFenced: fc.boolean(),
    }),
    { maxLength: 3 },
  ),
  /** Positions among the entries of the lease. */
  released: fc.array(fc.nat(3), { maxLength: 2 }),
  failed: fc.option(
    fc.tuple(fc.constantFrom(...LEASES), fc.constantFrom<LeaseStatus>('suspected', 'expired', 'unknown')),
  ),
});

type Step = typeof arbitraryStep extends fc.Arbitrary<infer T> ? T : never;

interface Transition {
  readonly before: readonly QueueEntry[];
  readonly after: readonly QueueEntry[];
  readonly update: QueueUpdate;
  /** The register after the update. */
  readonly stored: RegisterState;
  readonly version: number;
}

function entryOf(lease: string, id: number, more: Partial<QueueEntry> = {}): QueueEntry {
  return { lease, id, pid: PID, permits: 1, isFenced: false, sinceMs: 0, token: null, data: null, stay: null, ...more };
}

/** Ids increase in the order of the requests, across all leases. */
function updateOf(
  { lease, added, released, failed }: Step,
  before: readonly QueueEntry[],
  version: number,
): QueueUpdate {
  const requests = new Map<number, { entry: QueueEntry; mode: AcquireMode | null }>();
  for (const [i, entry] of before.filter((one) => one.lease === lease).entries())
    if (!released.includes(i)) requests.set(entry.id, { entry: { ...entry, token: null }, mode: null });
  for (const [i, { mode, ...more }] of added.entries()) {
    const entry = entryOf(lease, 10 * version + i, more);
    if (mode !== 'steal' || i === 0) requests.set(entry.id, { entry, mode });
  }
  return { lease, requests, statusOf: (id) => (id === failed?.[0] ? failed[1] : 'live'), systemMs: version };
}

function forAllTransitions(check: (transition: Transition) => void): void {
  const run = (steps: Step[]): void => {
    let stored: RegisterState = MISSING;
    for (const [i, step] of steps.entries()) {
      const before = readQueue(stored);
      const version = i + 1;
      const update = updateOf(step, before, version);
      const bytes = queueChange(update, false)(stored);
      if (bytes !== KEEP) stored = { bytes, version };
      check({ before, after: readQueue(stored), update, stored, version });
    }
  };
  fc.assert(fc.property(fc.array(arbitraryStep, { maxLength: 30, size: 'max' }), run), { numRuns: times(1800) });
}

const holdersOf = (queue: readonly QueueEntry[]): QueueEntry[] => queue.filter(({ token }) => token !== null);
const waitersOf = (queue: readonly QueueEntry[]): QueueEntry[] => queue.filter(({ token }) => token === null);
const find = (queue: readonly QueueEntry[], id: number): QueueEntry | undefined => queue.find((one) => one.id === id);
const fit = (holders: readonly QueueEntry[]): boolean => holders.every(({ permits }) => holders.length <= permits);
const hasSteal = ({ requests }: QueueUpdate): boolean => [...requests.values()].some(({ mode }) => mode === 'steal');

function checkPermits({ after }: Transition): void {
  assert.ok(fit(holdersOf(after)));
}

function checkProgress({ after }: Transition): void {
  const [next] = waitersOf(after);
  assert.ok(next === undefined || !fit([...holdersOf(after), next]));
}

function checkOrder({ before, after, update }: Transition): void {
  const waiting = waitersOf(after).map(({ id }) => id);
  assert.ok(waiting.every((id, i) => id > (waiting[i - 1] ?? 0)));
  for (const { id } of holdersOf(after))
    if (find(holdersOf(before), id) === undefined && update.requests.get(id)?.mode !== 'steal')
      assert.ok(id < (waiting[0] ?? Infinity));
}

function checkTokens({ before, after, version }: Transition): void {
  for (const { id, token } of after) assert.equal(token, find(before, id)?.token ?? (token === null ? null : version));
}

function checkRemovals({ before, after, update }: Transition): void {
  for (const { lease, id, token, isFenced } of before) {
    const status = update.statusOf(lease);
    const isRemoved =
      lease === update.lease
        ? !update.requests.has(id)
        : status === 'expired' || (status === 'suspected' && isFenced && token !== null);
    assert.equal(find(after, id) === undefined, isRemoved || (hasSteal(update) && token !== null));
  }
}

function checkModes({ after, update }: Transition): void {
  for (const [id, { mode }] of update.requests) {
    if (mode === 'wait') assert.ok(find(after, id));
    if (mode === 'ifAvailable') assert.equal(find(waitersOf(after), id), undefined);
    if (mode === 'steal') assert.ok(find(holdersOf(after), id));
  }
}

function checkIdempotence({ after, stored, update }: Transition): void {
  // A fenced waiter of a suspected lease may be removed once it has been granted.
  if (after.some((entry) => entry.lease !== update.lease && isAbandoned(entry, update.statusOf(entry.lease)))) return;
  assert.equal(queueChange(update, false)(stored), KEEP);
}

const [held, waiting] = [entryOf('a', 1, { token: 1 }), entryOf('b', 2)];
const idle: QueueUpdate = { lease: 'c', requests: new Map(), statusOf: () => 'live', systemMs: 0 };
const asking = (mode: AcquireMode): QueueUpdate => ({
  ...idle,
  requests: new Map([[3, { entry: entryOf('c', 3), mode }]]),
});

/** Each property with a transition that violates it. */
const PROPERTIES: [name: string, check: (transition: Transition) => void, broken: Partial<Transition>][] = [
  ['holders never exceed the permits of any holder', checkPermits, { after: [held, { ...waiting, token: 2 }] }],
  ['the first waiter is granted as soon as it fits', checkProgress, { after: [waiting] }],
  ['requests are granted in FIFO order', checkOrder, { after: [entryOf('c', 3, { token: 2 }), waiting] }],
  ['a token is the version of its grant and never changes', checkTokens, { after: [{ ...held, token: 2 }] }],
  ['only a release, a failed lease or a steal removes an entry', checkRemovals, { after: [waiting] }],
  ['ifAvailable and steal never wait', checkModes, { update: asking('ifAvailable'), after: [held, entryOf('c', 3)] }],
  ['an update that is applied again writes nothing', checkIdempotence, { update: asking('wait') }],
];

for (const [name, check, broken] of PROPERTIES) {
  test(name, () => {
    const unchanged = { before: [held, waiting], after: [held, waiting], update: idle, stored: MISSING, version: 2 };
    check(unchanged);
    assert.throws(() => check({ ...unchanged, ...broken }), assert.AssertionError);
    forAllTransitions(check);
  });
}

test('ifAvailable does not overtake a waiter, although the holders would tolerate it', () => {
  const queue = [{ ...held, permits: SHARED }, waiting];
  const requests = new Map([[3, { entry: entryOf('c', 3, { permits: SHARED }), mode: 'ifAvailable' as const }]]);
  assert.deepEqual(applyUpdate(queue, { ...idle, requests }), queue);
  assert.equal(holdersOf(applyUpdate(queue.slice(0, 1), { ...idle, requests })).length, 2);
});

test('an empty queue deletes its register, and mustWrite writes a queue that has not changed', () => {
  const stored = { bytes: queueChange(asking('wait'), false)(MISSING) as string, version: 7 };
  assert.equal(queueChange(idle, false)(stored), null);
  assert.equal(queueChange(idle, false)(MISSING), KEEP);
  assert.equal(queueChange(idle, true)(MISSING), null);
  const rewritten = { bytes: queueChange(asking('wait'), true)(stored) as string, version: 8 };
  assert.deepEqual(readQueue(rewritten), [entryOf('c', 3, { token: 7 })]);
});
