/** An acceptor that has ended may still be writing when the next one begins. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Register, startQuorate, waitForBucket, type Quorate } from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { openFolder, type Folder, type WritableFile } from '../../../../runtime/files.ts';
import { Exit } from '../../../../runtime/index.ts';
import { MemoryNetwork } from '../../../kit/memory-network.ts';
import { until } from '../../../kit/wait.ts';

const PATIENT = { noQuorum: 'retry', timeoutMs: 20_000 } as const;
const SLOW_MS = 500;

class Machine {
  /** Called once, before the bucket's next file is made; that takes long then. */
  beforeFile: (() => void) | null = null;
  delay = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, SLOW_MS));
  isFull = false;
  slowFile: Promise<WritableFile> | null = null;
  readonly log: string[] = [];
  readonly #dataDir = mkdtempSync(join(tmpdir(), 'quorate-successors-'));
  #quorate: Quorate | null = null;

  constructor(t: TestContext) {
    t.after(async () => {
      await this.#quorate?.stop();
      rmSync(this.#dataDir, { recursive: true });
    });
  }

  async restart(): Promise<void> {
    await this.#quorate?.stop();
    this.#quorate = await startQuorate({
      name: 'n1@127.0.0.1',
      cookie: 'successors',
      clusterSize: 1,
      threads: 0,
      storage: 'disk',
      dataDir: this.#dataDir,
      transport: new MemoryNetwork({ env: realEnv }).transport(),
      env: { ...realEnv, folder: (place) => this.#folder(place) },
      logger: (_, text) => void this.log.push(text),
    });
    await this.#quorate.ready();
  }

  run<T>(fn: () => Promise<T>): Promise<T> {
    return this.#quorate?.node.run(fn) ?? assert.fail();
  }

  kill(name: string): void {
    this.#quorate?.node.spawn((self) => self.exit(self.whereis(name) ?? assert.fail(), Exit.kill));
  }

  #folder(place: string): Folder {
    const real = openFolder(place, realEnv.now);
    const create: Folder['create'] = async (name) => {
      if (this.isFull) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
      if (this.beforeFile === null) return real.create(name);
      this.beforeFile();
      this.beforeFile = null;
      return (this.slowFile = this.delay().then(() => real.create(name)));
    };
    return place.includes('PaxosKV') ? { ...real, create } : real;
  }
}

/** Until that is so: a checkpoint is due after a few. */
async function overwrite(isEnough: () => boolean): Promise<void> {
  for (let i = 0; i < 20 && !isEnough(); i++) await Register.set('large', Buffer.alloc(600_000, i)).catch(() => null);
  assert.ok(isEnough());
}

test('what the next acceptor has written is not cut off by the one before', async (t) => {
  const machine = new Machine(t);
  await machine.restart();
  machine.beforeFile = () => machine.kill('PaxosKV.Acceptor');
  await machine.run(async () => {
    await overwrite(() => machine.slowFile !== null);
    await waitForBucket('PaxosKV', { timeoutMs: 20_000 });
    await Register.set('x', 'new', PATIENT);
    await machine.slowFile;
    await Register.set('y', Buffer.alloc(200_000), PATIENT);
  });
  await machine.restart();
  assert.equal(await machine.run(() => Register.get('x')), 'new');
});

test('an acceptor that is killed while it starts leaves the next one nothing that speaks in its name', async (t) => {
  const machine = new Machine(t);
  await machine.restart();
  machine.beforeFile = () => machine.kill('PaxosKV.Acceptor');
  machine.kill('PaxosKV.Acceptor');
  await until(() => machine.slowFile !== null);
  await machine.slowFile;
  await machine.run(async () => {
    await waitForBucket('PaxosKV', { timeoutMs: 20_000 });
    await Register.set('x', 1, PATIENT);
    machine.isFull = true;
    await overwrite(() => machine.log.some((line) => line.includes('its logs grow')));
  });
});

test('while the disk of the one before hangs the log says so, and afterwards the bucket goes on', async (t) => {
  const machine = new Machine(t);
  await machine.restart();
  machine.beforeFile = () => machine.kill('PaxosKV.Acceptor');
  let goOn = (): void => undefined;
  machine.delay = () => new Promise<void>((resolve) => (goOn = resolve));
  machine.kill('PaxosKV.Acceptor');
  await until(() => machine.log.some((line) => /files in .* are closed.*see to that disk/.test(line))).finally(() =>
    goOn(),
  );
  await machine.run(() => Register.set('x', 1, PATIENT));
});
