/** Counter actors in OS processes that are killed, paused, restarted and partitioned, in each deployment mode. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Link } from '../faults/link.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { testProgram } from '../kit/package.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { findViolations, KEYS, LEASE_MS, type CounterEntry } from './counter-history.ts';
import { openFleet, skipWithoutFleet } from './fleet.ts';
import { Journal } from './journal.ts';

const PROGRAM = testProgram('deployments/counter-program.js');
const HOSTS = [1, 2, 3];
const ROUNDS = 5;

interface Deployment {
  readonly journal: Journal;
  start(host: number): Program;
  /** Partitions the host until `during` has resolved. */
  partition?(host: number, during: () => Promise<void>): Promise<void>;
}

/** Some faults end before the lease does, and the others lead to a takeover. */
const faultDuration = (): Promise<void> => delay(randomInt(LEASE_MS / 2, 2 * LEASE_MS));

async function runFaults(t: TestContext, deployment: Deployment): Promise<void> {
  const { journal } = deployment;
  const instances = new Map(HOSTS.map((host) => [host, deployment.start(host)]));
  const stop = async (hosts: readonly number[], signal: NodeJS.Signals): Promise<void> => {
    for (const host of hosts) instances.get(host)?.kill(signal);
    for (const host of hosts) await instances.get(host)?.ended();
  };
  const restart = async (hosts: readonly number[], signal: NodeJS.Signals): Promise<void> => {
    await stop(hosts, signal);
    for (const host of hosts) instances.set(host, deployment.start(host));
  };
  const pause = async (host: number): Promise<void> => {
    instances.get(host)?.kill('SIGSTOP');
    await faultDuration();
    instances.get(host)?.kill('SIGCONT');
  };
  const faults = [
    (host: number) => restart([host], 'SIGKILL'),
    pause,
    (host: number) => restart([host], 'SIGTERM'),
    (host: number) => deployment.partition?.(host, faultDuration),
  ];

  try {
    await untilAnswered(journal, [...instances.values()]);
    for (let round = 0; round < ROUNDS; round++) {
      for (const fault of faults) {
        await fault(1 + randomInt(HOSTS.length));
        await untilAnswered(journal, [...instances.values()]);
      }
    }
    // The final counts come from the disk.
    await restart(HOSTS, 'SIGKILL');
    await untilAnswered(journal, [...instances.values()]);
  } finally {
    await stop(HOSTS, 'SIGKILL');
  }

  const entries = journal.read<CounterEntry>();
  t.diagnostic(`${entries.filter(({ kind }) => kind === 'reply').length} calls were answered`);
  assert.deepEqual(findViolations(entries), []);
  // Only a call from an instance that shuts down may fail.
  assert.deepEqual(
    entries.filter((entry) => entry.kind === 'error' && entry.code !== 'stopped'),
    [],
  );
}

/** Waits until each instance has a new reply from each actor. */
async function untilAnswered(journal: Journal, instances: readonly Program[]): Promise<void> {
  const start = journal.read().length;
  const waiting = (): Program[] => {
    const replies = journal.read<CounterEntry>().filter(({ kind }, i) => i >= start && kind === 'reply');
    const keysOf = ({ child }: Program): string[] => replies.flatMap((one) => (one.osPid === child.pid ? one.key : []));
    return instances.filter((instance) => new Set(keysOf(instance)).size < KEYS);
  };
  await until(
    () => waiting().length === 0,
    () =>
      `replies at these instances:\n${waiting()
        .map((instance) => instance.output())
        .join('\n')}`,
    60_000,
  );
}

test('a counter actor is exact under faults in local mode', (t) => {
  const journal = new Journal();
  const environment = { ...journal.environment, QUORATE_LOCAL: 'true', QUORATE_DATA_DIR: temporaryDirectory() };
  return runFaults(t, { journal, start: () => startProgram(t, process.execPath, [PROGRAM], environment) });
});

test('a counter actor is exact under faults in Paxos mode', { skip: skipWithoutFleet() }, async (t) => {
  const fleet = await openFleet(t, HOSTS, HOSTS.map((host) => `10.77.0.${host}:7000`).join(), PROGRAM);
  await runFaults(t, {
    ...fleet,
    async partition(host, during) {
      const others = HOSTS.filter((other) => other !== host);
      const partition = fleet.network.cut([host], others, randomInt(2) === 0 ? 'one way' : 'both ways');
      await partition.begin();
      await during();
      await partition.end();
    },
  });
});

test('a counter actor is exact under faults in Postgres mode', { skip: skipWithoutPostgres() }, async (t) => {
  const [server, journal] = [await PostgresServer.start(t), new Journal()];
  const links = await Promise.all(HOSTS.map(() => Link.open(Math.random)));
  const linkOf = (host: number): Link => links[host - 1] as Link;
  t.after(() => Promise.all(links.map((link) => link.close())));
  for (const link of links) link.setTarget(server.port);
  await runFaults(t, {
    journal,
    start: (host) =>
      startProgram(t, process.execPath, [PROGRAM], {
        ...journal.environment,
        QUORATE_POSTGRES: urlAt(linkOf(host).port),
      }),
    // The host loses the database, while the other instances can still call it.
    async partition(host, during) {
      linkOf(host).set(randomInt(2) === 0 ? { kind: 'cut' } : { kind: 'silent', towards: 'both' });
      await during();
      linkOf(host).set({ kind: 'open' });
    },
  });
});
