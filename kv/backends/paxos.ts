/** The `Registers` interface on a Paxos bucket. It must be used on the thread that runs the bucket. */
import { Exit, type Self } from '../../runtime/index.ts';
import { innerOf, placeholderPid, refuseNextTurn, type Scheduler } from '../../runtime/internal.ts';
import { streamCells } from '../bucket/list-keys.ts';
import { isLearnedTerm, readLearned, ackTerm } from '../bucket/learner/feed-messages.ts';
import { noQuorum } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { TIMEOUT_MS_DEFAULT } from '../bucket/operations/kv-options.ts';
import { plainStyle } from '../bucket/operations/results.ts';
import { refuseUnanswered, runOnLocalProposer } from '../bucket/operations/run-request.ts';
import { TOMBSTONE, versionOf, type Change } from '../paxos/change.ts';
import type { Cell } from '../paxos/messages.ts';
import { sleepInProcess } from '../servers/processes.ts';
import { selectsOf } from '../selector.ts';
import { Subscription, type WatchPlan } from '../bucket/learner/subscription.ts';
import {
  KEEP,
  type BackendOptions,
  type ChangeHint,
  type ChangeResult,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type Versioned,
} from './registers.ts';

const READS_AT_ONCE = 64;
const RESUBSCRIBE_MS = 100;
/** How often a subscription checks that its learner still votes. */
const CHECK_MS = 2000;
/** The number of hints that may be in flight. The learner drops further hints and reports a gap. */
const HINTS_MAX = 10_000;

/** The result of a change function, or the error that it threw inside the proposer's step. */
export type Applied = ChangeResult | { readonly error: unknown };

/**
 * `runOnLocalProposer` resolves to null while the proposer restarts, which must differ from a register that does not
 * exist.
 */
const asRead = plainStyle((outcome) => ({ found: outcome.kind === 'ok' ? registerOf(outcome.cell) : null }));
const asApplied = plainStyle(({ result }) => result as Applied);

export class PaxosRegisters implements Registers {
  readonly #at: Scheduler;
  readonly #bucket: string;

  constructor(at: Scheduler, bucket: string) {
    this.#at = at;
    this.#bucket = bucket;
  }

  read(key: RegisterKey, options: BackendOptions = {}): Promise<Versioned | null> {
    const request = { kind: 'get', key, timeoutMs: TIMEOUT_MS_DEFAULT, ...options } as const;
    return runOnLocalProposer(this.#at, this.#bucket, request, {}, asRead).then((read) =>
      read === null ? this.#refuse() : read.found,
    );
  }

  change(key: RegisterKey, fn: RegisterChange, options: BackendOptions = {}): Promise<ChangeResult> {
    const change = changeOfCell(fn);
    const request = { kind: 'change', key, change, timeoutMs: TIMEOUT_MS_DEFAULT, ...options } as const;
    return runOnLocalProposer(this.#at, this.#bucket, request, {}, asApplied).then((applied) => {
      if (applied === null) return this.#refuse();
      if ('error' in applied) throw applied.error;
      return applied;
    });
  }

  /** Members list keys without their values, so each register is read afterwards. */
  async *list(prefix: RegisterKey): AsyncGenerator<Versioned & { readonly key: RegisterKey }> {
    for await (const cells of streamCells(this.#at, this.#bucket, { kind: 'prefix', prefix }, {})) {
      if (cells === null) return refuseUnanswered(this.#at, this.#bucket);
      const keys = cells.filter(([, cell]) => cell.live).map(([key]) => key);
      while (keys.length > 0) {
        const reads = keys.splice(-READS_AT_ONCE).map(async (key) => ({ key, found: await this.read(key) }));
        for (const { key, found } of await Promise.all(reads)) if (found !== null) yield { key, ...found };
      }
    }
  }

  onChange(prefix: RegisterKey, listener: HintListener): () => void {
    const at = this.#at;
    const plan = { bucket: this.#bucket, selector: { kind: 'prefix', prefix }, eventsMax: HINTS_MAX } as const;
    let isSubscribed = true;
    const pid = at.spawn((self) => followLearner(self, plan, (hint) => isSubscribed && listener(hint)));
    return () => {
      isSubscribed = false;
      at.exit(placeholderPid(at), pid, Exit.kill);
    };
  }

  #refuse(): Promise<never> {
    return refuseNextTurn(this.#at.env, noQuorum(this.#bucket));
  }
}

export function registerOf(cell: Cell | null): Versioned | null {
  return cell?.live === true ? { value: decodeValue(cell.value), version: versionOf(cell) } : null;
}

/**
 * Adapts a register change to cells. It catches errors, because an error in the proposer's step would end the proposer.
 */
export function changeOfCell(change: RegisterChange): Change {
  return (cell, { round: version }) => {
    try {
      const current = registerOf(cell);
      const value = change(current);
      if (value === KEEP) return { draft: null, result: { current, isWritten: false } };
      if (value === null) return { draft: TOMBSTONE, result: { current: null, isWritten: true } };
      const draft = { live: true, value: unwrapChecked('change', encodeValue(value)), bind: null };
      return { draft, result: { current: { value, version }, isWritten: true } };
    } catch (error) {
      return { draft: null, result: { error } };
    }
  };
}

/** Turns the feed of a voting member's learner into hints. Each new subscription begins with a gap. */
async function followLearner(self: Self, plan: WatchPlan, listener: HintListener): Promise<never> {
  const subscription = new Subscription(innerOf(self).scheduler, self, plan);
  const selects = selectsOf(plan.selector);
  for (; ; await sleepInProcess(self, RESUBSCRIBE_MS)) {
    if (!(await subscription.renew().catch(() => false))) continue;
    listener(null);
    for (;;) {
      const message = await self.receive({ timeoutMs: CHECK_MS, otherwise: null });
      if (message === null ? (await subscription.checkSource()) === 'lost' : subscription.source?.isEnd(message)) break;
      const { source } = subscription;
      if (!isLearnedTerm(message) || source?.id !== message[1]) continue;
      const { list, count } = readLearned(message[2], selects);
      self.send(source.to, ackTerm(self.pid, source.id, count));
      for (const fed of list) {
        if (fed.kind === 'gap') listener(null);
        else if (fed.cell !== null) listener(new CellHint(fed.key, fed.cell));
      }
    }
  }
}

/** Most hints concern other nodes, so the value is decoded only when it is needed. */
class CellHint implements ChangeHint {
  readonly key: RegisterKey;
  readonly version: number;
  readonly #cell: Cell;

  constructor(key: RegisterKey, cell: Cell) {
    this.key = key;
    this.version = versionOf(cell);
    this.#cell = cell;
  }

  get value(): unknown {
    return registerOf(this.#cell)?.value ?? null;
  }
}
