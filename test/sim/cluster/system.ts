/**
 * Loads the library under simulation: either the compiled modules, or a copy in which some text is replaced
 * (../replace.ts). The simulation must take every value that it uses from the result, because a copy has its own
 * classes and module state.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type * as KvModule from '../../../kv/index.ts';
import type * as ChannelModule from '../../../kv/actors/client/channel.ts';
import type * as LocalModule from '../../../kv/bucket/context.ts';
import type * as ChangeLoopModule from '../../../kv/backends/change-loop.ts';
import type * as RegistersModule from '../../../kv/backends/registers.ts';
import type * as ScriptsModule from '../../../kv/backends/redis/scripts.ts';
import type * as RedisModule from '../../../kv/backends/redis/backend.ts';
import type * as PostgresModule from '../../../kv/backends/postgres/postgres.ts';
import type * as WireModule from '../../../kv/bucket/wire.ts';
import type * as LockMessagesModule from '../../../kv/coordination/lock-server/messages.ts';
import type * as ThreadRegistersModule from '../../../kv/coordination/registers.ts';
import type * as CommittedModule from '../../../kv/shards/committed-rows.ts';
import type * as MapModule from '../../../kv/shards/shard-map.ts';
import type * as OwnerModule from '../../../kv/shards/shard-owner.ts';
import type * as ReplicaModule from '../../../kv/storage/replica.ts';
import type * as ExitModule from '../../../runtime/term/exit-reason.ts';
import type * as InternalModule from '../../../runtime/internal.ts';
import type * as SupervisorsModule from '../../../supervisors/index.ts';
import type * as TablesModule from '../postgres/tables.ts';
import { repositoryRoot } from '../../../scripts/repository.ts';
import { replacedOnce } from '../replace.ts';

export type { Hold, Quorate, QuorateOptions } from '../../../kv/index.ts';
export type { Entry, Key } from '../../../kv/paxos/messages.ts';
export type { Pid } from '../../../runtime/term/pid.ts';
export type { Self } from '../../../runtime/process/self.ts';
export type { BucketContext } from '../../../kv/bucket/context.ts';

export type System = Pick<
  typeof KvModule,
  | 'startQuorate'
  | 'PaxosKV'
  | 'CASPaxos'
  | 'kv'
  | 'withLock'
  | 'withLocks'
  | 'leader'
  | 'cron'
  | 'once'
  | 'actors'
  | 'Actor'
  | 'StoreError'
  | 'Cluster'
  | 'Bucket'
  | 'Paxtor'
  | 'DEFAULT_BUCKET'
> &
  Pick<typeof ChannelModule, 'channelAt'> &
  Pick<typeof ScriptsModule, 'SCRIPTS'> &
  Pick<typeof RedisModule, 'openRedis'> &
  Pick<typeof RegistersModule, 'KEEP'> &
  Pick<typeof ChangeLoopModule, 'ChangeLoop'> &
  Pick<typeof PostgresModule, 'PostgresBackend'> &
  Pick<typeof TablesModule, 'Tables' | 'RolledBack'> &
  Pick<typeof LocalModule, 'localBucket'> &
  Pick<typeof WireModule, 'pushReply' | 'replyTerm'> &
  Pick<typeof LockMessagesModule, 'LOCK_BUCKET' | 'LOCK_SERVER'> &
  Pick<typeof SupervisorsModule, 'GenServer' | 'Supervisor' | 'Next' | 'CallError' | 'StartError'> &
  Pick<typeof InternalModule, 'innerOf'> &
  Pick<typeof ThreadRegistersModule, 'registersAt'> &
  Pick<typeof CommittedModule, 'CommittedRows'> &
  Pick<typeof MapModule, 'FollowedMap'> &
  Pick<typeof OwnerModule, 'ShardOwner'> &
  Pick<typeof ReplicaModule, 'storageAt'> &
  Pick<typeof ExitModule, 'Exit'>;

export interface ModuleReplacement {
  /** The path of the compiled module below `dist/`, such as `kv/paxos/acceptor`. */
  readonly module: string;
  readonly from: string;
  readonly to: string;
}

const MODULES = [
  'kv/index',
  'kv/actors/client/channel',
  'kv/bucket/context',
  'kv/backends/change-loop',
  'kv/backends/registers',
  'kv/backends/postgres/postgres',
  'kv/backends/redis/backend',
  'kv/backends/redis/scripts',
  'kv/bucket/wire',
  'kv/coordination/lock-server/messages',
  'kv/coordination/registers',
  'kv/shards/committed-rows',
  'kv/shards/shard-map',
  'kv/shards/shard-owner',
  'kv/storage/replica',
  'runtime/internal',
  'runtime/term/exit-reason',
  'supervisors/index',
  'test/sim/postgres/tables',
] as const;
/** The model of the SQL counts as a part of the library, so that controls and limits apply to it. */
const PARTS = ['runtime', 'supervisors', 'kv', 'test/sim/postgres'] as const;
const COMPILED = fileURLToPath(new URL('../../../', import.meta.url));
const CONTEXT = 'runtime/process/context.js';

const isRuntimeFile = (path: string): boolean => !/\.(?:map|d\.ts)$/.test(path);

export async function loadSystem(replacements: readonly ModuleReplacement[] = []): Promise<System> {
  if (replacements.length === 0) return importFrom(COMPILED);
  const directory = mkdtempSync(join(tmpdir(), 'quorate-system-'));
  try {
    for (const part of PARTS)
      cpSync(join(COMPILED, part), join(directory, part), { recursive: true, filter: isRuntimeFile });
    symlinkSync(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'));
    writeFileSync(join(directory, 'package.json'), '{ "type": "module" }');
    // Loading several copies is intended here, so the warning about them is disabled.
    writeFileSync(join(directory, 'runtime', 'copies.js'), "export const describeCopies = () => '';");
    // All copies share one AsyncLocalStorage, because on Node.js 20 each one that was ever used slows down every
    // promise.
    writeFileSync(join(directory, CONTEXT), `export * from ${JSON.stringify(pathToFileURL(join(COMPILED, CONTEXT)))};`);
    for (const [file, source] of patchedModules(replacements)) writeFileSync(join(directory, file), source);
    return await importFrom(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The new source of each file that the replacements change. Throws if a replacement does not apply. */
export function patchedModules(replacements: readonly ModuleReplacement[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { module, from, to } of replacements) {
    const file = `${module}.js`;
    sources.set(file, replacedOnce(file, sources.get(file) ?? readFileSync(join(COMPILED, file), 'utf8'), from, to));
  }
  return sources;
}

async function importFrom(directory: string): Promise<System> {
  const system: Record<string, unknown> = {};
  for (const name of MODULES) Object.assign(system, await import(pathToFileURL(join(directory, `${name}.js`)).href));
  return system as unknown as System;
}
