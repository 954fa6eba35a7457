/**
 * Election of a leader: whoever campaigns waits until nobody else leads, and says something of itself that all can
 * observe. Leading is a lock, with all that a lock promises.
 */
import { copyTerm, currentSelf, onAbort, runningScheduler, withAnyOf } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import { aborted, StoreError } from '../errors.ts';
import { accepted, decodeValue, encodeKey, encodeValue } from '../key.ts';
import type { Hold, TicketHold } from '../locks/hold.ts';
import { assertLockOptions, type LockOptions } from '../locks/lock-options.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { obtain } from '../locks/obtain.ts';
import { untilKnown } from '../server/until-known.ts';
import { kv } from '../keys/kv.ts';
import { presentScheduler, refuseNoNode } from '../server/scheduler.ts';
import { observe } from './observe.ts';
import { lockKeyOf, BYTES_MAX, KEPT_MAX, proclaimedKeyOf, readProclaimed, type Proclaimed } from './proclaimed.ts';

/** Of one who was elected, until it resigns, or loses the lock. */
export interface Leadership<T = unknown> {
  /** Its `signal` aborts when it is lost, not by `resign`; its `token` is higher than that of all earlier leaders. */
  readonly hold: Hold;
  /**
   * Says something else to all who observe. Rejects with `lock_lost` or `fenced` when it does not lead any more, and
   * waits for a quorum when there is none.
   */
  proclaim(value: T): Promise<void>;
  /** Resolves when the next one may lead. Never rejects. */
  resign(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Waits until nobody else leads under that name, and leads then. `value`, at most 16 KiB, is what all others see who
 * observe.
 *
 * ```ts
 * const leadership = await leader.campaign('scheduler', { url: 'http://10.0.0.7:8080' });
 * await schedule({ signal: leadership.hold.signal });
 * await leadership.resign();
 * ```
 *
 * First come, first served. It ends with the calling process. When no quorum has heard this node for a second it is
 * lost: `hold.signal` aborts, and the next one leads. Rejects with `timeout`, `aborted`, `invalid_value`, and `stopped`
 * when this node stops, and does not wait any more then. Without a quorum it waits.
 */
async function campaign<T>(name: unknown, value: T, options: LockOptions = {}): Promise<Leadership<T>> {
  const of = 'leader.campaign';
  assertLockOptions(of, options);
  const said = toSay(of, value);
  accepted(of, encodeKey(proclaimedKeyOf(name)));
  const election = copyTerm(name);
  const ofCaller = (options.self ?? currentSelf())?.signal;
  const isFenced = options.takeover === 'fenced';
  const wanted = { key: lockKeyOf(election), owner: null, permits: 1, manner: 'wait', isFenced, onLost } as const;
  const at = runningScheduler() ?? (await refuseNoNode());
  const deadlineMs = at.env.now() + (options.timeoutMs ?? Infinity);
  for (;;) {
    const timeoutMs = Math.max(0, deadlineMs - at.env.now());
    const hold = (await withAnyOf([options.signal, ofCaller], (signal) =>
      obtain(of, at, { signal, timeoutMs }, { ...wanted, role: 'leader' }),
    )) as TicketHold;
    const leadership = new Leading<T>(election, hold, ofCaller);
    try {
      await leadership.proclaim(said);
      if (options.signal?.aborted === true) throw aborted('unknown');
      return leadership;
    } catch (error) {
      await leadership.resign();
      // lost before the caller knew that it led: for him the wait goes on
      if (!hasCode(error, 'lock_lost')) throw error;
    }
  }
}

/** Whoever leads looks at the signal of its hold. */
const onLost = (): void => undefined;

class Leading<T> implements Leadership<T> {
  readonly hold: Hold;
  readonly #name: unknown;
  /** The number of what it said last. */
  #number = 0;
  #saying: Promise<unknown> = Promise.resolve();
  readonly #forgetCaller: () => void;
  /** Aborts with the hold, and when it resigns. */
  readonly #over = new AbortController();

  constructor(name: unknown, hold: TicketHold, ofCaller: AbortSignal | undefined) {
    this.#name = name;
    this.hold = hold;
    const onEnd = (): void => {
      hold.onHolderEnd();
      void hold.release();
    };
    this.#forgetCaller = onAbort(ofCaller, onEnd);
    onAbort(hold.signal, () => {
      // who campaigns again after each loss need not resign
      if (hold.state === 'lost') this.#forgetCaller();
      this.#over.abort(hold.signal.reason);
    });
    if (ofCaller?.aborted === true) onEnd();
  }

  async proclaim(value: T): Promise<void> {
    const copy = toSay('proclaim', value);
    const said = this.#saying.then(() => this.#say(copy));
    this.#saying = said.catch(() => undefined);
    return said;
  }

  resign(): Promise<void> {
    this.#forgetCaller();
    this.#over.abort(new StoreError('lock_lost', 'unknown', 'proclaim: this leader has resigned'));
    return this.hold.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resign();
  }

  async #say(value: T): Promise<void> {
    const { hold } = this;
    const { token } = hold;
    const { signal } = hold.signal.aborted ? hold : this.#over;
    const node = presentScheduler().nodeName.name;
    const change = (found: unknown): readonly Proclaimed[] => {
      const all = readProclaimed(found);
      const last = all.at(-1);
      // it was written at an earlier try
      if (last?.token === token && last.number > this.#number) return all;
      return [...all.slice(1 - KEPT_MAX), { value, number: (last?.number ?? 0) + 1, token, node }];
    };
    const options = { bucket: LOCK_BUCKET, holding: hold, noQuorum: 'retry', signal } as const;
    try {
      const all = await untilKnown(() => kv.update(proclaimedKeyOf(this.#name), change, options));
      this.#number = all?.at(-1)?.number ?? 0;
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    }
  }
}

/** A copy: the caller may change it while this waits. @throws `invalid_value` */
function toSay<T>(of: string, value: T): T {
  const bytes = accepted(of, encodeValue(value));
  if (bytes.length <= BYTES_MAX) return decodeValue(bytes) as T;
  const text = `${of}: the value has ${bytes.length} bytes when encoded, a leader can say at most ${BYTES_MAX}`;
  throw new StoreError('invalid_value', 'not-applied', text, { details: { path: 'value' } });
}

export const leader: { readonly campaign: typeof campaign; readonly observe: typeof observe } = { campaign, observe };
