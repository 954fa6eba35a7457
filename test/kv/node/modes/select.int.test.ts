/** How options and environment variables select the deployment mode and the data directory of local mode. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { QuorateOptions } from '../../../../kv/index.ts';
import type { CheckedClusterOptions } from '../../../../kv/membership/options.ts';
import type { Deployment } from '../../../../kv/node/modes/deployment.ts';
import { localDirectory, mainScript } from '../../../../kv/node/modes/local-directory.ts';
import { planDeployment } from '../../../../kv/node/modes/select.ts';
import { findSurroundings, PLATFORMS, type Surroundings } from '../../../../kv/node/modes/surroundings.ts';
import { modesIn, readSettings } from '../../../../kv/node/settings.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { badarg } from '../../../kit/errors.ts';

const PEERS = ['n1@127.0.0.1'];
const POSTGRES = 'postgres://db/app';

/** Plans a start on a machine that is no container and has no terminal, unless `machine` says otherwise. */
async function plan(
  options: QuorateOptions,
  environment: NodeJS.ProcessEnv = {},
  machine: Partial<Surroundings> = {},
): Promise<Deployment> {
  const surroundings = { ...findSurroundings(environment), isContainer: false, hasTerminal: false, ...machine };
  return planDeployment(readSettings(options, environment).options, surroundings);
}

const missing = (why: RegExp): ReturnType<typeof badarg> => badarg({ condition: 'missing_mode', why });

function clusterOf({ store }: Deployment): CheckedClusterOptions {
  assert.ok('options' in store);
  return store.options;
}

test('a name selects Paxos mode only with a size, or in development with a cookie and a number', async () => {
  const options = { name: 'n1@127.0.0.1', cookie: 'secret', dataDir: temporaryDirectory() };
  const production = { NODE_ENV: 'production' };
  assert.equal(clusterOf(await plan(options)).initialMembers.length, 3);
  assert.equal(clusterOf(await plan({ ...options, clusterSize: 3 }, production)).initialMembers.length, 3);
  assert.equal(clusterOf(await plan(options, { QUORATE_LOCAL: 'true' })).isLocal, true);
  await assert.rejects(plan(options, production), missing(/NODE_ENV/));
  await assert.rejects(plan({}, { QUORATE_NAME: options.name }), missing(/name alone/));
  await assert.rejects(plan({ ...options, name: 'web@127.0.0.1' }), missing(/name alone/));
  await assert.rejects(plan({ local: false }), missing(/local is false/));
});

test('a mode in code overrides the environment, except for local mode, and two modes are refused', async () => {
  const environment = { QUORATE_LOCAL: 'true', QUORATE_POSTGRES: POSTGRES };
  assert.deepEqual(modesIn(readSettings({ peers: PEERS }, environment).options), ['peers']);
  assert.deepEqual(modesIn(readSettings({ local: false }, environment).options), ['postgres']);
  const refused = badarg({ condition: 'several_modes' });
  await assert.rejects(plan({ local: true }, { QUORATE_POSTGRES: POSTGRES }), refused);
  await assert.rejects(plan({}, environment), refused);
  await assert.rejects(plan({ peers: PEERS, postgres: POSTGRES }), refused);
});

test('options that do not apply in local mode are refused before the directory is created', async () => {
  const dataDir = join(temporaryDirectory(), 'data');
  const refused = (options: QuorateOptions, details: Record<string, unknown>): Promise<void> =>
    assert.rejects(plan({ local: true, dataDir, ...options }), badarg(details));
  await refused({ clusterSize: 3 }, { condition: 'not_in_local_mode', argument: 'clusterSize' });
  await refused({ bootstrap: 'new' }, { condition: 'not_in_local_mode', argument: 'bootstrap' });
  await refused({ storage: 'memory' }, { condition: 'memory_in_local_mode' });
  await refused({ listen: { host: '0.0.0.0' } }, { argument: 'listen.host' });
  await refused({ name: 'app@10.0.0.1' }, { argument: 'name' });
  assert.equal(existsSync(dataDir), false);
});

test('a deployed application gets local mode only if it is explicit or in memory', async () => {
  const dataDir = temporaryDirectory();
  const platforms = Object.keys(PLATFORMS).map((variable) => ({ [variable]: 'x', NODE_ENV: 'development' }));
  const stages = ['production', '"Production"\r', 'staging'].map((NODE_ENV) => ({ NODE_ENV }));
  for (const environment of [...platforms, ...stages]) {
    const why = new RegExp(Object.keys(environment)[0] as string);
    await assert.rejects(plan({ dataDir }, environment, { hasTerminal: true }), missing(why));
    assert.deepEqual((await plan({ dataDir, local: true }, environment)).warnings, []);
    assert.deepEqual((await plan({ dataDir: null }, environment)).warnings, []);
  }
  assert.equal(clusterOf(await plan({ dataDir }, { VERCEL: '1', VERCEL_ENV: 'development' })).isLocal, true);
});

test('a container without a terminal needs a mode, a data directory or NODE_ENV', async (t) => {
  const { run } = project(t, 'app');
  const container = { isContainer: true };
  await assert.rejects(run('app', {}, {}, container), missing(/container/));
  assert.deepEqual((await run('app', {}, { NODE_ENV: 'Development ' }, container)).warnings, []);
  assert.deepEqual((await run('app', {}, { QUORATE_LOCAL: 'true' }, container)).warnings, []);
  assert.equal(clusterOf(await run('app', {}, {}, { ...container, hasTerminal: true })).isLocal, true);
  const dataDir = temporaryDirectory();
  writeFileSync(join(dataDir, 'notes'), '');
  assert.deepEqual((await plan({ dataDir }, {}, container)).warnings, [{ code: 'local_in_container' }]);
  assert.equal(existsSync(join(dataDir, '.gitignore')), false);
});

interface Project {
  readonly root: string;
  readonly add: (directory: string, manifest?: object) => void;
  /** Plans the start of `main.js` in a directory. */
  readonly run: (directory: string, ...rest: Parameters<typeof plan>) => Promise<Deployment>;
}

/** Creates a package named `app` in each of the directories. */
function project(t: TestContext, ...directories: readonly string[]): Project {
  const root = realpathSync(temporaryDirectory());
  const { argv } = process;
  t.after(() => (process.argv = argv));
  const add: Project['add'] = (directory, manifest = { name: 'app' }) => {
    mkdirSync(join(root, directory), { recursive: true });
    writeFileSync(join(root, directory, 'package.json'), JSON.stringify(manifest));
    writeFileSync(join(root, directory, 'main.js'), '');
  };
  for (const directory of directories) add(directory);
  const run: Project['run'] = (directory, ...rest) => {
    process.argv = ['node', join(root, directory, 'main.js')];
    return plan(...rest);
  };
  return { root, add, run };
}

const notLasting = (why: RegExp): ReturnType<typeof badarg> => badarg({ condition: 'data_dir_not_lasting', why });

test('the default directory is outside the build output, and data in the output must be moved first', async (t) => {
  const { root, add, run } = project(t, 'app');
  const cases = [
    ['dist', { type: 'module' }, '.quorate'],
    ['lib/cjs', { type: 'commonjs' }, '.quorate'],
    ['.next/standalone', { name: 'app' }, '.quorate'],
    ['dist/apps/api', { name: 'api' }, '.quorate-api'],
    ['packages/worker', { name: 'worker' }, 'packages/worker/.quorate'],
  ] as const;
  for (const [directory, manifest, expected] of cases) {
    add(`app/${directory}`, manifest);
    assert.equal(clusterOf(await run(`app/${directory}`, {})).dataDir, join(root, 'app', expected));
  }
  const found = join(root, 'app/dist/.quorate');
  mkdirSync(found);
  await assert.rejects(run('app/dist', {}), badarg({ condition: 'data_dir_moved', found }));
});

test('no data directory is created in the directory of a release', async (t) => {
  const { root, run } = project(t, 'releases/41', 'builds/abc');
  symlinkSync('builds/abc', join(root, 'current'));
  const paxos = { peers: PEERS, name: 'n1@127.0.0.1', cookie: 'secret' };
  for (const release of ['releases/41', 'current']) {
    await assert.rejects(run(release, { local: true }), badarg({ condition: 'data_dir_in_release' }));
    for (const mode of [{ local: true }, paxos]) {
      await assert.rejects(
        run(release, { ...mode, dataDir: join(root, release, 'data') }),
        badarg({ condition: 'data_dir_in_release' }),
      );
      assert.equal(clusterOf(await run(release, { ...mode, dataDir: join(root, 'data') })).dataDir, join(root, 'data'));
    }
    mkdirSync(join(root, release, 'shipped'));
    const shipped = { local: true, dataDir: join(root, release, 'shipped') };
    await assert.rejects(run(release, shipped), badarg({ condition: 'data_dir_in_release' }));
    symlinkSync(join(root, 'data'), join(root, release, '.quorate'));
    assert.equal(clusterOf(await run(release, { local: true })).isLocal, true);
  }
});

test('data that was moved into the data directory, instead of to it, is not ignored', async (t) => {
  const { root, run } = project(t, 'app');
  mkdirSync(join(root, 'shared/.quorate'), { recursive: true });
  writeFileSync(join(root, 'shared/.quorate/hard-state'), '');
  await assert.rejects(
    run('app', { local: true, dataDir: join(root, 'shared') }),
    badarg({ condition: 'data_dir_nested' }),
  );
});

test('a default directory is kept in production, but none is created there or beside a copy with data', async (t) => {
  const { root, run } = project(t, 'app-1.0', 'app-1.1');
  const production = { NODE_ENV: 'production', QUORATE_LOCAL: 'true' };
  await assert.rejects(run('app-1.0', {}, production), notLasting(/NODE_ENV/));
  await run('app-1.0', {});
  assert.equal(clusterOf(await run('app-1.0', {}, production)).dataDir, join(root, 'app-1.0/.quorate'));
  await assert.rejects(run('app-1.1', {}), notLasting(/app-1\.0/));
  mkdirSync(join(root, 'app-1.1/.git'));
  assert.equal(clusterOf(await run('app-1.1', {})).dataDir, join(root, 'app-1.1/.quorate'));
});

test("the default directory is beside the package.json of the application's script", () => {
  const root = realpathSync(temporaryDirectory());
  for (const name of ['app', 'other', 'app/node_modules/next']) {
    mkdirSync(join(root, name, 'src'), { recursive: true });
    for (const file of ['package.json', 'src/main.js']) writeFileSync(join(root, name, file), '{}');
  }
  symlinkSync('app', join(root, 'current'));
  const main = join(root, 'app/src/main.js');
  const found = (script: string, pm2Script = '/usr/bin/npm'): string =>
    localDirectory(mainScript(['node', script], { pm_exec_path: pm2Script }), join(root, 'other/src'));
  for (const script of [main, join(root, 'current/src/main.js'), join(root, 'app'), join(root, 'app/src/main')])
    assert.equal(found(script), join(root, 'app/.quorate'));
  assert.equal(found('/usr/lib/node_modules/pm2/lib/ProcessContainerFork.js', main), join(root, 'app/.quorate'));
  for (const script of [join(root, 'app/node_modules/next/src/main.js'), 'an argument of node -e'])
    assert.equal(found(script), join(root, 'other/.quorate'));
});
