/**
 * Takes the messages of one thread to the actors of one type. It stores the messages that are sent outside a
 * transaction, and tells receivers about entries, so that they need not search their mailboxes.
 *
 * A receiver takes entries in the order of their notices, so only one notice per receiver is in flight. After a notice
 * has failed, later ones carry a doubt. A receiver that sees a doubt for the first time lists its mailbox.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { bytesOf } from '../../backends/registers.ts';
import { isServiceExpected } from '../../coordination/lock-server/client.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { randomId } from '../../random-id.ts';
import { entryKey, type Position } from '../addresses.ts';
import type { Caller } from '../caller.ts';
import { NOTICE } from '../messages.ts';
import { create } from '../side-registers.ts';
import { Backlogs } from './backlogs.ts';
import { countForEntry, encodeEntry, Positions, type Message } from '../entry.ts';
import { Lanes } from './lanes.ts';

export type Notice = readonly [positions: readonly Position[], doubts: readonly string[]];

const NOTICE_MS = 2000;
/**
 * The longest pause between two looks for an entry of the application's transaction. After it, hosts find the entry.
 */
const LOOK_MS_MAX = 4000;
/** A rollback leaves no trace, so an entry that has not appeared is expected for this long. */
const TRANSACTION_MS_MAX = 3_600_000;

export class Courier {
  readonly backlogs: Backlogs;
  readonly #at: Scheduler;
  readonly #type: string;
  readonly #caller: Caller;
  readonly #positions: Positions;
  readonly #writes = new Lanes<readonly [Message, backlogMax: number]>(
    (key, sends) => this.#write(key, sends),
    (sends) => countForEntry(sends.map(([one]) => one)),
  );
  readonly #notices = new Lanes<readonly [Position, doubt: string | undefined]>((key, all) => this.#notify(key, all));
  /** By key, the number of entries whose transactions may commit at any moment. */
  readonly #awaited = new Map<string, number>();
  #doubt: string | undefined;

  constructor(at: Scheduler, type: string, caller: Caller) {
    this.#at = at;
    this.#type = type;
    this.#caller = caller;
    this.backlogs = new Backlogs(at, type);
    this.#positions = new Positions(at.env);
  }

  /** Resolves when the message is durable. Rejects with a `StoreError`. */
  send(key: string, message: Message, backlogMax: number): Promise<void> {
    return this.#writes.add(key, [message, backlogMax]);
  }

  /**
   * Lets the application write the entry in a transaction of its own. It calls `insert` at once. @throws `overloaded`
   */
  sendWith(
    key: string,
    message: Message,
    backlogMax: number,
    insert: (entry: string, bytes: string) => Promise<void>,
  ): Promise<void> {
    this.backlogs.assertRoom(key, backlogMax);
    const { env } = this.#at;
    const position = this.#positions.next(1);
    const inserted = insert(entryKey({ type: this.#type, key }, position), encodeEntry([message]));
    const forget = (): void => {
      const left = (this.#awaited.get(key) as number) - 1;
      if (left === 0) this.#awaited.delete(key);
      else this.#awaited.set(key, left);
    };
    this.#awaited.set(key, (this.#awaited.get(key) ?? 0) + 1);
    inserted
      .then(() => this.#awaitCommit(key, position))
      .then((isSeen) => (isSeen ? forget() : env.setTimer(TRANSACTION_MS_MAX, forget, true)), forget);
    return inserted;
  }

  /** Tells the receiver about an entry that is ready. Resolves to whether the receiver has taken note. */
  notify(key: string, position: Position, doubt?: string): Promise<boolean> {
    const noted = this.#notices.add(key, [position, doubt]);
    return noted.then(() => true).catch(() => false);
  }

  /** Makes the receiver list its mailbox. Rejects like a call. */
  async askToList(key: string): Promise<void> {
    await this.#call(key, [[], [randomId(this.#at.env, 8)]]);
  }

  async #write(key: string, sends: readonly (readonly [Message, number])[]): Promise<void> {
    await this.backlogs.admit(key, sends.length, Math.max(...sends.map(([, limit]) => limit)));
    const position = this.#positions.next(sends.length);
    const bytes = encodeEntry(sends.map(([message]) => message));
    try {
      await create(registersAt(this.#at), entryKey({ type: this.#type, key }, position), bytes);
    } catch (error) {
      // The entry may exist.
      this.#doubt = randomId(this.#at.env, 8);
      throw error;
    }
    void this.notify(key, position);
  }

  async #notify(key: string, notices: readonly (readonly [Position, string | undefined])[]): Promise<void> {
    const own = this.#awaited.has(key) ? randomId(this.#at.env, 8) : this.#doubt;
    const doubts = new Set([own, ...notices.map(([, doubt]) => doubt)].filter((doubt) => doubt !== undefined));
    try {
      await this.#call(key, [notices.map(([position]) => position), [...doubts]]);
    } catch (error) {
      this.#doubt = randomId(this.#at.env, 8);
      throw error;
    }
  }

  #call(key: string, notice: Notice): Promise<unknown> {
    return this.#caller.call({ key, method: NOTICE, args: bytesOf(notice) }, NOTICE_MS);
  }

  /** Resolves to whether the entry has appeared. A NOTIFY would make the application's commits wait for each other. */
  async #awaitCommit(key: string, position: Position): Promise<boolean> {
    const at = this.#at;
    const entry = entryKey({ type: this.#type, key }, position);
    for (let ms = 2; ms <= LOOK_MS_MAX && isServiceExpected(at); ms *= 2) {
      await new Promise<void>((resolve) => at.env.setTimer(ms, resolve, true));
      const found = await registersAt(at).read(entry).catch(ignoreStoreError);
      if (found?.bytes != null) return (await this.notify(key, position), true);
      // A receiver has already taken it.
      if (found !== undefined && found.version > 0) return true;
    }
    return false;
  }
}
