/** Negative controls of leases and locks. Each one breaks a rule of PROTOCOL.md, 10. */
import type { ClusterControl } from './controls.ts';

type Patch = readonly [module: string, from: string, to: string];

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([module, from, to]) => ({ module: `kv/${module}`, from, to }));
  return { name, rule, scenario: `cluster/${scenario}`, replacements };
}

const OWN_LEASE = 'coordination/leases/own-lease';
const WATCHER = 'coordination/leases/lease-watcher';

export const LOCK_CONTROLS: readonly ClusterControl[] = [
  control('no-margin', 'a lease outlasts its deadline by the clock error and the stop time', 'locks/takeovers', [
    'coordination/leases/lease',
    'validMs: 0.88',
    'validMs: 1',
  ]),
  control(
    'wait-from-send',
    'the wait for an expiry starts when the read has returned',
    'locks/backend',
    [WATCHER, 'const state = await', 'const sentMs = this.#env.now(), state = await'],
    [WATCHER, 'leaseIn(state))', 'leaseIn(state), sentMs)'],
    [WATCHER, '#observe(id, version, record) {', '#observe(id, version, record, sentMs) {'],
    [WATCHER, 'seenAtMs: this.#env.now()', 'seenAtMs: sentMs ?? this.#env.now()'],
  ),
  control('shutdown-hands-over', 'a shutdown takes no lock from a function that still runs', 'locks/shutdowns', [
    'coordination/lock-server/server',
    'spec.owner !== null',
    'true',
  ]),
  control('deadline-from-reply', 'a deadline counts from when the renewal was sent', 'locks/backend', [
    OWN_LEASE,
    'return this.#lose(term);\n            this.#extend(term, deadline);',
    'return this.#lose(term);\n            this.#extend(term, new Deadline(this.#env, validMs));',
  ]),
  // The read before the expiry makes the same comparison, so this control removes both.
  control(
    'expiry-unconditional',
    'a lease is expired only if it still has the version that was seen',
    'locks/backend',
    [WATCHER, 'swap(leaseKey(id), version, null,', 'change(leaseKey(id), () => null,'],
    [WATCHER, 'await this.#read(id);', ''],
  ),
  control('renewal-revives', 'a renewal does not create an expired lease again', 'locks/backend', [
    OWN_LEASE,
    'current.bytes ?? KEEP',
    'current.bytes ?? bytesOf(this.#record())',
  ]),
  control('sleep-unnoticed', 'a deadline also counts the time that the machine has slept', 'locks/takeovers', [
    'coordination/leases/lease',
    'this.#atSystemMs - leaseClock(this.#env)',
    'Infinity',
  ]),
  control('own-duration', 'a watcher waits for the duration that the lease states', 'locks/takeovers', [
    WATCHER,
    'const { leaseMs } = record;',
    'const leaseMs = 1000;',
  ]),
  control(
    'releases-early',
    'a node that shuts down releases its lease after its holders have stopped',
    'locks/backend',
    [
      'coordination/lock-server/server',
      'const notified = new Set();',
      'const notified = new Set(); await this.#lease.release();',
    ],
  ),
  control('no-forced-write', 'the change after an unknown outcome always writes', 'locks/backend', [
    'coordination/lock-server/lock-table',
    'queue.isUncertain || needsTokens',
    'needsTokens',
  ]),
  control('process-continues', 'a process that has lost its lock exits', 'locks/takeovers', [
    'coordination/locks/process-lock',
    'innerOf(self).end(lockLostReason(name))',
    'undefined',
  ]),
  control('global-continues', 'a process that has lost its { global } name exits', 'locks/role-takeovers', [
    'coordination/global-names',
    'innerOf(self).end(',
    'void (',
  ]),
  control('singleton-continues', 'a singleton that has lost its lock is ended', 'locks/role-takeovers', [
    'coordination/singletons/runner',
    'this.#tree.endNow(lockLostReason(name));',
    'return;',
  ]),
  control('suspicion-expires', 'only a fenced holder is removed before its lease has expired', 'locks/takeovers', [
    'coordination/lock-server/queue',
    "'suspected' && isFenced",
    "'suspected'",
  ]),
  control('queue-jumped', 'requests are granted in FIFO order', 'locks/calm', [
    'coordination/lock-server/queue',
    'queue.push(entry);',
    'queue.splice(queue.filter(({ token }) => token !== null).length, 0, entry);',
  ]),
  control(
    'waiters-sleep',
    'a waiter learns of its grant promptly, from a hint or an early poll',
    'locks/calm',
    ['backends/follower', 'version <= this.state.version', 'true'],
    ['coordination/lock-server/lock-table', 'Math.min(POLL_MS_MIN * 2 ** quietPolls, slowestMs)', 'slowestMs'],
  ),
  control('stay-unreserved', '10.10: a stay lends no token above the version that it has seen', 'locks/stays', [
    'coordination/lock-server/stay',
    'this.#tokenMax = version;',
    'this.#tokenMax = Infinity;',
  ]),
  control('stay-unrecalled', '10.11: a request that does not wait recalls a stay', 'locks/stays', [
    'coordination/lock-server/lock-table',
    'stayIn(entries, queue.recalledToken)',
    'null',
  ]),
  control('stay-forgets-holder', '10.9: a stay that ends leaves its entry to the borrower', 'locks/stays', [
    'coordination/lock-server/lock-table',
    'id: stay.entry.id, isBorrowed',
    'isBorrowed',
  ]),
  control('guards-forgotten', 'a key refuses a write with a lower token than it remembers', 'locks/calm', [
    'paxos/fencing',
    '(known.lock !== fencing.lock || fencing.token < known.token)',
    'known.lock !== fencing.lock',
  ]),
  control('restarts-at-once', 'members that have lost all leases wait until the holders have stopped', 'memory-reset', [
    'membership/planner',
    'delayMs: leaseMs',
    'delayMs: 0',
  ]),
];
