import assert from 'node:assert/strict';
import { execFileSync, execSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { realEnv, type Env, type TimerHandle } from '../../../../runtime/env.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { io } from '../../../../runtime/io/io.ts';
import { createRecord, takeBoot } from '../../../../kv/cluster/record/record.ts';
import { hasValues, openRecordFile, removeRecord, resetCommandFor } from '../../../../kv/cluster/record/record-file.ts';
import { RecordKeeper } from '../../../../kv/cluster/record/record-keeper.ts';
import { defaultDataDir } from '../../../../kv/storage/default-directory.ts';
import { startQuorate } from '../../../../kv/index.ts';
import { createFifo } from '../../../kit/fifo.ts';
import { freePort } from '../../../kit/ports.ts';
import { failAfterRename } from '../../kit/failing-save.ts';
import {
  mountDrive,
  OWN_PIDS,
  skipWithoutDrives,
  skipWithoutMounts,
  skipWithoutPidNamespaces,
} from '../../../kit/machine.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { startProgram, type Program } from '../../../kit/programs.ts';

async function inFolder(fn: (folder: string) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-record-'));
  try {
    await fn(join(folder, 'n1'));
  } finally {
    await rm(folder, { recursive: true });
  }
}

test('a record that was saved is there after the storage was opened again', async () => {
  await inFolder(async (folder) => {
    const first = await openRecordFile(folder);
    assert.equal(await first.load(), null);
    const record = takeBoot(createRecord('n1@127.0.0.1', 'a1'));
    await first.save(record);
    await first.release();
    const second = await openRecordFile(folder);
    assert.deepEqual(await second.load(), record);
    await second.release();
  });
});

test('what is saved while a save is under way comes after it, and is what a load then reads', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    let record = createRecord('n1@127.0.0.1', 'a1');
    const saves: Promise<void>[] = [];
    for (let i = 0; i < 5; i++) saves.push(storage.save((record = takeBoot(record))));
    assert.deepEqual(await storage.load(), record);
    await Promise.all(saves);
    assert.deepEqual(await storage.load(), record);
    await storage.release();
  });
});

test('a save that fails at its last step leaves the record before it', (t) =>
  inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const record = createRecord('n1@127.0.0.1', 'a1');
    await storage.save(record);
    const { open } = io;
    const opening = t.mock.method(io, 'open', (path: string, flags: string, mode?: number) =>
      path === folder ? Promise.reject(new Error('EMFILE')) : open(path, flags, mode),
    );
    await assert.rejects(storage.save(takeBoot(record)), /cannot save the boot record .*EMFILE/);
    opening.mock.restore();
    assert.deepEqual(await storage.load(), record);
    await storage.release();
    assert.deepEqual(await readdir(folder), ['record.json']);
  }));

test('where that cannot be put back at once, it is when the node stops', (t) =>
  inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const record = createRecord('n1@127.0.0.1', 'a1');
    await storage.save(record);
    const heal = failAfterRename(t, folder);
    await assert.rejects(storage.save(takeBoot(record)), /may count at the next start/).finally(heal);
    await storage.release();
    const next = await openRecordFile(folder);
    assert.deepEqual(await next.load().finally(() => next.release()), record);
  }));

test('a save that was given up does not count when the disk goes on', () =>
  inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const record = createRecord('n1@127.0.0.1', 'a1');
    await storage.save(record);
    // its time is up before the disk has answered
    const setTimer: Env['setTimer'] = (_ms, fire) => (queueMicrotask(fire), { cancel: () => undefined }) as TimerHandle;
    const keeper = new RecordKeeper(storage, record, { ...realEnv, setTimer }, assert.fail);
    assert.match(String(await keeper.save(takeBoot(record))), /has not answered/);
    assert.deepEqual(await storage.load(), record);
    await storage.release();
  }));

test('a reset that was broken off is finished by the next', () =>
  inFolder(async (folder) => {
    const bucket = join(folder, 'buckets', 'jobs');
    // a folder is not deleted as a file is
    await mkdir(join(bucket, 'log-1'), { recursive: true });
    for (const name of ['checkpoint-1', 'log-2']) await writeFile(join(bucket, name), 'values');
    await assert.rejects(removeRecord(folder), /cannot remove all/);
    await rm(join(bucket, 'log-1'), { recursive: true });
    assert.equal(await removeRecord(folder), true);
    assert.deepEqual(await readdir(folder), []);
  }));

test('a folder in use is refused, by open and by reset, and free after release', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    await storage.save(createRecord('n1', 'a1'));
    const others = [openRecordFile(folder), removeRecord(folder)];
    await Promise.all(others.map((other) => assert.rejects(other, (e) => hasCode(e, 'state_in_use'))));
    await storage.release();
    assert.equal(await removeRecord(folder), true);
    const again = await openRecordFile(folder);
    assert.equal(await again.load(), null, 'reset removed it');
    await again.release();
  });
});

test('files of the application in the folder stay, whatever they are called', () =>
  inFolder(async (folder) => {
    await mkdir(join(folder, 'lock-data'), { recursive: true });
    await writeFile(join(folder, 'lock-owners.json'), '{}');
    await (await openRecordFile(folder)).release();
    assert.deepEqual((await readdir(folder)).sort(), ['lock-data', 'lock-owners.json']);
  }));

test("reset leaves a folder alone whose record.json is somebody else's", () =>
  inFolder(async (folder) => {
    await mkdir(join(folder, 'buckets'), { recursive: true });
    await writeFile(join(folder, 'record.json'), '{ "mine": 1 }');
    await assert.rejects(removeRecord(folder), { code: 'state_foreign' });
    const storage = await openRecordFile(folder);
    await assert.rejects(
      storage.load().finally(() => storage.release()),
      { code: 'state_foreign' },
    );
    assert.deepEqual((await readdir(folder)).sort(), ['buckets', 'record.json']);
  }));

test('who finds a folder that is about to be free waits for it', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const next = openRecordFile(folder);
    await delay(300);
    await storage.release();
    await (await next).release();
  });
});

test('of many that want a folder at once one gets it', async () => {
  await inFolder(async (folder) => {
    const results = await Promise.allSettled(Array.from({ length: 8 }, () => openRecordFile(folder)));
    const winners = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    assert.equal(winners.length, 1);
    await winners[0]?.release();
    assert.deepEqual(await readdir(folder), [], 'nothing is left of the others');
  });
});

/** A process that has the folder until it is killed. */
async function holdElsewhere(t: TestContext, folder: string, before: readonly string[] = []): Promise<Program> {
  const module = new URL('../../../../kv/cluster/record/record-file.js', import.meta.url).href;
  const code = `import { openRecordFile } from '${module}'; await openRecordFile(process.argv[1]); console.log('has it'); setInterval(() => 0, 1e6);`;
  const [command, ...args] = [...before, process.execPath, '--input-type=module', '-e', code, folder];
  const program = startProgram(t, command as string, args);
  await program.printed(/has it/);
  return program;
}

test('the folder of a process that was killed is free', async (t) => {
  await inFolder(async (folder) => {
    const program = await holdElsewhere(t, folder);
    program.kill();
    await (await openRecordFile(folder)).release();
  });
});

test('the directory stays locked until a call that is in progress on the I/O thread has ended', (t) =>
  inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const fifo = createFifo(t);
    const blocked = io.readText(fifo.path);
    const released = storage.release();
    await assert.rejects(holdElsewhere(t, folder), /state_in_use/).finally(fifo.unblock);
    await Promise.all([blocked, released]);
    await holdElsewhere(t, folder);
  }));

test('a process that ends while it is asked has the folder no more', async (t) => {
  await inFolder(async (folder) => {
    await mkdir(folder);
    const other = net.createServer().listen(join(folder, 'lock-1-0123456789abcdef'));
    await once(other, 'listening');
    const connect = net.connect;
    const asked = t.mock.method(net, 'connect', (path: string) => {
      const socket = connect(path);
      other.close();
      return socket;
    });
    syncBuiltinESMExports();
    t.after(() => {
      asked.mock.restore();
      syncBuiltinESMExports();
    });
    await (await openRecordFile(folder)).release();
    assert.ok(asked.mock.callCount() > 0);
  });
});

test('a process of another container has the folder, whatever its process id means here', async (t) => {
  const refused = skipWithoutPidNamespaces();
  if (refused !== false) return t.skip(refused);
  await inFolder(async (folder) => {
    const program = await holdElsewhere(t, folder, OWN_PIDS);
    await assert.rejects(openRecordFile(folder), (e) => hasCode(e, 'state_in_use'));
    program.kill();
    await (await openRecordFile(folder)).release();
  });
});

for (const platform of new Set([process.platform, 'darwin']))
  test(`a folder with a path too long for the address of a socket is one process's too, as on ${platform}`, async (t) => {
    const own = process.platform;
    Object.defineProperty(process, 'platform', { value: platform });
    t.after(() => Object.defineProperty(process, 'platform', { value: own }));
    await inFolder(async (folder) => {
      const deep = join(folder, 'a'.repeat(100), 'b'.repeat(100));
      const storage = await openRecordFile(deep);
      await assert.rejects(openRecordFile(deep), (e) => hasCode(e, 'state_in_use'));
      await storage.release();
      await (await openRecordFile(deep)).release();
    });
  });

test('a damaged record is refused, not taken for an empty one', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    await storage.save(createRecord('n1', 'a1'));
    const path = join(folder, 'record.json');
    await writeFile(path, (await readFile(path, 'utf8')).replace('"a1"', '"a2"'));
    await assert.rejects(storage.load(), (e) => hasCode(e, 'state_damaged'));
    await storage.release();
  });
});

test('nothing is saved in a folder that came in the place of the one that was taken, as below a disk that was unmounted', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    const record = createRecord('n1', 'a1');
    await storage.save(record);
    const isGone = (e: unknown): boolean =>
      hasCode(e, 'state_unusable') && /is gone, or not.*restart without it loses/.test((e as Error).message);
    await rename(folder, `${folder}-away`);
    await assert.rejects(storage.save(takeBoot(record)), isGone);
    await mkdir(folder);
    await assert.rejects(storage.save(takeBoot(record)), isGone);
    assert.deepEqual(await readdir(folder), []);
    await rm(folder, { recursive: true });
    await rename(`${folder}-away`, folder);
    await storage.save(takeBoot(record));
    assert.deepEqual(await storage.load(), takeBoot(record));
    await storage.release();
  });
});

test('a record of another version is refused, not misread', async () => {
  await inFolder(async (folder) => {
    const storage = await openRecordFile(folder);
    await storage.save({ ...createRecord('n1', 'a1'), version: 1 as 2 });
    await assert.rejects(storage.load(), (e) => hasCode(e, 'state_damaged') && /version 1/.test((e as Error).message));
    await storage.release();
  });
});

test('a folder that cannot be made is refused with its name and what would be right', async () => {
  const place = `${process.execPath}/state`;
  const isNamed = (e: unknown): boolean => {
    assert.ok(e instanceof Error && hasCode(e, 'state_unusable'), String(e));
    return e.message.startsWith(`cannot use ${place} `) && e.message.endsWith('can be given another dataDir');
  };
  await assert.rejects(openRecordFile(place), isNamed);
  // and by who starts a node
  const node = { name: 'n1@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, threads: 0 } as const;
  await assert.rejects(startQuorate({ ...node, dataDir: place, logger: false }), isNamed);
});

test('a folder below /proc is refused at once', { skip: process.platform !== 'linux' }, async () => {
  await assert.rejects(openRecordFile('/proc/quorate/n1'), (e) => hasCode(e, 'state_unusable'));
});

test('reset of a node that never ran here finds nothing', async () => {
  await inFolder(async (folder) => assert.equal(await removeRecord(folder), false));
});

test("the default folder lies in the user's data directory, one per node name", () => {
  assert.equal(defaultDataDir('1@127.0.0.1', { XDG_STATE_HOME: '/state' }), '/state/quorate/1%40127.0.0.1');
  const unset = defaultDataDir('n1', {});
  assert.ok(unset.endsWith('/.local/state/quorate/n1'));
  for (const XDG_STATE_HOME of ['', 'relative']) assert.equal(defaultDataDir('n1', { XDG_STATE_HOME }), unset);
});

test('a folder that cannot be read is not taken for one without values', () =>
  inFolder(async (folder) => {
    await mkdir(join(folder, 'buckets'), { recursive: true });
    // not even root can read a link to itself
    await symlink('lost+found', join(folder, 'buckets', 'lost+found'));
    assert.equal(await hasValues(folder), false);
    await symlink('jobs', join(folder, 'buckets', 'jobs'));
    await assert.rejects(hasValues(folder), { code: 'state_unusable' });
  }));

test('the advice to reset a node can be pasted into a shell', () => {
  const path = "/srv/my app's $HOME";
  assert.equal(execSync(`quorate() { printf %s "$3"; }; ${resetCommandFor(path)}`, { encoding: 'utf8' }), path);
});

test(
  'a folder whose disk hangs is refused, and can be taken later',
  { skip: unlessSoak || skipWithoutDrives() },
  async (t) => {
    const drive = mountDrive('16M');
    t.after(() => drive.remove());
    drive.freeze();
    await assert.rejects(openRecordFile(drive.folder), {
      code: 'state_unusable',
      message: /not answered.*see to that disk/,
    });
    drive.thaw();
    await (await openRecordFile(drive.folder)).release();
  },
);

const AS_USER = `
import { openRecordFile } from '${new URL('../../../../kv/cluster/record/record-file.js', import.meta.url).href}';
process.setuid(Number(process.argv[2]));
console.log(await openRecordFile(process.argv[1]).then(() => 'taken', String));
`;

test('the owner of a folder in which root has left a lock is told what helps', { skip: skipWithoutMounts() }, () =>
  inFolder(async (folder) => {
    const takeAs = (uid: string): string =>
      execFileSync(process.execPath, ['--input-type=module', '-e', AS_USER, folder, uid], { encoding: 'utf8' });
    const giveAll = (): unknown => execFileSync('chown', ['-R', '12345', dirname(folder)]);
    await mkdir(folder);
    giveAll();
    assert.match(takeAs('0'), /^taken/);
    assert.match(takeAs('12345'), /chmod -R u\+w.* has run a node there.*chown -R/);
    giveAll();
    assert.match(takeAs('12345'), /^taken/);
  }),
);
