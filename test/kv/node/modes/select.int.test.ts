/** How options and environment variables select the deployment mode and the data directory of local mode. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { QuorateOptions } from '../../../../kv/index.ts';
import type { CheckedClusterOptions } from '../../../../kv/membership/options.ts';
import type { Deployment } from '../../../../kv/node/modes/deployment.ts';
import { localDirectory, mainScript } from '../../../../kv/node/modes/local-directory.ts';
import { planDeployment } from '../../../../kv/node/modes/select.ts';
import { modesIn, withEnvironment } from '../../../../kv/node/settings.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { badarg } from '../../../kit/errors.ts';

const PEERS = ['n1@127.0.0.1'];
const POSTGRES = 'postgres://db/app';

async function plan(options: QuorateOptions, environment: NodeJS.ProcessEnv = {}): Promise<Deployment> {
  return planDeployment(withEnvironment(options, environment), environment);
}

function clusterOf({ store }: Deployment): CheckedClusterOptions {
  assert.ok('options' in store);
  return store.options;
}

test('a name selects Paxos mode, unless local is set', async () => {
  const options = { name: 'n1@127.0.0.1', dataDir: temporaryDirectory() };
  assert.equal(clusterOf(await plan(options)).initialMembers.length, 3);
  assert.equal(clusterOf(await plan(options, { QUORATE_LOCAL: 'true' })).isLocal, true);
  await assert.rejects(plan({}, { QUORATE_LOCAL: 'yes' }), badarg({ variable: 'QUORATE_LOCAL' }));
  await assert.rejects(plan({ local: false }), badarg({ condition: 'missing_mode' }));
});

test('a mode in code overrides the environment, except for local mode, and two modes are refused', async () => {
  const environment = { QUORATE_LOCAL: 'true', QUORATE_POSTGRES: POSTGRES };
  assert.deepEqual(modesIn(withEnvironment({ peers: PEERS }, environment)), ['peers']);
  assert.deepEqual(modesIn(withEnvironment({ local: false }, environment)), ['postgres']);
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

test('local mode is refused on a hosting platform unless it is explicit or in memory', async () => {
  const dataDir = temporaryDirectory();
  const variables = [
    'KUBERNETES_SERVICE_HOST',
    'ECS_CONTAINER_METADATA_URI_V4',
    'FLY_MACHINE_ID',
    'DYNO',
    'RENDER_INSTANCE_ID',
    'RAILWAY_REPLICA_ID',
    'K_SERVICE',
  ];
  for (const variable of variables) {
    const environment = { [variable]: 'x' };
    await assert.rejects(plan({ dataDir }, environment), badarg({ condition: 'local_on_platform', variable }));
    assert.deepEqual((await plan({ dataDir, local: true }, environment)).warnings, []);
    assert.deepEqual((await plan({ dataDir: null }, environment)).warnings, []);
  }
});

test('a container on an unknown platform gets one warning, and a directory with other files gets no .gitignore', async () => {
  const dataDir = temporaryDirectory();
  writeFileSync(join(dataDir, 'notes'), '');
  assert.deepEqual((await plan({ dataDir }, { container: 'podman' })).warnings, [{ code: 'local_in_container' }]);
  assert.equal(existsSync(join(dataDir, '.gitignore')), false);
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
