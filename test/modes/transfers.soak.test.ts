/** Transfers among accounts in OS processes that are killed, paused and partitioned, in each deployment mode. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Random } from '../../kv/tools/testing/random.ts';
import { Link, type LinkMode } from '../faults/link.ts';
import { ProxyNetwork } from '../faults/proxies.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { freePort } from '../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../kit/postgres.ts';
import { fileURLToPath } from 'node:url';
import { startProgram, type Program } from '../kit/programs.ts';
import { skipWithoutRedis, startServers } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { checkBooks, type Bank } from '../transfers/books.ts';
import { readNotes } from '../transfers/note-file.ts';
import { accountKeys } from '../transfers/orders.ts';
import type { Audit, Settings } from '../transfers/program.ts';

const PROGRAM = fileURLToPath(new URL('../transfers/program.js', import.meta.url));
const PLACES = [0, 1, 2];
const BANK: Bank = { keys: accountKeys(5), hosts: PLACES.map((place) => `host${place}`), afterParking: 'wait' };
const LEASE_MS = 2000;
/** The first round of faults ends before the lease does, and the second leads to takeovers. */
const FAULTS_MS = [LEASE_MS / 4, 1.5 * LEASE_MS];
const DEADLINE_MS = 90_000;

interface Deployment {
  settingsOf(place: number): Pick<Settings, 'options' | 'routes'>;
  /** Breaks connections, and returns a function that repairs them. */
  cut?(place: number, mode: LinkMode): () => unknown;
}

async function openLinks(t: TestContext, ports: readonly number[]): Promise<Link[]> {
  const links = await Promise.all(ports.map(() => Link.open(Math.random)));
  t.after(() => Promise.all(links.map((link) => link.close())));
  for (const [i, port] of ports.entries()) links[i]?.setTarget(port);
  return links;
}

function cutLinks(links: readonly Link[], mode: LinkMode): () => void {
  for (const link of links) link.set(mode);
  return () => links.forEach((link) => link.set({ kind: 'open' }));
}

/** The instances connect to each other directly, so there is no place for a proxy. */
function deployLocally(): Deployment {
  const dataDir = temporaryDirectory();
  return { settingsOf: () => ({ options: { local: true, dataDir } }) };
}

async function deployPeers(t: TestContext): Promise<Deployment> {
  const [network, directory] = [await ProxyNetwork.open(PLACES, new Random(1)), temporaryDirectory()];
  t.after(() => network.close());
  const ports = await Promise.all(PLACES.map(freePort));
  const nameOf = (place: number): string => `host${place}@127.0.0.1`;
  for (const [place, port] of ports.entries()) network.moved(place, port);
  return {
    settingsOf: (place) => ({
      options: {
        name: nameOf(place),
        cookie: 'transfers',
        peers: PLACES.map(nameOf),
        clusterSize: PLACES.length,
        listen: { host: '127.0.0.1', port: ports[place] as number },
        dataDir: join(directory, String(place)),
      },
      routes: Object.fromEntries([...network.placeOf(place).routes].map(([other, route]) => [nameOf(other), route])),
    }),
    cut(place, mode) {
      const breakage = network.around(place, mode);
      void breakage.begin();
      return () => breakage.end();
    },
  };
}

/** An instance loses the database, while the other instances can still call it. */
async function deployOnPostgres(t: TestContext): Promise<Deployment> {
  const { port } = await PostgresServer.start(t);
  const links = await openLinks(
    t,
    PLACES.map(() => port),
  );
  return {
    settingsOf: (place) => ({ options: { postgres: urlAt((links[place] as Link).port) } }),
    cut: (place, mode) => cutLinks([links[place] as Link], mode),
  };
}

/** The store records the addresses of its servers, so the instances share the proxies, and all lose the quorum. */
async function deployOnRedis(t: TestContext): Promise<Deployment> {
  const links = await openLinks(
    t,
    (await startServers(t)).map(({ port }) => port),
  );
  return {
    settingsOf: () => ({ options: { redis: links.map(({ port }) => `redis://127.0.0.1:${port}`) } }),
    cut: (place, mode) =>
      cutLinks(
        links.filter((_, i) => i !== place),
        mode,
      ),
  };
}

class Instances {
  readonly notes = join(temporaryDirectory(), 'notes');
  readonly programs: Program[] = [];
  readonly #t: TestContext;
  readonly #deployment: Deployment;
  #audits = 0;

  constructor(t: TestContext, deployment: Deployment) {
    this.#t = t;
    this.#deployment = deployment;
    writeFileSync(this.notes, '');
    for (const place of PLACES) this.start(place);
  }

  at(place: number): Program {
    return this.programs[place] as Program;
  }

  start(place: number): void {
    const { options, routes } = this.#deployment.settingsOf(place);
    const settings: Settings = {
      bank: BANK,
      host: BANK.hosts[place] as string,
      notes: this.notes,
      options: { ...options, leaseMs: LEASE_MS, threads: 0 },
      ...(routes && { routes }),
    };
    this.programs[place] = startProgram(this.#t, process.execPath, [PROGRAM, JSON.stringify(settings)]);
  }

  /** Waits until each instance has completed a few more orders, so that the next fault meets work in flight. */
  async untilWorking(): Promise<void> {
    const start = readNotes(this.notes).length;
    const idle = (): Program[] => {
      const notes = readNotes(this.notes).slice(start);
      const applied = notes.flatMap((note) =>
        note.kind === 'ended' && note.outcome === 'applied' ? note.attempt : [],
      );
      return this.programs.filter(({ child }) => applied.filter((one) => one.includes(`#${child.pid}/`)).length < 5);
    };
    const describe = (): string =>
      `orders at these instances:\n${idle()
        .map((one) => one.output())
        .join('\n')}`;
    await until(() => delay(100).then(() => idle().length === 0), describe, DEADLINE_MS);
  }

  /** The instance makes no more orders afterward. */
  async audit(place: number): Promise<Audit> {
    const word = `audit${++this.#audits}`;
    this.at(place).child.stdin?.write(`${word}\n`);
    const [, json = ''] = await this.at(place).printed(new RegExp(`^${word} (.*)\n`, 'm'), DEADLINE_MS);
    return JSON.parse(json) as Audit;
  }
}

async function injectFaults(instances: Instances, deployment: Deployment): Promise<void> {
  for (const [round, faultMs] of FAULTS_MS.entries()) {
    const [killed, paused, partitioned] = PLACES.map((place) => (place + round) % PLACES.length) as [
      number,
      number,
      number,
    ];
    await instances.untilWorking();
    instances.at(killed).kill('SIGKILL');
    await instances.at(killed).ended();
    instances.start(killed);

    await instances.untilWorking();
    instances.at(paused).kill('SIGSTOP');
    await delay(faultMs);
    instances.at(paused).kill('SIGCONT');

    if (deployment.cut === undefined) continue;
    await instances.untilWorking();
    const repair = deployment.cut(partitioned, round === 0 ? { kind: 'cut' } : { kind: 'silent', towards: 'both' });
    await delay(faultMs);
    await repair();
  }
  await instances.untilWorking();
}

const MODES = [
  { mode: 'local', deploy: deployLocally, skip: false },
  { mode: 'Paxos', deploy: deployPeers, skip: false },
  { mode: 'Postgres', deploy: deployOnPostgres, skip: skipWithoutPostgres() },
  { mode: 'Redis', deploy: deployOnRedis, skip: skipWithoutRedis() },
];

for (const { mode, deploy, skip } of MODES)
  test(`transfers by messages keep the books exact under faults in ${mode} mode`, { skip }, async (t) => {
    const deployment = await deploy(t);
    const instances = new Instances(t, deployment);
    let missing: string[] = [];
    const isBalanced = async (): Promise<boolean> => {
      await delay(250);
      const { statements, garbage } = await instances.audit(0);
      return (missing = [...checkBooks(BANK, readNotes(instances.notes), statements), ...garbage]).length === 0;
    };
    try {
      await injectFaults(instances, deployment);
      await Promise.all(PLACES.map((place) => instances.audit(place)));
      await until(isBalanced, () => `balanced books, but ${missing.join(', ')}`, DEADLINE_MS);
    } finally {
      await Promise.all(instances.programs.map((one) => (one.kill('SIGKILL'), one.ended())));
    }
    t.diagnostic(`${readNotes(instances.notes).filter(({ kind }) => kind === 'ended').length} orders have ended`);
  });
