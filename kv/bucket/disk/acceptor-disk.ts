/**
 * The disk of one acceptor: a checkpoint of its table, and a log of what happened since. Whoever promises something
 * says so with `whenSynced`: it runs when all that was recorded before would survive a loss of power. What comes while
 * the disk is busy is the next batch, which shares one sync with those of other buckets (node-log.ts).
 *
 *   checkpoint-7    the whole table, at some moment after log-7 was begun
 *   log-7, log-8    what happened since; a restart begins another one
 *   synced-8-25     so much of them was there at least (mark.ts)
 *
 * A write that failed is never tried again in the same file, since nobody knows what the file holds then. Another log
 * begins with it, and says how much of the one before counts: that takes no more room than what is to be written.
 * Nothing is promised until then. It is tried again, less and less often, and leaves nothing behind when it fails.
 */
import { isFull, TermWriter } from '../../../runtime/internal.ts';
import { hasCode, type Env, type Folder, type TimerHandle } from '../../../runtime/index.ts';
import { sizeOf, SLICE_BYTES, writeCheckpoint, type Kept } from './checkpoint.ts';
import { firstBatch, LACKING, numberOf, type Former } from './log-files.ts';
import { Mark, NO_LOG, type LogEnd } from './mark.ts';
import { OwnLog, type Share } from './own-log.ts';
import { writeRecord, type DiskRecord } from './records.ts';
import { Standstill, whyGrowing, whyUnwritable, type OnTrouble } from './troubles.ts';

/**
 * The files are replaced by a checkpoint when they hold so much more than is live, and not for less than a megabyte:
 * with the one that is being written that is less than three times. A log of new keys has little to be left out.
 */
const WASTE_MAX = 0.5;
/** Meanwhile the log grows by so much for each byte of the checkpoint: writers who are quicker than that wait. */
const PACE = 0.3;
const LOG_BYTES_LEAST = 1024 * 1024;
const AGAIN_MS = 500;
const AGAIN_MAX_MS = 8000;

export interface DiskParts {
  readonly folder: Folder;
  readonly share: Share;
  readonly env: Env;
  readonly kept: Kept;
  /** Of the newest file that is there. */
  readonly number: number;
  readonly onTrouble: OnTrouble;
  /** Of what does not keep it from voting. */
  readonly warn: (text: string) => void;
  /** For less no log is replaced. */
  readonly logBytesLeast?: number;
}

export class AcceptorDisk {
  readonly #folder: Folder;
  readonly #share: Share;
  readonly #env: Env;
  readonly #kept: Kept;
  readonly #onTrouble: OnTrouble;
  readonly #warn: (text: string) => void;
  readonly #logBytesLeast: number;
  readonly #writer: TermWriter = new TermWriter(SLICE_BYTES);
  readonly #hints: TermWriter = new TermWriter(SLICE_BYTES);
  #waiting: (() => void)[] = [];
  #log: OwnLog | null = null;
  #number: number;
  #logBytes = 0;
  #checkpointBytes = 0;
  #uncountedBytes = 0;
  /** The last one failed: there is another attempt when the log has grown by as much as may be wasted. */
  #isOwed = false;
  #last: LogEnd = NO_LOG;
  readonly #mark: Mark;
  /** What a checkpoint takes for which there was no room. */
  #wantedBytes = 0;
  /** Of the newest checkpoint that was begun: an older one gives up. */
  #checkpoints = 0;
  /** The batch that is being written; it never rejects. */
  #writing: Promise<void> | null = null;
  #isArmed = false;
  /** A checkpoint is being written without which nothing is safe. */
  #isRenewing = false;
  #renewal: Promise<void> | null = null;
  /** What was told is in the files that are there: a log can go on after them. */
  #isWhole = false;
  #isCompacting = false;
  /** Of the checkpoint that is being written. */
  #writtenBytes = 0;
  #isClosed = false;
  #failures = 0;
  #again: TimerHandle | undefined;
  #failure: string | null = null;
  readonly #standstill: Standstill;

  constructor({ folder, share, env, kept, number, onTrouble, warn, logBytesLeast = LOG_BYTES_LEAST }: DiskParts) {
    this.#share = share;
    this.#folder = folder;
    this.#env = env;
    this.#kept = kept;
    this.#mark = new Mark(folder, env, async () => this.#log?.write(), this.#onSeen);
    this.#warn = warn;
    this.#number = number;
    this.#onTrouble = onTrouble;
    this.#standstill = new Standstill(folder.place, (why) => this.#failure ?? onTrouble(why));
    this.#logBytesLeast = logBytesLeast;
  }

  /** Why nothing can be promised now. */
  get trouble(): string | null {
    return this.#failure ?? this.#standstill.why;
  }

  get waitingBytes(): number {
    return this.#writer.position;
  }

  /** Every `LOOK_MS`: does the disk hang? */
  look(): void {
    const isAwaited = this.#writing !== null || this.#isRenewing || this.#waiting.length > 0;
    const batch = [this.#last.log, this.#last.batches].join();
    this.#standstill.look(isAwaited && this.#failure === null ? batch : null, this.#writtenBytes, this.waitingBytes);
  }

  /** Notes a record for the next batch. */
  record(record: DiskRecord): void {
    if (this.#failure !== null && !this.#isRenewing && !this.#isWhole) return; // it goes into the next checkpoint
    writeRecord(this.#writer, record);
    this.#arm();
  }

  /** Notes what may be lost: it goes with the next batch, and waits for none. */
  hint(record: DiskRecord): void {
    if (this.#failure === null || this.#isRenewing) writeRecord(this.#hints, record);
  }

  /** Runs `then` when all that was recorded is safe: at once if it is. */
  whenSynced(then: () => void): void {
    const isIdle = this.#log !== null && this.#writing === null && this.#waiting.length === 0;
    if (isIdle && this.#writer.position === 0) return then();
    this.#waiting.push(then);
    this.#arm();
  }

  /** Goes on in a new log, after a restart that found the others whole. */
  async resume({ checkpointBytes, uncountedBytes, logBytes, last, unsure }: Former): Promise<void> {
    this.#checkpointBytes = checkpointBytes;
    this.#uncountedBytes = uncountedBytes;
    this.#last = last;
    this.#isWhole = true;
    if (unsure !== null) this.#putBack(unsure);
    this.#log = (await this.#beginLog().catch((error: unknown) => this.#fail(error))) ?? null;
    this.#logBytes = logBytes;
    this.#arm(); // one that nobody writes to would gather a log with each start
  }

  /**
   * Puts the whole table into a new checkpoint, as after a merge. Until that is done nothing that was recorded since is
   * safe.
   */
  renew(): Promise<void> {
    this.#wantedBytes = 0;
    return (this.#renewal = this.#renew());
  }

  async #renew(): Promise<void> {
    const turn = ++this.#checkpoints;
    const former = this.#log;
    this.#log = null;
    this.#isRenewing = true;
    this.#isWhole = false;
    this.#writer.position = 0;
    this.#hints.position = 0;
    await this.#renewal; // the one before, which gives up: it may have taken the same names
    await this.#writing;
    await former?.close();
    if (turn !== this.#checkpoints || this.#isClosed) return;
    const number = this.#number;
    let log: OwnLog | null = null;
    try {
      if (!(await this.#hasRoom()))
        throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
      log = await this.#beginLog();
      const isDone = await this.#checkpoint(turn);
      if (!isDone || turn !== this.#checkpoints) return await log.close();
      this.#log = log;
    } catch (error) {
      await log?.close();
      if (turn !== this.#checkpoints) return;
      this.#number = number; // the next attempt takes the same names
      return this.#fail(error);
    }
    this.#isRenewing = false;
    this.#isWhole = true;
    this.#recovered();
  }

  /** Logs without their checkpoint, or in a folder that was moved, are of no use to the next start. */
  readonly #onSeen = (names: readonly string[]): void => {
    if (!this.#isWhole || this.#isClosed || names.some((name) => /^checkpoint-\d+$/.test(name))) return;
    this.#warn(`${this.#folder.place} has no checkpoint any more: all values are written anew`);
    void this.renew();
  };

  #recovered(): void {
    if (this.#failure !== null) this.#onTrouble((this.#failure = null));
    this.#failures = 0;
    this.#arm();
  }

  /** Resolves when what was recorded is written, as far as that is possible, and the files are closed. */
  async close(): Promise<void> {
    while (this.#writing !== null || (this.#log !== null && this.#writer.position > 0)) {
      this.#flush(true);
      await this.#writing;
    }
    this.#isClosed = true;
    this.#checkpoints += 1;
    await this.#mark.flush();
    await this.#log?.close();
    this.#log = null;
  }

  #arm(): void {
    if (this.#isArmed || this.#writing !== null || this.#log === null) return;
    this.#isArmed = true;
    this.#env.endOfTurn(() => {
      this.#isArmed = false;
      this.#flush();
    });
  }

  #flush(isLast = false): void {
    if (!isLast && this.#isCompacting && this.#logBytes > this.#logBytesLeast + PACE * this.#writtenBytes) return;
    if (this.#writing !== null || this.#log === null || this.#isClosed) return;
    if (this.#writer.position === 0 && this.#waiting.length === 0 && !this.#isWasteful()) return;
    this.#writing = this.#writeBatch(this.#log).then(this.#onWritten);
  }

  readonly #onWritten = (): void => {
    this.#writing = null;
    this.#flush();
  };

  async #writeBatch(log: OwnLog): Promise<void> {
    if (this.#writer.position > 0) this.#writer.bytes(this.#hints.take());
    const content = this.#writer.take();
    const waiting = this.#waiting;
    this.#waiting = [];
    try {
      if (content.length > 0) this.#mark.advance(await this.#writeTo(log, content));
    } catch (error) {
      this.#waiting = waiting.concat(this.#waiting);
      if (this.#isRenewing) return; // it is in the checkpoint that comes next
      this.#putBack(content);
      return this.#fail(error);
    }
    for (const then of waiting) then();
    if (this.#log === log && this.#isWasteful()) await this.#compact();
  }

  #isWasteful(): boolean {
    if (this.#isCompacting) return false;
    const liveBytes = this.#kept.acceptor.keys.bytes + this.#uncountedBytes;
    const wasted = this.#logBytes + (this.#isOwed ? 0 : this.#checkpointBytes - liveBytes);
    return wasted > Math.max(this.#logBytesLeast, liveBytes * WASTE_MAX);
  }

  async #writeTo(log: OwnLog, content: Uint8Array): Promise<LogEnd> {
    const bytes = await log.append(log.batches === 0 ? firstBatch(this.#last, content) : content);
    this.#logBytes += bytes;
    return (this.#last = { log: log.number, batches: log.batches });
  }

  /** In front of what was recorded since. */
  #putBack(content: Uint8Array): void {
    const since = this.#writer.take();
    this.#writer.bytes(content);
    this.#writer.bytes(since);
  }

  /** Begins another log with what could not be written, and what was recorded since. */
  async #goOn(): Promise<void> {
    const turn = this.#checkpoints;
    const number = this.#number + 1;
    const name = `log-${number}`;
    const beside = `${name}.new`;
    const last = this.#last;
    const content = this.#writer.take();
    const waiting = this.#waiting;
    this.#waiting = [];
    let log: OwnLog | null = null;
    try {
      log = new OwnLog(await this.#folder.create(beside), number, this.#share);
      await this.#writeTo(log, content);
      await this.#folder.rename(beside, name);
      await this.#folder.sync();
    } catch (error) {
      await log?.close();
      await this.#folder.remove(beside).catch(() => undefined);
      this.#waiting = waiting.concat(this.#waiting);
      if (this.#isRenewing) return;
      this.#last = last;
      this.#putBack(content);
      return this.#fail(error);
    }
    this.#number = number;
    this.#mark.advance(this.#last);
    for (const then of waiting) then();
    if (turn !== this.#checkpoints) return log.close();
    this.#log = log;
    this.#recovered();
    // room was made, perhaps for this too
    if (this.#wantedBytes > 0 && !this.#isCompacting && (await this.#hasRoom())) await this.#compact();
  }

  /** For a checkpoint, as far as it is known what that takes: trying it in vain takes the room of others. */
  async #hasRoom(): Promise<boolean> {
    return this.#wantedBytes === 0 || (await this.#folder.freeBytes()) >= this.#wantedBytes;
  }

  /** Begins the next log, and puts the table beside it into a checkpoint while the acceptor works on. */
  async #compact(): Promise<void> {
    const turn = ++this.#checkpoints;
    const former = this.#log;
    const wasOwed = this.#isOwed;
    const onFailure = (error: unknown): unknown => wasOwed || this.#warn(whyGrowing(this.#folder.place, error));
    this.#isOwed = true;
    try {
      const log = await this.#beginLog();
      // the whole table is being written anew meanwhile
      if (turn !== this.#checkpoints) return await log.close();
      this.#log = log;
    } catch (error) {
      this.#logBytes = 0; // the former one goes on
      return void onFailure(error);
    }
    await former?.close();
    this.#isCompacting = true;
    // when it fails the logs go on without it
    const over = (): void => {
      this.#isCompacting = false;
      this.#flush();
    };
    this.#checkpoint(turn).catch(onFailure).then(over, over);
  }

  async #beginLog(): Promise<OwnLog> {
    const number = this.#number + 1;
    await this.#mark.place();
    const log = new OwnLog(await this.#folder.create(`log-${number}`), number, this.#share);
    try {
      await this.#folder.sync();
    } catch (error) {
      await log.close();
      throw error;
    }
    this.#number = number;
    this.#logBytes = 0;
    return log;
  }

  /** False: another one was begun meanwhile. What it replaces is removed. */
  async #checkpoint(turn: number): Promise<boolean> {
    const number = this.#number;
    this.#writtenBytes = 0;
    const written = await writeCheckpoint(this.#folder, `checkpoint-${number}`, this.#kept, (size) => {
      if (turn !== this.#checkpoints || this.#isClosed) return false;
      this.#writtenBytes = size;
      this.#flush();
      return true;
    }).catch(async (error: unknown) => {
      if (isFull(error)) this.#wantedBytes = await sizeOf(this.#kept, this.#env);
      throw error;
    });
    if (written === null) return false;
    this.#checkpointBytes = written.checkpointBytes;
    this.#uncountedBytes = written.uncountedBytes;
    this.#isOwed = false;
    this.#wantedBytes = 0;
    for (const old of await this.#folder.list())
      if (numberOf(old) < number || old === LACKING) await this.#folder.remove(old);
    return true;
  }

  #fail(error: unknown): void {
    if (this.#isClosed) return;
    this.#isRenewing = false;
    if (hasCode(error, 'ENOENT') || error instanceof RangeError) this.#isWhole = false;
    void this.#log?.close();
    this.#log = null;
    this.#failure = whyUnwritable(this.#folder.place, error, this.#wantedBytes + this.#writer.position);
    this.#onTrouble(this.#failure);
    const afterMs = Math.min(AGAIN_MAX_MS, AGAIN_MS * 2 ** this.#failures++);
    this.#again?.cancel();
    this.#again = this.#env.setTimer(afterMs, () => this.#tryAgain(), true);
  }

  #tryAgain(): void {
    if (this.#isClosed || this.#isRenewing || this.#failure === null) return;
    if (!this.#isWhole) return void (this.#renewal = this.#renew());
    this.#writing = (this.#writing ?? Promise.resolve()).then(() => this.#goOn()).then(this.#onWritten);
  }
}
