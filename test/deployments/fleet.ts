/** Instances in Paxos mode, on hosts that are network namespaces. All of them get the same `QUORATE_PEERS`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { NamespaceNetwork, skipWithoutNamespaces } from '../faults/namespaces.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { skipWithoutMounts } from '../kit/privileged.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import { Journal, PROGRAM } from './journal.ts';

export const skipWithoutFleet = (): string | false => skipWithoutNamespaces() || skipWithoutMounts();
/** `ip netns exec` gives the instance its own mounts, so the machine's /etc/hosts is not affected. */
const WITH_HOSTS = 'mount --bind "$1" /etc/hosts && shift && exec "$@"';

interface Fleet {
  readonly network: NamespaceNetwork;
  readonly journal: Journal;
  /** Starts an instance on a host, with the home directory that has the number `disk`. */
  start(host: number, disk?: number): Program;
  stop(host: number, signal: NodeJS.Signals): Promise<void>;
  /** Sets the addresses of the DNS name `app`. */
  publish(hosts: readonly number[]): void;
  untilWorking(...hosts: number[]): Promise<void>;
  output(host: number): string;
}

export async function openFleet(
  t: TestContext,
  hosts: readonly number[],
  peers: string,
  program: string = PROGRAM,
): Promise<Fleet> {
  const network = await NamespaceNetwork.open(hosts);
  const instances = new Map<number, Program>();
  const stop: Fleet['stop'] = async (host, signal) => {
    instances.get(host)?.kill(signal);
    await instances.get(host)?.ended();
  };
  t.after(async () => {
    await Promise.all(hosts.map((host) => stop(host, 'SIGKILL')));
    await network.close();
  });
  const [journal, directory] = [new Journal(), temporaryDirectory()];
  const hostsFile = join(directory, 'hosts');
  writeFileSync(hostsFile, '');
  return {
    network,
    journal,
    stop,
    start(host, disk = host) {
      const { execPath = '', execArgv = [] } = network.placeOf(host);
      const args = [...execArgv.slice(0, -1), 'sh', '-c', WITH_HOSTS, 'sh', hostsFile, process.execPath, program];
      const settings = { QUORATE_PEERS: peers, QUORATE_COOKIE: 'secret', XDG_STATE_HOME: join(directory, `${disk}`) };
      const instance = startProgram(t, execPath, args, { ...settings, ...journal.environment });
      instances.set(host, instance);
      return instance;
    },
    publish: (listed) =>
      writeFileSync(hostsFile, listed.map((host) => `${network.placeOf(host).listen.host} app\n`).join('')),
    untilWorking: (...working) => journal.untilWorking(working.map((host) => instances.get(host)?.child.pid)),
    output: (host) => instances.get(host)?.output() ?? '',
  };
}
