/** Checks the files in examples/deploy for consistency, and runs the instances of the Compose file without Docker. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse, parseAllDocuments } from 'yaml';
import { peerNames } from '../../kv/membership/peer-names.ts';
import { readSettings } from '../../kv/node/settings.ts';
import { packageRoot } from '../kit/package.ts';
import { freePort } from '../kit/ports.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

type Environment = Readonly<Record<string, string>>;

const READY_MS = 90_000;
const read = (name: string): string => readFileSync(join(repositoryRoot, 'examples/deploy', name), 'utf8');

/** The `peers` option that an environment selects. A cookie is passed because the secret file does not exist here. */
const peersIn = (environment: Environment): unknown => readSettings({ cookie: 'secret' }, environment).options.peers;

test('three instances with the settings of the Compose file become ready and shut down gracefully', async (t) => {
  const { services } = parse(read('compose.yaml'), { merge: true }) as {
    services: Readonly<Record<string, { environment: Environment }>>;
  };
  const environments = Object.values(services).map(({ environment }) => environment);
  const addresses = Object.keys(services).map((service) => `${service}:4370`);
  for (const environment of environments) assert.deepEqual(peersIn(environment), addresses);
  const directory = mkdtempSync(join(tmpdir(), 'quorate-deploy-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(packageRoot, join(directory, 'node_modules', 'quorate'));
  writeFileSync(join(directory, 'app.mjs'), read('app.mjs'));
  writeFileSync(join(directory, 'cookie'), 'secret\n');
  const ports = await Promise.all(addresses.map(() => freePort()));
  const instances = await Promise.all(
    environments.map(async (environment, i) => {
      const port = await freePort();
      const program = startProgram(t, process.execPath, [join(directory, 'app.mjs')], {
        ...environment,
        // One machine stands in for three containers.
        QUORATE_PEERS: ports.map((one) => `127.0.0.1:${one}`).join(),
        QUORATE_LISTEN: `:${ports[i]}`,
        QUORATE_COOKIE_FILE: join(directory, 'cookie'),
        QUORATE_DATA_DIR: join(directory, `state ${i}`),
        HEALTH_PORT: String(port),
      });
      return { program, ready: `http://127.0.0.1:${port}/ready` };
    }),
  );
  for (const { program, ready } of instances) {
    await program.printed(/^quorate-\d+@127\.0\.0\.1 is ready$/m, READY_MS);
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
    readonly template: { readonly spec: { readonly containers: readonly Container[] } };
  };
}

interface Container {
  readonly env: readonly { readonly name: string; readonly value?: string }[];
}

test('the Kubernetes manifest lets pods discover each other before they are ready', () => {
  const documents = parseAllDocuments(read('kubernetes.yaml')).map((one) => one.toJS() as Manifest);
  const [service, , set] = documents as [Manifest, Manifest, Manifest];
  assert.equal(service.spec.publishNotReadyAddresses, true);
  assert.equal(set.spec.podManagementPolicy, 'Parallel');
  assert.equal(set.spec.serviceName, service.metadata.name);
  const [container] = set.spec.template.spec.containers as [Container];
  const environment = Object.fromEntries(container.env.map(({ name, value = '' }) => [name, value]));
  assert.equal(peersIn(environment), `dns:${service.metadata.name}`);
});

test('the variables of the systemd unit select three peers', () => {
  const variables = Array.from(read('app.service').matchAll(/(QUORATE_\w+)=(\S+)/g), ([, name, value]) => [
    name,
    value,
  ]);
  assert.equal(peerNames(peersIn(Object.fromEntries(variables)), 4370).length, 3);
});
