/** `quorate backup` and `quorate restore`, with clusters of real OS processes. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { writeBackup } from '../../../../kv/tools/backup/file.ts';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { canonicalKey, realEnv, termToText } from '../../../../runtime/internal.ts';
import { until } from '../../../kit/wait.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { Machine, type RunningCommand } from './machine.ts';

interface TestCluster {
  readonly machine: Machine;
  /** Runs the body of an async function on the first node and resolves to its result. */
  readonly run: (body: string) => Promise<unknown>;
}

async function startCluster(context: TestContext, size = 1): Promise<TestCluster> {
  const machine = await Machine.create(context);
  const nodes = Array.from({ length: size }, (_, i) => machine.start(['node', `${i + 1}`, `--cluster-size=${size}`]));
  const run = async (body: string): Promise<unknown> => {
    const call = `(async () => { ${body.replaceAll('\n', ' ')} })().catch((error) => 'threw ' + error.stack)`;
    const line = `console.log('result', JSON.stringify((await ${call}) ?? null))`;
    const [, json = ''] = await (nodes[0] as RunningCommand).type(line, /result (.*)\n/);
    assert.doesNotMatch(json, /^"threw /);
    return JSON.parse(json);
  };
  await run('await quorate.ready()');
  return { machine, run };
}

async function succeed({ machine }: TestCluster, ...args: string[]): Promise<Record<string, unknown>> {
  const { status, stdout, stderr } = await machine.run([...args, '--json']);
  assert.deepEqual([status, stderr], [0, '']);
  return JSON.parse(stdout) as Record<string, unknown>;
}

async function assertRefused({ machine }: TestCluster, file: string, naming: RegExp): Promise<void> {
  const { status, stderr } = await machine.run(['restore', file]);
  assert.equal(status, EXIT_CODES.refused.code, stderr);
  assert.match(stderr, naming);
}

const START_BUCKET = `await Bucket.startLink({ bucket: 'Orders' }); await PaxosKV.waitForBucket('Orders');`;
const LATER = Date.now() + 3_600_000;

const FILL = `
  await put(tuple(atom('binary'), 1n << 70n), Buffer.from([0, 10, 255]));
  await put('order', 1, { bucket: 'Orders' });
  await kv.set('session', 'anna', { until: ${LATER} });
  await put('chain0', 0, { key: 'session' });
  for (let i = 1; i < 8; i++) await put('chain' + i, i, { key: 'chain' + (i - 1) });
  await kv.set('left', 1);
  await kv.set('right', 2, { key: 'left' });
  await kv.touch('left', { key: 'right' });
  await put('ofPid', 1, { pid: self().pid });
  await put('ofNode', 1, { node: quorate.node.name });
  await put('childOfPid', 1, { key: 'ofPid' });
  await kv.set('grandchildOfPid', 1, { key: 'childOfPid' });
  for (const entry of ['a', 'b']) await Versions.append('log', entry);
  await once('migration', () => 'first');
  cron('report', '@yearly', () => undefined);
  await cron.resume('report');
  await cron.run('report');
  for (let i = 0; i < 500; i++) await withLock('stock', () => undefined);
  await kv.set('stock', 5, { holding: await Paxtor.lock('stock') });
  await leader.campaign('boss', 'old');`;

test('a restore keeps values, key types and lifetimes', async (context) => {
  const [source, target] = await Promise.all([startCluster(context), startCluster(context)]);
  const file = join(source.machine.directory, 'backup');
  await source.run(START_BUCKET + FILL);
  assert.deepEqual((await succeed(source, 'backup', file))['buckets'], ['Orders', 'PaxosKV', 'Paxtor']);

  await assertRefused(target, file, /Orders/);
  await target.run(`${START_BUCKET} await kv.set('mine', 1);`);
  await assertRefused(target, file, /data in the key-value store/);
  await target.run(`await kv.delete('mine'); await Paxtor.lock('a lock is not data');`);
  const truncated = `${file}.truncated`;
  writeFileSync(truncated, readFileSync(file).subarray(0, -100));
  assert.equal((await target.machine.run(['restore', truncated])).status, EXIT_CODES.state.code);
  assert.deepEqual(await target.run(`return [await keys(), await keys({ bucket: 'Orders' })]`), [[], []]);

  const { restored, expired, conflicting } = await succeed(target, 'restore', file);
  assert.deepEqual({ restored, expired, conflicting }, { restored: 19, expired: 1, conflicting: 0 });
  await assertRefused(target, file, /Orders/);
  const expectations: Record<string, unknown> = {
    [`[...await kv.get(tuple(atom('binary'), 1n << 70n))]`]: [0, 10, 255],
    [`kv.set('order', 2, { bucket: 'Orders' }).catch(({ code }) => code)`]: 'write_once',
    [`Promise.all(['chain7', 'left', 'right'].map((key) => kv.get(key)))`]: [7, 1, 2],
    [`Promise.all(['ofPid', 'ofNode', 'childOfPid', 'grandchildOfPid'].map((key) => kv.get(key)))`]:
      Array(4).fill(null),
    [`Versions.append('log', 'c')`]: { ver: 3, value: 'c' },
    [`once('migration', () => 'second')`]: 'first',
    [`(await cron.list()).map(({ name, past }) => [name, past.length])`]: [['report', 1]],
    [`withLock('stock', { timeoutMs: 60000 }, (holding) => kv.update('stock', (n) => n + 1, { holding }))`]: 6,
  };
  for (const [code, expected] of Object.entries(expectations))
    assert.deepEqual(await target.run(`return ${code}`), expected, code);
  assert.doesNotMatch(readFileSync(file, 'utf8'), /\$lock|\$lease/);
  const election = `const before = await leader.current('boss'); await leader.campaign('boss', 'new');
    return [before, (await leader.current('boss')).value];`;
  assert.deepEqual(await target.run(election), [null, 'new']);

  await succeed(target, 'backup', file);
  assert.ok(readFileSync(file, 'utf8').includes(`"until":${LATER},`));
  await target.run(`await kv.delete('session'); await kv.delete('left');`);
  const areGone = `return await kv.get('chain7') === null && await kv.get('right') === null`;
  await until(async () => (await target.run(areGone)) === true, 'bound keys to end with their parents');
});

test('the timer of a restored actor runs without a call', { skip: unlessSoak }, async (context) => {
  const [source, target] = await Promise.all([startCluster(context), startCluster(context)]);
  const file = join(source.machine.directory, 'backup');
  const registerAlarms = (ring: string): string => `globalThis.alarms = actors('alarm', class extends Actor {
    state = { hasRung: false };
    set() { this.after('ring', 200, 'ring'); }
    ring() { ${ring}; }
  });`;
  await source.run(`${registerAlarms('this.set()')} await alarms.get('anna').set();`);
  await succeed(source, 'backup', file);

  await succeed(target, 'restore', file);
  await target.run(registerAlarms('this.state.hasRung = true'));
  await target.run(`for await (const { hasRung } of alarms.watch('anna')) if (hasRung) break;`);
});

test(
  'a backup of a busy actor has the rows of its state, and its waiting messages',
  { skip: unlessSoak },
  async (context) => {
    const [source, target] = await Promise.all([startCluster(context), startCluster(context)]);
    const file = join(source.machine.directory, 'backup');
    const register = `globalThis.books = actors('book', class extends Actor {
    state = { edition: 0 };
    pages = this.storage('pages');
    print() { this.state.edition += 1; for (let i = 0; i < 50; i++) this.pages.set(i, [this.state.edition, 'x'.repeat(500)]); }
    async check() { return (await this.pages.list()).filter(({ value }) => value[0] === this.state.edition).length; }
  });`;
    await source.run(`${register}
    await actors('letter', class extends Actor { read() {} }, { host: false }).send('anna').read();
    await books.get('a').print();
    void (async () => { for (;;) await books.get('a').print(); })();`);
    await succeed(source, 'backup', file);
    await succeed(target, 'restore', file);
    assert.equal(await target.run(`${register} return books.get('a').check();`), 50);
    await target.run(`await new Promise((read) => actors('letter', class extends Actor { read() { read(); } }));`);
  },
);

test(
  'a backup has the keys of a bucket that no node runs, unless that bucket is skipped',
  { skip: unlessSoak },
  async (context) => {
    const cluster = await startCluster(context);
    const file = join(cluster.machine.directory, 'backup');
    await cluster.run(`${START_BUCKET} await put('order', 1, { bucket: 'Orders' }); await Supervisor.stop('Orders')`);
    assert.equal((await succeed(cluster, 'backup', file))['saved'], 1);
    const { saved, stoppedBuckets } = await succeed(cluster, 'backup', file, '--skip-stopped');
    assert.deepEqual([saved, stoppedBuckets], [0, ['Orders']]);
  },
);

test(
  'a backup during writes contains every write that was acknowledged before it began',
  { skip: unlessSoak },
  async (context) => {
    const [source, target] = await Promise.all([startCluster(context, 3), startCluster(context)]);
    const file = join(source.machine.directory, 'backup');
    await source.run(`
    await Promise.all(Array.from({ length: 3000 }, (_, i) => put(i, i)));
    globalThis.counts = Array(8).fill(0);
    globalThis.isWriting = true;
    globalThis.writers = counts.map(async (_, i) => {
      while (isWriting) {
        const { ver } = await Versions.append(i, 'entry');
        counts[i] = await kv.set('count' + i, ver);
      }
    });
    while (counts.includes(0)) await kv.get('count0');`);
    const before = (await source.run('return counts')) as number[];
    await succeed(source, 'backup', file);
    const after = (await source.run('isWriting = false; await Promise.all(writers); return counts')) as number[];
    await succeed(target, 'restore', file);
    const countKeys = `return (await Promise.all(Array.from({ length: 3000 }, (_, i) => kv.get(i)))).filter((n, i) => n === i).length`;
    assert.equal(await target.run(countKeys), 3000);
    for (const [i, least] of before.entries()) {
      const [count, latest, hasHistory] = (await target.run(`
      const ver = (await Versions.latest(${i}))?.ver ?? 0;
      const history = await Promise.all(Array.from({ length: ver }, (_, n) => Versions.get(${i}, n + 1)));
      return [await kv.get('count${i}'), ver, !history.includes(null)];`)) as [number, number, boolean];
      const most = after[i] ?? 0;
      assert.ok(least < most, 'the writer ran during the backup');
      for (const value of [count, latest])
        assert.ok(least <= value && value <= most, `${value} is not between ${least} and ${most}`);
      assert.ok(hasHistory);
    }
  },
);

test(
  'an interrupted restore can be run again, and an interrupted backup leaves the earlier file',
  { skip: unlessSoak },
  async (context) => {
    const cluster = await startCluster(context);
    const { machine, run } = cluster;
    const [file, other] = [join(machine.directory, 'backup'), join(machine.directory, 'other')];
    const header = { createdAt: new Date().toISOString(), buckets: ['PaxosKV'] };
    const entries = Array.from({ length: 15_000 }, (_, i) => {
      const until = i === 1 ? Date.now() - 1 : null;
      return { bucket: 'PaxosKV', key: canonicalKey(i), value: termToText(i), writeOnce: false, until, parent: null };
    });
    await writeBackup(realEnv, file, header, Readable.from([entries]));
    await writeBackup(realEnv, other, header, Readable.from([]));

    const restore = machine.start(['restore', file]);
    await run(`for await (const { kind } of PaxosKV.watch({ key: 0 })) if (kind === 'value') break;
    process.kill(${restore.child.pid}, 'SIGINT');`);
    assert.equal((await restore.ended).status, EXIT_CODES.interrupted.code);
    assert.equal(await run(`await kv.set(0, 'newer'); return kv.get(14999)`), null);
    await until(async () => (await run('return quorate.health().ready')) === false, 'the node not to be ready');
    assert.match((await machine.run(['status'])).stdout, /only a part of a backup/);
    assert.equal((await machine.run(['backup', other])).status, EXIT_CODES.refused.code);
    await assertRefused(cluster, other, /another backup/);
    const { status, stdout } = await machine.run(['restore', file, '--json']);
    assert.equal(status, EXIT_CODES.refused.code);
    const { restored, expired, conflicting } = JSON.parse(stdout) as Record<string, number>;
    assert.deepEqual({ restored, expired, conflicting }, { restored: 14_998, expired: 1, conflicting: 1 });
    assert.deepEqual(await run(`return [await kv.get(0), (await keys()).length]`), ['newer', 14_999]);

    const earlier = readFileSync(other);
    const hasTemporaryFile = (): boolean => readdirSync(machine.directory).some((name) => name.endsWith('.tmp'));
    const backup = machine.start(['backup', other]);
    await until(hasTemporaryFile, 'the backup to begin');
    backup.kill('SIGTERM');
    assert.equal((await backup.ended).status, 143);
    assert.deepEqual([readFileSync(other), hasTemporaryFile()], [earlier, false]);
    assert.equal((await machine.run(['backup', join(other, 'no directory')])).status, EXIT_CODES.state.code);
  },
);
