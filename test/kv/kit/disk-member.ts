/** An acceptor on a simulated disk, which notes what it has told, and sees at each start whether it knows that. */
import assert from 'node:assert/strict';
import { after } from 'node:test';
import { AcceptorDisk } from '../../../kv/bucket/disk/acceptor-disk.ts';
import { tidy } from '../../../kv/bucket/disk/log-files.ts';
import type { Share } from '../../../kv/bucket/disk/own-log.ts';
import { recover } from '../../../kv/bucket/disk/recover.ts';
import { createAcceptor, stepAcceptor, type Acceptor, type AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { floorAbove, isLower, isZero, sameBallot, ZERO } from '../../../kv/paxos/ballot.ts';
import { EMPTY, makeCell } from '../../../kv/paxos/change.ts';
import type { Ballot, Cell, Key, RegisterRequest } from '../../../kv/paxos/messages.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';
import type { Folder } from '../../../runtime/files.ts';
import { Random } from '../../../kv/testing/random.ts';
import { FaultyDisk } from '../../../kv/testing/faulty-disk.ts';
import { configOf } from '../paxos/small-cluster.ts';

const config = configOf(3);
const [me] = config.members;
assert.ok(me);
/** A member that a failed test left with a full disk would try for ever. */
let isOver = false;
after(() => (isOver = true));
/** Nobody waits here. */
export const env: Env = {
  ...realEnv,
  setTimer: (_delayMs, fn) => {
    const timer = setImmediate(() => isOver || fn());
    return { cancel: () => clearImmediate(timer) };
  },
};

/** What was told of a key: nothing lower is promised, and this acceptance is here, or a higher one. */
interface Told {
  promised: Ballot;
  acceptedAt: Ballot;
  value: unknown;
}

/** What is switched off, to see that it is needed. */
export type Control = 'repliesEarly' | 'syncsAgain' | 'takesRotForTail' | null;

export class Member {
  readonly random: Random;
  readonly disk: FaultyDisk;
  readonly told: Map<Key, Told> = new Map();
  readonly #control: Control;
  readonly #keys: number;
  #floorTold: Ballot = ZERO;
  #round = 1;
  acceptor!: Acceptor;
  #log!: AcceptorDisk;
  troubles = 0;
  checkpoints = 0;

  constructor(seed: number, control: Control = null, keys = 12) {
    this.#keys = keys;
    this.random = new Random(seed);
    this.disk = new FaultyDisk(this.random);
    this.#control = control;
  }

  readonly #wait = async (): Promise<void> => {
    for (let turns = this.random.below(4); turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
  };

  open(): Folder {
    return this.disk.open(this.#wait);
  }

  /** As one that has given up what it had. */
  startEmpty(): Promise<void> {
    this.told.clear();
    return this.start(undefined, () => Promise.resolve(null));
  }

  /** By default it syncs its own files. */
  async start(share: Share = () => Promise.resolve(false), find: typeof recover = recover): Promise<void> {
    const inner = this.open();
    const folder =
      this.#control !== 'syncsAgain'
        ? inner
        : {
            ...inner,
            create: async (name: string) => {
              const file = await inner.create(name);
              return { ...file, sync: () => file.sync().catch(() => file.sync()) };
            },
          };
    const found = await find(folder);
    this.acceptor = found?.acceptor ?? createAcceptor(me as NonNullable<typeof me>, true);
    const kept = { acceptor: this.acceptor, doubts: new Map() };
    const onTrouble = (why: string | null): void => void (this.troubles += why === null ? 0 : 1);
    this.#log = new AcceptorDisk({
      folder,
      share,
      env,
      kept,
      number: await tidy(folder),
      onTrouble,
      warn: () => undefined,
      logBytesLeast: 2000,
    });
    if (found === null) await this.#log.renew();
    else await this.#log.resume(found);
    if (this.acceptor.config === null) {
      adopt(this.acceptor, config);
      this.#log.record({ kind: 'head', acceptor: this.acceptor });
    }
    this.#check();
  }

  /** A request as a proposer might send it; what is answered counts when the answer leaves. */
  request(): void {
    const { random, acceptor } = this;
    const key = `k${random.below(this.#keys)}`;
    const entry = acceptor.keys.get(key);
    this.#round += 1 + random.below(3);
    const ballot: Ballot = { epoch: 1, round: this.#round, proposer: 1 + random.below(3) };
    const about = { epoch: 1, key, ballot };
    const draft = { live: random.chance(0.7), value: `v${this.#round}`, bind: null };
    const cell: Cell = makeCell(draft.live ? draft : { ...EMPTY, bind: null }, entry?.cell ?? null, ballot);
    const isForgettable = entry !== undefined && entry.cell?.live === false && !entry.fast;
    const requests: RegisterRequest[] = [
      { kind: 'prepare', ...about, fast: null },
      { kind: 'prepare', ...about, fast: cell },
      { kind: 'accept', ...about, cell, next: null },
      { kind: 'accept', ...about, cell, next: { ...ballot, round: ballot.round + 1 } },
    ];
    if (!isForgettable || random.chance(0.3)) return this.#step(random.pick(requests));
    const at = entry.acceptedAt;
    this.#step({ kind: 'forget', epoch: 1, key, ballot: at, floor: floorAbove(at) });
  }

  /** Null ends the key. */
  write(key: Key, value: string | null): Promise<void> {
    const ballot: Ballot = { epoch: 1, round: ++this.#round, proposer: 1 };
    const cell = makeCell({ live: value !== null, value, bind: null }, null, ballot);
    this.#step({ kind: 'accept', epoch: 1, key, ballot, cell, next: null });
    return this.synced();
  }

  get trouble(): string | null {
    return this.#log.trouble;
  }

  synced(): Promise<void> {
    return new Promise((resolve) => this.#log.whenSynced(resolve));
  }

  renew(): Promise<void> {
    return this.#log.renew();
  }

  close(): Promise<void> {
    return this.#log.close();
  }

  async run(requests: number): Promise<void> {
    for (let i = 0; i < requests; i++) {
      this.request();
      if (this.random.chance(0.3)) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  #step(message: RegisterRequest): void {
    if (this.#log.trouble !== null) return;
    const effects: AcceptorEffect[] = [];
    stepAcceptor(this.acceptor, message, effects);
    for (const effect of effects) {
      if (effect.kind !== 'persist') continue;
      const { record } = effect;
      this.#log.record(record);
      if (record.kind === 'forgotten') this.#whenSafe(() => this.#forgot(record.key, record.floor));
      else {
        const { promised, acceptedAt, cell } = record.entry;
        this.#whenSafe(() => this.told.set(record.key, { promised, acceptedAt, value: cell?.value ?? null }));
      }
    }
  }

  #whenSafe(then: () => void): void {
    if (this.#control === 'repliesEarly') then();
    else this.#log.whenSynced(then);
  }

  #forgot(key: Key, floor: Ballot): void {
    this.told.delete(key);
    if (isLower(this.#floorTold, floor)) this.#floorTold = floor;
  }

  /** Throws when the acceptor does not know what it has told. */
  #check(): void {
    const { keys, floor } = this.acceptor;
    assert.ok(!isLower(floor, this.#floorTold), 'the floor went down');
    for (const [key, told] of this.told) {
      const entry = keys.get(key);
      // a forgetting that was written and not told
      if (entry === undefined) assert.ok(isLower(told.promised, floor), `${key} is gone`);
      else {
        assert.ok(!isLower(entry.promised, told.promised), `${key}: a promise is forgotten`);
        // or the key was forgotten since, which was written and not told, and is there again
        const isAnew = isLower(told.acceptedAt, entry.floorBefore);
        assert.ok(isAnew || !isLower(entry.acceptedAt, told.acceptedAt), `${key}: an acceptance is forgotten`);
        if (!isZero(told.acceptedAt) && sameBallot(entry.acceptedAt, told.acceptedAt))
          assert.equal(entry.cell?.value ?? null, told.value, `${key}: another value`);
      }
    }
  }
}
