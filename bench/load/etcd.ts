/** Three etcd members on this machine, driven through gRPC by the `etcd3` client. */
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { Etcd3 } from 'etcd3';
import { createDirectory } from './directory.ts';
import { freePort } from './redis.ts';
import { retryUntilReady } from './servers.ts';

export function missingEtcd(): string | null {
  return spawnSync('etcd', ['--version']).status === 0 ? null : 'etcd is not installed';
}

export interface Etcd {
  /** A client for all running members. */
  readonly client: Etcd3;
  killLeader(): Promise<void>;
  stop(): void;
}

export async function startEtcd(): Promise<Etcd> {
  // Importing gRPC at the top would slow down the start of every other variant.
  const { Etcd3 } = await import('etcd3');
  const directory = createDirectory();
  const members = await Promise.all(
    [1, 2, 3].map(async (number) => ({ name: `m${number}`, client: await urlOf(), peer: await urlOf() })),
  );
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
  const servers = members.map(({ name, client, peer }) => {
    const options = {
      name,
      'data-dir': join(directory, name),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': cluster,
      'log-level': 'fatal',
    };
    const args = Object.entries(options).flatMap(([option, value]) => [`--${option}`, value]);
    return spawn('etcd', args, { stdio: 'ignore' });
  });
  const killAll = (): void => servers.forEach((server) => server.kill('SIGKILL'));
  process.prependOnceListener('exit', killAll);
  const hosts = members.map(({ client }) => client);
  const ask = async <T>(host: string, request: (member: Etcd3) => Promise<T>): Promise<T> => {
    const member = new Etcd3({ hosts: host });
    return request(member).finally(() => member.close());
  };
  for (const host of hosts) await retryUntilReady('etcd', () => ask(host, (member) => member.get('ready').string()));
  const etcd = {
    client: new Etcd3({ hosts }),
    async killLeader() {
      const statuses = await Promise.all(hosts.map((host) => ask(host, (member) => member.maintenance.status())));
      const index = statuses.findIndex(({ leader, header }) => leader === header.member_id);
      if (index === -1) throw new Error('etcd has no leader');
      servers[index]?.kill('SIGKILL');
      etcd.client = new Etcd3({ hosts: hosts.filter((_, i) => i !== index) });
    },
    stop() {
      etcd.client.close();
      killAll();
    },
  };
  return etcd;
}

async function urlOf(): Promise<string> {
  return `http://127.0.0.1:${await freePort()}`;
}
