/** The tables of one member on a simulated disk. The same seed gives the same interleaving of file operations. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { firstConfig, nextConfig } from '../../../kv/membership/config.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { makeCell } from '../../../kv/paxos/change.ts';
import type { Ballot, Entry } from '../../../kv/paxos/messages.ts';
import { TableFiles } from '../../../kv/storage/files.ts';
import type { ClusterConfig } from '../../../kv/storage/hard-state.ts';
import { Storage } from '../../../kv/storage/storage.ts';
import type { Table } from '../../../kv/storage/table.ts';
import { POLL_MS } from '../../../kv/storage/timeout.ts';
import { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import type { Env, Directory } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';

const me = { id: 'id', name: 'n1@host' };

export interface MemberOptions {
  readonly seed?: number;
  readonly wasteBytesMin?: number;
  /** Wraps the directory that the storage uses, for example to inject a fault. */
  readonly wrap?: (directory: Directory) => Directory;
}

export class StoredMember {
  readonly random: Random;
  readonly disk: FaultyDisk;
  readonly errors: unknown[] = [];
  storage!: Storage;
  /** The round of the latest change. */
  round = 0;
  /** While this is false, a hanging disk is never detected. */
  hasTimeouts = false;
  readonly #options: MemberOptions;
  /** Stands in for the hard state, so it survives every crash. */
  #config: ClusterConfig = firstConfig('cluster', 1, [me], 'disk');

  /** Timers fire in the next turn. */
  readonly #env: Env = {
    ...realEnv,
    now: () => 0,
    setTimer: (delayMs, fire) => {
      const timer = setImmediate(() => (delayMs < POLL_MS || this.hasTimeouts) && fire());
      return { cancel: () => clearImmediate(timer) };
    },
  };

  static async create(options: MemberOptions = {}): Promise<StoredMember> {
    const member = new StoredMember(options);
    await member.#open(Storage.create);
    return member;
  }

  private constructor(options: MemberOptions) {
    this.#options = options;
    this.random = new Random(options.seed ?? 1);
    this.disk = new FaultyDisk(this.random);
  }

  recover(): Promise<void> {
    return this.#open(Storage.recover);
  }

  async restart(): Promise<void> {
    await this.storage.close();
    await this.recover();
  }

  table(bucket: string): Table {
    return this.storage.tableOf(bucket) ?? assert.fail('The storage is closed.');
  }

  get(bucket: string, key: string): unknown {
    return this.table(bucket).acceptor.keys.peek(key)?.cell?.value;
  }

  /** Returns the ballot at which the value was accepted. */
  set(bucket: string, key: string, value: string): Ballot {
    const [table, ballot] = [this.table(bucket), this.#nextBallot()];
    const cell = makeCell({ live: true, value, bind: null }, null, ballot);
    const ballots = { promised: ballot, acceptedAt: ballot, lowWaterBefore: ZERO };
    const entry: Entry = { ...ballots, cell, fast: false, chosen: false, acceptedEpoch: 1, seen: null };
    table.acceptor.keys.set(key, entry);
    table.acceptor.clock = ballot.round;
    this.storage.record(table, { kind: 'entry', key, entry });
    return ballot;
  }

  purge(bucket: string, key: string): void {
    const [table, lowWater] = [this.table(bucket), this.#nextBallot()];
    table.acceptor.keys.delete(key);
    Object.assign(table.acceptor, { lowWater, clock: lowWater.round });
    this.storage.record(table, { kind: 'purged', key, lowWater });
  }

  destroy(bucket: string): void {
    this.#config = nextConfig(this.#config, { kind: 'destroy', bucket });
    this.storage.adopt(this.#config, 1);
  }

  synced(): Promise<void> {
    return new Promise((resolve) => this.storage.whenSynced(resolve));
  }

  /** Lets up to `most` turns of the event loop pass. */
  async pause(most: number): Promise<void> {
    for (let turns = this.random.below(most + 1); turns > 0; turns--) await nextTurn();
  }

  #nextBallot(): Ballot {
    return { epoch: this.#config.epoch, round: ++this.round, proposer: 1 };
  }

  async #open(open: typeof Storage.recover): Promise<void> {
    const { wasteBytesMin = 2 ** 30, wrap = (directory) => directory } = this.#options;
    const files = new TableFiles(wrap(this.disk.open(() => this.pause(2))), 1);
    this.storage = await open({
      me,
      env: this.#env,
      files,
      wasteBytesMin,
      onError: (error) => this.errors.push(error),
    });
    this.storage.adopt(this.#config, 1);
  }
}
