/** Counters as Durable Objects in workerd. Each object has a SQLite file, and its reply waits for the commit. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { createDirectory } from './directory.ts';
import { missingPackage } from './packages.ts';
import { freePort } from './redis.ts';
import { post, retryUntilReady, spawnServer } from './servers.ts';

const WORKER = `
import { DurableObject } from 'cloudflare:workers';

export class Counter extends DurableObject {
  #count;

  read() {
    return this.ctx.storage.kv.get('count') ?? 0;
  }

  add() {
    this.#count = (this.#count ?? this.read()) + 1;
    this.ctx.storage.kv.put('count', this.#count);
    return this.#count;
  }
}

export default {
  async fetch({ url }, { counters }) {
    const [key, method] = url.split('/').slice(-2);
    return Response.json(await counters.getByName(key)[method]());
  },
};`;

/** The service `internet` replaces the default one, so the worker can reach no address. */
const configOf = (address: string, compatibilityDate: string): string => `
using Schema = import "/workerd/workerd.capnp";

const counters :Schema.Worker = (
  modules = [(name = "worker.js", esModule = embed "worker.js")],
  compatibilityDate = "${compatibilityDate}",
  durableObjectStorage = (localDisk = "objects"),
  durableObjectNamespaces = [(className = "Counter", uniqueKey = "bench", enableSql = true, preventEviction = true)],
  bindings = [(name = "counters", durableObjectNamespace = "Counter")],
);

const config :Schema.Config = (
  services = [
    (name = "counters", worker = .counters),
    (name = "objects", disk = (path = "objects", writable = true)),
    (name = "internet", network = (allow = [])),
  ],
  sockets = [(name = "callers", address = "${address}", service = "counters", http = ())],
);`;

export const missingWorkerd = (): string | null => missingPackage('workerd');

/** Resolves to the URL of the counters. A POST to `URL/KEY/add` or `URL/KEY/read` calls one of them. */
export async function startWorkerd(): Promise<string> {
  const workerd = createRequire(import.meta.url)('workerd') as { default: string; compatibilityDate: string };
  const [directory, address] = [createDirectory(), `127.0.0.1:${await freePort()}`];
  mkdirSync(join(directory, 'objects'));
  writeFileSync(join(directory, 'worker.js'), WORKER);
  writeFileSync(join(directory, 'config.capnp'), configOf(address, workerd.compatibilityDate));
  spawnServer(workerd.default, ['serve', 'config.capnp'], directory);
  await retryUntilReady('workerd', () => post(`http://${address}/any/read`));
  return `http://${address}`;
}
