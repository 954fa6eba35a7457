/** The files of examples/deploy: they fit together, and the instances of the Compose file run, on this machine. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse, parseAllDocuments } from 'yaml';
import { withEnvironment } from '../../kv/node/settings.ts';
import { packageRoot } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { repositoryRoot } from '../tooling/repository.ts';

type Environment = Readonly<Record<string, string>>;

const READY_MS = 90_000;
const read = (name: string): string => readFileSync(join(repositoryRoot, 'examples/deploy', name), 'utf8');

/** Every name is an initial member's, and there is none twice. */
function assertFit(environments: readonly Environment[]): void {
  const settings = environments.map((environment) =>
    // secrets are mounted where it runs
    withEnvironment({ cookie: 'secret' }, { ...environment, QUORATE_COOKIE: '', QUORATE_COOKIE_FILE: '' }),
  );
  const names = settings.map(({ name }) => name);
  for (const { peers } of settings) assert.deepEqual(peers, names);
}

test('three instances as the Compose file has them become ready, and stop in order', async (t) => {
  const { services } = parse(read('compose.yaml'), { merge: true }) as {
    services: Readonly<Record<string, { environment: Environment }>>;
  };
  const environments = Object.values(services).map(({ environment }) => environment);
  assertFit(environments);
  const folder = mkdtempSync(join(tmpdir(), 'quorate-deploy-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(packageRoot, join(folder, 'node_modules', 'quorate'));
  writeFileSync(join(folder, 'app.mjs'), read('app.mjs'));
  writeFileSync(join(folder, 'cookie'), 'secret\n');
  const epmd = String(await freePort());
  const instances = await Promise.all(
    environments.map(async (environment, i) => {
      // one machine instead of three
      const here = Object.entries(environment).map(([name, value]) => [
        name,
        value.replaceAll(/@app\d/g, '@127.0.0.1'),
      ]);
      const port = await freePort();
      const program = startProgram(t, process.execPath, [join(folder, 'app.mjs')], {
        ...(Object.fromEntries(here) as Environment),
        QUORATE_COOKIE_FILE: join(folder, 'cookie'),
        QUORATE_DATA_DIR: join(folder, `state ${i}`),
        HEALTH_PORT: String(port),
        ERL_EPMD_PORT: epmd,
      });
      return { program, ready: `http://127.0.0.1:${port}/ready` };
    }),
  );
  for (const { program, ready } of instances) {
    await program.printed(/^n\d@127\.0\.0\.1 is ready$/m, READY_MS);
    await until(async () => (await fetch(ready)).ok);
  }
  for (const { program } of instances) {
    program.kill('SIGTERM');
    assert.equal(await program.ended(), 'SIGTERM', program.output());
  }
});

interface Manifest {
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly publishNotReadyAddresses: boolean;
    readonly podManagementPolicy: string;
    readonly serviceName: string;
    readonly replicas: number;
    readonly template: { readonly spec: { readonly containers: readonly Container[] } };
  };
}

interface Container {
  readonly env: readonly { readonly name: string; readonly value?: string }[];
}

test('the pods of the Kubernetes file know each other, and are found before they are ready', () => {
  const documents = parseAllDocuments(read('kubernetes.yaml')).map((one) => one.toJS() as Manifest);
  const [service, , set] = documents as [Manifest, Manifest, Manifest];
  assert.equal(service.spec.publishNotReadyAddresses, true);
  assert.equal(set.spec.podManagementPolicy, 'Parallel');
  assert.equal(set.spec.serviceName, service.metadata.name);
  const [container] = set.spec.template.spec.containers as [Container];
  const environments = Array.from({ length: set.spec.replicas }, (_, i): Environment => {
    const given = container.env.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value] as const]));
    return Object.fromEntries(
      given.map(([name, value]) => [name, value.replace('$(POD)', `${set.metadata.name}-${i}`)]),
    );
  });
  assertFit(environments);
});

test('the settings that the unit of systemd speaks of are there', () => {
  const variables = Array.from(read('app.service').matchAll(/(QUORATE_\w+)=(\S+)/g), ([, name, value]) => [
    name,
    value,
  ]);
  const { name, peers } = withEnvironment({}, { ...Object.fromEntries(variables), QUORATE_COOKIE_FILE: '' });
  assert.ok(Array.isArray(peers) && peers.includes(name));
});
