/**
 * A randomized crash test. A member writes, purges and destroys tables while its log is compacted. Syncs fail, and the
 * member is killed or loses power at any moment, even during a recovery. Each recovery must find everything that was
 * acknowledged.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasCode, type Directory, type WritableFile } from '../../../runtime/index.ts';
import { times } from '../../kit/soak.ts';
import { StoredMember, type MemberOptions } from './stored-member.ts';

const BUCKETS = ['a', 'b', 'c'];
const KEYS = ['k1', 'k2', 'k3', 'k4', 'k5'];
const CRASHES = 30;

/** The value is undefined for a key that was purged in that round. */
interface Version {
  readonly value: unknown;
  readonly round: number;
}

class Run {
  readonly counts = { acknowledged: 0, recoveries: 0, failedSyncs: 0, checkpoints: new Set<string>() };
  readonly #member: StoredMember;
  /** By bucket and key: the last acknowledged version, followed by the later ones. */
  readonly #versions: Map<string, Version[]> = new Map();
  #crashes = 0;

  constructor(member: StoredMember) {
    this.#member = member;
  }

  async crashRepeatedly(): Promise<void> {
    const { disk, random } = this.#member;
    disk.failure = 0.02;
    disk.endIncarnation();
    while (this.#crashes < CRASHES) {
      await Promise.race([this.#live(), this.#member.pause(random.pick([40, 300]))]);
      this.#crashes += 1;
      for (const name of disk.names()) if (name.includes('checkpoint')) this.counts.checkpoints.add(name);
      if (random.chance(0.6)) disk.powerLoss();
      else disk.endIncarnation();
    }
  }

  /** Works until the next crash. After a failed sync it recovers, as a node does. */
  async #live(): Promise<void> {
    const member = this.#member;
    const crashes = this.#crashes;
    const isAlive = (): boolean => crashes === this.#crashes;
    while (isAlive()) {
      try {
        await member.recover();
      } catch (error) {
        if (hasCode(error, 'EIO')) continue;
        throw error;
      }
      this.#check(isAlive);
      for (; isAlive() && member.storage.epoch > 0; await member.pause(2)) this.#change(isAlive);
      if (!isAlive()) return;
      this.counts.failedSyncs += 1;
      await member.storage.close();
    }
  }

  #change(isAlive: () => boolean): void {
    const member = this.#member;
    const { random } = member;
    const [bucket, key] = [random.pick(BUCKETS), random.pick(KEYS)];
    if (random.chance(0.01)) {
      member.destroy(bucket);
      for (const one of KEYS) this.#versions.delete(`${bucket}/${one}`);
      return;
    }
    const value = random.chance(0.2) ? undefined : `value ${member.round}`;
    if (value === undefined) member.purge(bucket, key);
    else member.set(bucket, key, value);
    this.#acknowledge(this.#versionsOf(bucket, key), { value, round: member.round }, isAlive);
  }

  #check(isAlive: () => boolean): void {
    this.counts.recoveries += 1;
    for (const bucket of BUCKETS) {
      const { lowWater, clock } = this.#member.table(bucket).acceptor;
      for (const key of KEYS) {
        const [versions, value] = [this.#versionsOf(bucket, key), this.#member.get(bucket, key)];
        const reached = value === undefined ? lowWater.round : clock;
        const found = versions.findLast((one) => one.value === value && one.round <= reached);
        assert.ok(found, `${bucket}/${key} is ${String(value)}, expected one of ${JSON.stringify(versions)}`);
        // A read may report what the recovery has found, even if its write was never acknowledged.
        this.#acknowledge(versions, { ...found }, isAlive);
      }
    }
  }

  #acknowledge(versions: Version[], version: Version, isAlive: () => boolean): void {
    versions.push(version);
    this.#member.storage.whenSynced(() => {
      if (!isAlive()) return;
      versions.splice(0, versions.indexOf(version));
      this.counts.acknowledged += 1;
    });
  }

  #versionsOf(bucket: string, key: string): Version[] {
    const versions = this.#versions.get(`${bucket}/${key}`) ?? [{ value: undefined, round: 0 }];
    this.#versions.set(`${bucket}/${key}`, versions);
    return versions;
  }
}

async function runSeed(seed: number, options: MemberOptions = {}): Promise<Run['counts']> {
  const run = new Run(await StoredMember.create({ seed, wasteBytesMin: seed % 2 === 0 ? 500 : 5000, ...options }));
  await run.crashRepeatedly();
  return run.counts;
}

test('nothing that was acknowledged is lost to power losses, kills and failed syncs', async (t) => {
  for (let seed = 1; seed <= times(120); seed++) {
    await t.test(`seed ${seed}`, async () => {
      const { acknowledged, recoveries, failedSyncs, checkpoints } = await runSeed(seed);
      assert.ok(acknowledged > 100 && recoveries > 5 && failedSyncs > 0 && checkpoints.size > 5);
    });
  }
});

function withSync(kind: string, sync: (file: WritableFile) => Promise<void>): (directory: Directory) => Directory {
  return (directory) => ({
    ...directory,
    async create(name) {
      const file = await directory.create(name);
      return name.includes(kind) ? { ...file, sync: () => sync(file) } : file;
    },
  });
}

const CONTROLS: Record<string, (directory: Directory) => Directory> = {
  'the log is not synced': withSync('wal', () => Promise.resolve()),
  'checkpoints are not synced': withSync('checkpoint', () => Promise.resolve()),
  'a failed sync is retried': withSync('wal', (file) => file.sync().catch(() => file.sync())),
  'the directory is not synced': (directory) => ({ ...directory, sync: () => Promise.resolve() }),
};

for (const [mistake, wrap] of Object.entries(CONTROLS)) {
  test(`negative control: data is lost if ${mistake}`, () =>
    assert.rejects(
      async () => {
        for (let seed = 1; seed <= 20; seed++) await runSeed(seed, { wrap });
      },
      { code: /ERR_ASSERTION|state_damaged/ },
    ));
}
