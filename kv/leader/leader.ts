/**
 * Election of a leader: whoever campaigns waits until nobody else leads, and says something of itself that all can
 * observe. Leading is a lock, with all that a lock promises.
 */
import { onAbort } from '../../runtime/on-abort.ts';
import { currentSelf } from '../../runtime/process/context.ts';
import { StoreError } from '../errors.ts';
import { encodeKey, encodeValue } from '../key.ts';
import { accepted } from '../operations/kv-options.ts';
import type { Hold, TicketHold } from '../locks/hold.ts';
import { assertLockOptions, type LockOptions } from '../locks/lock-options.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { obtain } from '../locks/obtain.ts';
import { untilKnown } from '../locks/until-known.ts';
import { Register } from '../keys/register.ts';
import { presentScheduler } from '../operations/run-request.ts';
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
 * const leadership = await Leader.campaign('scheduler', { url: 'http://10.0.0.7:8080' });
 * await schedule({ signal: leadership.hold.signal });
 * await leadership.resign();
 * ```
 *
 * First come, first served. It ends with the calling process. When no quorum has heard this node for a second it is
 * lost: `hold.signal` aborts, and the next one leads. Rejects with `timeout`, `aborted`, `invalid_value`, and `stopped`
 * when this node stops, and does not wait any more then. Without a quorum it waits.
 */
async function campaign<T>(name: unknown, value: T, options: LockOptions = {}): Promise<Leadership<T>> {
  const of = 'Leader.campaign';
  assertLockOptions(of, options);
  assertSayable(of, value);
  accepted(of, encodeKey(proclaimedKeyOf(name)));
  const ofCaller = (options.self ?? currentSelf())?.signal;
  const ends = [options.signal, ofCaller].filter((one) => one !== undefined);
  const isFenced = options.takeover === 'fenced';
  const wanted = { key: lockKeyOf(name), owner: null, permits: 1, manner: 'wait', isFenced, onLost } as const;
  const wait = { ...options, signal: AbortSignal.any(ends) };
  const hold = (await obtain(of, presentScheduler(), wait, { ...wanted, role: 'leader' })) as TicketHold;
  const leadership = new Leading<T>(name, hold, ofCaller);
  try {
    await leadership.proclaim(value);
  } catch (error) {
    await leadership.resign();
    throw error;
  }
  return leadership;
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

  constructor(name: unknown, hold: TicketHold, ofCaller: AbortSignal | undefined) {
    this.#name = name;
    this.hold = hold;
    const onEnd = (): void => {
      hold.onHolderEnd();
      void hold.release();
    };
    this.#forgetCaller = onAbort(ofCaller, onEnd);
    if (ofCaller?.aborted === true) onEnd();
  }

  proclaim(value: T): Promise<void> {
    const said = this.#saying.then(() => this.#say(value));
    this.#saying = said.catch(() => undefined);
    return said;
  }

  resign(): Promise<void> {
    this.#forgetCaller();
    return this.hold.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resign();
  }

  async #say(value: T): Promise<void> {
    assertSayable('proclaim', value);
    const { hold } = this;
    const { token, signal } = hold;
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
      const all = await untilKnown(() => Register.change(proclaimedKeyOf(this.#name), change, options));
      this.#number = all?.at(-1)?.number ?? 0;
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    }
  }
}

/** @throws `invalid_value` */
function assertSayable(of: string, value: unknown): void {
  const bytes = accepted(of, encodeValue(value)).length;
  if (bytes <= BYTES_MAX) return;
  const text = `${of}: the value has ${bytes} bytes when encoded, a leader can say at most ${BYTES_MAX}`;
  throw new StoreError('invalid_value', 'not-applied', text, { details: { path: 'value' } });
}

export const Leader: { readonly campaign: typeof campaign; readonly observe: typeof observe } = { campaign, observe };
