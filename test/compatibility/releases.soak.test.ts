/** Runs the earlier releases against the stores that the current code has opened. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { kv, startQuorate, type QuorateOptions } from '../../kv/index.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { COMMAND } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { freeze, startProgram, type Program } from '../kit/programs.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../kit/redis-servers.ts';
import { voterOptions } from './application.ts';
import { directoryOf, VERSIONS } from './releases.ts';

/** The lease is the default one, because a running instance is recognized by its renewals. */
const OPTIONS: QuorateOptions = { threads: 0, stopOnSignals: false };

type Nodes = readonly QuorateOptions[];

function startRelease(t: TestContext, directory: string, nodes: Nodes): Program {
  const options = JSON.stringify(nodes.map((own) => ({ ...OPTIONS, ...own })));
  return startProgram(t, process.execPath, [join(import.meta.dirname, 'release-program.js'), options], {}, directory);
}

async function write(release: Program, value: string): Promise<boolean> {
  release.child.stdin?.write(`${value}\n`);
  return (await release.printed(new RegExp(`^${value} (.*)\n`, 'm')))[1] === 'written';
}

async function withCurrent<T>(nodes: Nodes, fn: () => Promise<T>): Promise<T | undefined> {
  const started = await Promise.all(nodes.map((own) => startQuorate({ ...OPTIONS, logger: false, ...own })));
  try {
    await Promise.all(started.map((node) => node.ready()));
    return await started[0]?.node.run(fn);
  } finally {
    await Promise.all(started.map((node) => node.stop()));
  }
}

const readLast = (nodes: Nodes): Promise<unknown> => withCurrent(nodes, () => kv.get('last'));

async function assertRefused(release: Program, reason: RegExp): Promise<void> {
  await release.printed(/^refused: .*\n|^started$/m);
  assert.doesNotMatch(release.output(), /^started$/m);
  assert.match(release.output(), reason);
}

async function assertDirectoriesTakenOver(t: TestContext, directory: string, nodes: Nodes): Promise<void> {
  const old = startRelease(t, directory, nodes);
  assert.ok(await write(old, 'before'));
  old.kill();
  await old.ended();
  assert.equal(await readLast(nodes), 'before');
  for (const node of nodes) await assertRefused(startRelease(t, directory, [node]), /not written by this release/);
  assert.equal(await readLast(nodes), 'before');
}

/** `args` name the store for a command. */
async function assertBackendTakenOver(
  t: TestContext,
  directory: string,
  node: QuorateOptions,
  args: readonly string[],
): Promise<void> {
  const old = startRelease(t, directory, [node]);
  assert.ok(await write(old, 'first'));
  await assert.rejects(readLast([node]), /stop all instances/);
  const command = startProgram(t, process.execPath, [COMMAND, 'backup', join(temporaryDirectory(), 'backup'), ...args]);
  assert.notEqual(await command.ended(), 0);
  assert.match(command.output(), /Upgrade the application first/);
  assert.ok(await write(old, 'before'));
  await freeze(old.child);
  await withCurrent([node], async () => {
    assert.equal(await kv.get('last'), 'before');
    old.kill('SIGCONT');
    assert.equal(await write(old, 'after'), false);
    assert.equal(await kv.get('last'), 'before');
  });
  const fresh = { ...node, namespace: 'fresh' };
  await readLast([fresh]);
  for (const one of [node, fresh])
    await assertRefused(startRelease(t, directory, [one]), /upgrade (this|quorate)|and upgrade/i);
  assert.equal(await readLast([node]), 'before');
}

for (const version of VERSIONS) {
  const directory = directoryOf(version);

  test(`${version} is locked out of a directory of local mode`, (t) =>
    assertDirectoriesTakenOver(t, directory, [{ local: true, dataDir: temporaryDirectory() }]));

  test(`${version} is locked out of the directory of each voter`, async (t) =>
    assertDirectoriesTakenOver(t, directory, voterOptions(temporaryDirectory(), await freePort())));

  test(
    `${version} is locked out of Postgres once it is silent, and only of that namespace`,
    { skip: skipWithoutPostgres() },
    async (t) => {
      const server = await PostgresServer.start(t);
      const neighbor = startRelease(t, directory, [{ postgres: server.url, namespace: 'neighbor' }]);
      assert.ok(await write(neighbor, 'before'));
      await assertBackendTakenOver(t, directory, { postgres: server.url }, ['--postgres', server.url]);
      assert.ok(await write(neighbor, 'after'));
      assert.deepEqual(await server.query('SELECT namespace FROM quorate_servers WHERE recovered > 0'), []);
    },
  );

  test(`${version} is locked out of Redis once it is silent`, { skip: skipWithoutRedis() }, async (t) => {
    const redis = urlsOf(await startServers(t));
    await assertBackendTakenOver(t, directory, { redis }, ['--redis', redis.join()]);
  });

  test(`${version} refuses a new backup`, async (t) => {
    const [dataDir, file] = [temporaryDirectory(), join(temporaryDirectory(), 'backup')];
    await withCurrent([{ local: true, dataDir }], async () => {
      const backup = startProgram(t, process.execPath, [COMMAND, 'backup', file, '--data-dir', dataDir]);
      assert.equal(await backup.ended(), 0, backup.output());
    });
    const target = temporaryDirectory();
    await startRelease(t, directory, [{ local: true, dataDir: target }]).printed(/^started$/m);
    const restore = startProgram(t, join(directory, 'node_modules', '.bin', 'quorate'), [
      'restore',
      file,
      '--data-dir',
      target,
    ]);
    assert.notEqual(await restore.ended(), 0);
    assert.match(restore.output(), /format version 3/);
  });
}
