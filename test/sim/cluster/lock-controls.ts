/** Negative controls of locks: the rules 10.1 to 10.12 of PROTOCOL.md, each switched off. */
import type { ClusterControl } from './controls.ts';

function control(name: string, rule: string, module: string, from: string, to: string): ClusterControl {
  return { name, rule, scenario: 'cluster/lock-takeovers', seedsMax: 20, replacements: [{ module, from, to }] };
}

export const LOCK_CONTROLS: readonly ClusterControl[] = [
  {
    ...control(
      'steps-alike',
      '10.1: tickets that are queued by one change have lives of their own',
      'kv/paxos/tickets',
      'proposer - (steps.length - 1 - i)',
      'proposer',
    ),
    scenario: 'cluster/lock-crowds',
  },
  control(
    'lost-connection-counts',
    '10.4: a node that is not heard keeps its locks for the takeover time',
    'kv/bucket/acceptor/ticket-watch',
    'if (!isLost || one.ticket.isFenced)',
    'if (true)',
  ),
  {
    ...control(
      'next-server-counts',
      '10.4: the beats of a later lock server of a node keep no ticket of the one before',
      'kv/bucket/acceptor/ticket-watch',
      'const peer = this.#peers.get(from.key);',
      'for (const one of this.#peers.values()) if (placeOf(one.server) === placeOf(from)) one.heardMs = this.#clockMs; ' +
        'const peer = this.#peers.get(from.key);',
    ),
    scenario: 'cluster/lock-servers',
  },
  control(
    'base-of-one',
    '10.5: a holder goes on only while a quorum hears its node',
    'kv/locks/pulse',
    'times[quorumSize(config.size) - 1]',
    'times[0]',
  ),
  {
    // only where answers take long
    ...control(
      'base-by-answers',
      '10.5: a beat counts from when it was sent, and not from when it was answered',
      'kv/locks/pulse',
      'this.#sentMs.get(number)',
      '[...this.#sentMs.values()].at(-1)',
    ),
    seedsMax: 60,
  },
  control(
    'holders-go-on',
    '10.6: a holder stops when no quorum has heard its node for the fence time',
    'kv/locks/holds',
    "this.#lose(entry, 'silence');\n            // it is given back",
    'null;\n            // it is given back',
  ),
  control(
    'doubts-untold',
    '10.7: a member that has given a ticket up says so, and its answers do not count for it any more',
    'kv/bucket/acceptor/ticket-watch',
    'return this.#shared.table.doubts.get(placeOf(from))?.lives ?? [];',
    'return [];',
  ),
  control(
    'answers-of-all-epochs',
    '10.8: in another configuration all members have to answer anew',
    'kv/locks/pulse',
    'config.members.map(() => -Infinity)',
    'config.members.map(() => nowMs)',
  ),
  control(
    'no-stop-time',
    '10.9: the next one waits also for the time that it takes to stop the holder',
    'kv/locks/times',
    'stopMs * (1 - CLOCK_ERROR ** 2)',
    '0',
  ),
  {
    ...control(
      'true-clocks',
      '10.9: the next one waits for the slowest clock that a holder may have',
      'kv/locks/times',
      'const CLOCK_ERROR = 0.01;',
      'const CLOCK_ERROR = 0;',
    ),
    seedsMax: 60,
  },
  {
    ...control(
      'guards-forgotten',
      '10.10: a key refuses who comes with a lower token than the one that it remembers',
      'kv/paxos/guard',
      '(known.lock !== guard.lock || guard.token < known.token)',
      'known.lock !== guard.lock',
    ),
    scenario: 'cluster/locks',
  },
  {
    ...control(
      'restarts-at-once',
      '10.11: members that have forgotten all tickets wait until their holders have stopped',
      'kv/membership/planner',
      'delayMs: takeoverMs',
      'delayMs: 0',
    ),
    scenario: 'cluster/memory-reset',
  },
  {
    ...control(
      'holders-make-way',
      '10.12: a ticket that has got the lock meanwhile does not make way',
      'kv/locks/changes',
      'ticket.token === null && isLate(ticket)',
      'isLate(ticket)',
    ),
    scenario: 'cluster/lock-crowds',
    seedsMax: 60,
  },
];
