/**
 * Checks the invariants of the protocol (PROTOCOL.md, 9). The checker sees every offer, acceptance, observation and
 * configuration, and throws a `Violation` at the first one that breaks an invariant. history.ts checks the results
 * that clients see.
 */
import { historyOf, newestChange } from '../../kv/paxos/change.ts';
import { compareBallots, describeBallot, isLower, isZero, sameBallot, ZERO } from '../../kv/paxos/ballot.ts';
import { quorumSize } from '../../kv/paxos/quorum.ts';
import { isReset, transferQuorum } from '../../kv/paxos/transfer.ts';
import { describeCell } from './describe.ts';
import type { Acceptor } from '../../kv/paxos/acceptor.ts';
import type {
  Ballot,
  Cell,
  Config,
  Entry,
  Member,
  Key,
  RegisterReply,
  RegisterRequest,
} from '../../kv/paxos/messages.ts';

export class Violation extends Error {}

/** Returns the message of a violation. Any other error also counts as a violation, and is reported with its stack. */
export function violationOf(error: unknown): string {
  return error instanceof Violation ? error.message : `${String(error)}\n${(error as Error).stack ?? ''}`;
}

/**
 * Checks that every change of a key has a higher version than all changes before it (9.11). `chosen` is in ballot
 * order. Returns the violation, or null. A reset may have lost the earlier versions.
 */
export function findStaleVersion(
  chosen: readonly { readonly b: Ballot; readonly cell: Cell }[],
  configs: readonly Config[],
): string | null {
  const written = chosen.filter(({ cell }) => !isZero(newestChange(cell)));
  for (const [i, { b, cell }] of written.entries()) {
    const earlier = written[i - 1];
    if (earlier === undefined) continue;
    if (configs.some(({ resetEpoch }) => earlier.b.epoch < resetEpoch && resetEpoch <= b.epoch)) continue;
    const [from, to] = [newestChange(earlier.cell), newestChange(cell)];
    if (!sameBallot(from, to) && to.round <= from.round)
      return `the version did not increase from ${describeBallot(from)} to ${describeBallot(to)}`;
  }
  return null;
}

/** The state of an acceptor before a step. */
export interface Before {
  readonly promised: Ballot | null;
  readonly acceptedAt: Ballot | null;
  readonly lowWater: Ballot;
  readonly clock: number;
}

interface Offered {
  readonly key: Key;
  readonly b: Ballot;
  readonly fast: boolean;
  readonly cell: Cell;
  readonly accepted: Set<string>;
  isChosen: boolean;
}

export class Invariants {
  /** The configuration of epoch e is at index e - 1. */
  readonly configs: Config[] = [];
  readonly #offered = new Map<string, Offered>();
  readonly #ballots = new Map<string, unknown>();
  readonly #observers = new Map<string, Set<string>>();
  readonly #purged = new Map<Key, Ballot>();

  /** Records a decided configuration. */
  onConfig(config: Config): void {
    this.configs.push(config);
  }

  /** Checks that at most r - 1 complete members of the configuration lack a chosen value (7.1). */
  checkCopies(config: Config, complete: readonly Acceptor[]): void {
    for (const [key, chosen] of this.#chosenByKey()) {
      const newest = chosen.at(-1) as Offered;
      const isPurged = !isLower(this.#purged.get(key) ?? ZERO, newest.b);
      if (isPurged || newest.b.epoch < config.resetEpoch) continue;
      const lacking = complete.filter(({ keys }) => !isAtLeast(keys.get(key), newest)).map(({ me }) => me.id);
      if (lacking.length < transferQuorum(config)) continue;
      throw new Violation(
        `${lacking.join(', ')} are complete in epoch ${config.epoch} and lack ${key}, chosen at ${describeBallot(newest.b)}`,
      );
    }
  }

  /** Checks that no other operation has used this ballot. */
  onBallot(key: Key, b: Ballot, attempt: unknown): void {
    const name = describeBallot(b);
    const owner = this.#ballots.get(name);
    if (owner !== undefined && owner !== attempt) throw new Violation(`two operations use the ballot ${name} (${key})`);
    this.#ballots.set(name, attempt);
  }

  onOffer(key: Key, b: Ballot, fast: boolean, cell: Cell): void {
    const name = offerName(key, b, fast);
    const known = this.#offered.get(name);
    if (known === undefined) {
      this.#offered.set(name, { key, b, fast, cell, accepted: new Set(), isChosen: false });
    } else if (known.cell !== cell && describeCell(known.cell) !== describeCell(cell)) {
      throw new Violation(
        `two different cells were offered for ${name}: ${describeCell(known.cell)} and ${describeCell(cell)}`,
      );
    }
  }

  /** Checks that a quorum of the members of this epoch has observed the end of the lifetime that is being erased. */
  onEraseProposed(key: Key, life: Ballot, epoch: number): void {
    const { members, size } = this.configAt(epoch);
    const observers = this.#observers.get(`${key} ${describeBallot(life)}`) ?? new Set();
    const count = members.filter(({ id }) => observers.has(id)).length;
    if (count < quorumSize(size))
      throw new Violation(`an erase of ${key} was proposed with only ${count} observations`);
  }

  onObservation(key: Key, life: Ballot, member: Member): void {
    const name = `${key} ${describeBallot(life)}`;
    const observers = this.#observers.get(name) ?? new Set();
    this.#observers.set(name, observers.add(member.id));
  }

  onForget(key: Key, purgedAt: Ballot): void {
    const known = this.#purged.get(key);
    if (known === undefined || isLower(known, purgedAt)) this.#purged.set(key, purgedAt);
  }

  before(acceptor: Acceptor, key: Key): Before {
    const entry = acceptor.keys.get(key);
    return {
      promised: entry?.promised ?? null,
      acceptedAt: entry?.acceptedAt ?? null,
      lowWater: acceptor.lowWater,
      clock: acceptor.clock,
    };
  }

  after(acceptor: Acceptor, key: Key, before: Before): void {
    const entry = acceptor.keys.get(key);
    if (isLower(acceptor.lowWater, before.lowWater))
      throw new Violation(`the low-water mark of ${acceptor.me.name} decreased`);
    if (acceptor.clock < before.clock) throw new Violation(`the clock of ${acceptor.me.name} decreased`);
    if (entry === undefined) return;
    if (before.promised !== null && isLower(entry.promised, before.promised))
      throw new Violation(`the promised ballot of ${key} decreased`);
    if (isLower(entry.promised, entry.acceptedAt)) throw new Violation(`${key} was accepted above the promise`);
    if (before.promised === null && isLower(entry.promised, acceptor.lowWater))
      throw new Violation(`an entry for ${key} was created below the low-water mark`);
    if (isZero(entry.acceptedAt) || (before.acceptedAt !== null && sameBallot(before.acceptedAt, entry.acceptedAt)))
      return;
    const purgedAt = this.#purged.get(key);
    // A member that has not heard of the later epoch may still accept. That is harmless, because no proposer counts the
    // acceptance and no state transfer copies it.
    if (purgedAt !== undefined && acceptor.epoch >= purgedAt.epoch && !isLower(purgedAt, entry.acceptedAt)) {
      throw new Violation(
        `${key} was accepted at ${describeBallot(entry.acceptedAt)}, although it was purged at ${describeBallot(purgedAt)}`,
      );
    }
  }

  /** Checks that an acceptance also promises the next ballot (3.4), because the proposer relies on that promise. */
  onReply(acceptor: Acceptor, request: RegisterRequest, reply: RegisterReply): void {
    if (request.kind !== 'accept' || request.next === null || reply.kind !== 'accepted') return;
    if (isLower(acceptor.keys.get(request.key)?.promised ?? acceptor.lowWater, request.next))
      throw new Violation(`${acceptor.me.name} accepted ${request.key} without promising the next ballot`);
  }

  /** Records an acceptance. */
  onAccepted(key: Key, entry: Entry, member: Member): void {
    if (isZero(entry.acceptedAt) || entry.acceptedEpoch === 0) return;
    const offered = this.#offered.get(offerName(key, entry.acceptedAt, entry.fast));
    const cell = entry.cell as Cell;
    if (offered === undefined || (offered.cell !== cell && describeCell(offered.cell) !== describeCell(cell))) {
      throw new Violation(`${key} was accepted at ${describeBallot(entry.acceptedAt)} without a matching offer`);
    }
    // An acceptance in a later epoch belongs to the quorum of another configuration, so it does not count.
    if (offered.isChosen || entry.acceptedEpoch !== entry.acceptedAt.epoch) return;
    offered.accepted.add(member.id);
    const config = this.configAt(entry.acceptedEpoch);
    if (offered.accepted.size >= (offered.fast ? config.members.length : quorumSize(config.size)))
      offered.isChosen = true;
  }

  /** Checks at the end of a run that the chosen cells of each key form one lineage with increasing versions. */
  finish(): void {
    for (const [key, chosen] of this.#chosenByKey()) {
      for (let i = 1; i < chosen.length; i++) {
        this.#checkExtends(key, chosen[i - 1] as Offered, chosen[i] as Offered);
      }
      const stale = findStaleVersion(chosen, this.configs);
      if (stale !== null) throw new Violation(`${key}: ${stale}`);
    }
  }

  /** The chosen cells of each key, oldest first. */
  #chosenByKey(): Map<Key, Offered[]> {
    const chosen = [...this.#offered.values()].filter(({ isChosen }) => isChosen);
    chosen.sort((a, b) => compareBallots(a.b, b.b) || Number(b.fast) - Number(a.fast));
    const byKey = new Map<Key, Offered[]>();
    for (const one of chosen) byKey.set(one.key, [...(byKey.get(one.key) ?? []), one]);
    return byKey;
  }

  /** Checks that the later cell descends from the earlier cell, unless a purge or a reset lies between them. */
  #checkExtends(key: Key, earlier: Offered, later: Offered): void {
    const newest = historyOf(earlier.cell)[0];
    if (newest === undefined || historyOf(later.cell).some((h) => sameBallot(h, newest))) return;
    if (!isLower(later.cell.historyCut, newest)) return;
    const purgedAt = this.#purged.get(key);
    if (!earlier.cell.live && purgedAt !== undefined && !isLower(purgedAt, earlier.b)) return;
    if (this.configs.some((c) => isReset(c) && c.epoch > earlier.b.epoch && c.epoch <= later.b.epoch)) return;
    const [a, b] = [describeCell(earlier.cell), describeCell(later.cell)];
    throw new Violation(
      `${key}: ${b}, chosen at ${describeBallot(later.b)}, does not extend ${a}, chosen at ${describeBallot(earlier.b)}`,
    );
  }

  configAt(epoch: number): Config {
    const config = this.configs[epoch - 1];
    if (config === undefined) throw new Violation(`no configuration was decided for epoch ${epoch}`);
    return config;
  }
}

/** Whether the entry holds the chosen cell, or a classic acceptance that succeeds it. */
function isAtLeast(entry: Entry | undefined, chosen: Offered): boolean {
  if (entry === undefined) return false;
  return entry.fast ? chosen.fast && sameBallot(entry.acceptedAt, chosen.b) : !isLower(entry.acceptedAt, chosen.b);
}

function offerName(key: Key, b: Ballot, fast: boolean): string {
  return `${key} ${describeBallot(b)} ${fast}`;
}
