/** The store of Postgres and Redis mode, as buckets of cells. */
import type { Archive, Backend, RegisterSnapshot } from '../../backends/backend.ts';
import { BUCKET_REGISTERS, listBuckets, rangeOfBucket } from '../../backends/buckets/names.ts';
import { ballotAt, bareCell, bucketPrefix, decodeCell } from '../../backends/buckets/stored-cell.ts';
import { fromRegisterKey, toRegisterKey } from '../../backends/register-order.ts';
import type { Page, RegisterState } from '../../backends/registers.ts';
import { listLeases } from '../../coordination/leases/lease.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { ALL_KEYS, type KeyRange } from '../../order.ts';
import type { Cell } from '../../paxos/messages.ts';
import type { ArchivedStore, KeyedCell, Snapshot } from './snapshot.ts';

const KEYS_PER_PAGE = 500;
/** The keys of the lock bucket are the registers that belong to no other bucket. */
const OWN_REGISTERS: readonly KeyRange[] = [
  { from: ALL_KEYS.from, to: BUCKET_REGISTERS.from },
  { from: BUCKET_REGISTERS.to, to: ALL_KEYS.to },
];

export function backendStore(archive: Archive, backend: Backend): ArchivedStore {
  return {
    raiseVersions: (_buckets, version) => archive.raiseVersions(version).then(() => backend.systemTime()),
    async withSnapshot(use) {
      const registers = await archive.snapshot();
      try {
        return await use(await snapshotOf(registers));
      } finally {
        await registers.close();
      }
    },
  };
}

async function snapshotOf(registers: RegisterSnapshot): Promise<Snapshot> {
  return {
    buckets: [...(await listBuckets(registers)), LOCK_BUCKET].sort(),
    size: registers.size,
    // Leases are written all the time, and this node has one.
    highestVersion: Math.max(0, ...(await listLeases(registers)).map(({ version }) => version)),
    async *pages(bucket) {
      const prefix = bucketPrefix(bucket);
      for (const range of bucket === LOCK_BUCKET ? OWN_REGISTERS : [rangeOfBucket(bucket)])
        for (let rest: KeyRange | null = range; rest !== null;) {
          const page: Page = await registers.page(rest, KEYS_PER_PAGE);
          yield page.registers.map((one): KeyedCell => [
            bucket === LOCK_BUCKET ? one.key : fromRegisterKey(prefix, one.key),
            cellOf(bucket, one) as Cell,
          ]);
          rest = page.rest;
        }
    },
    read: async (bucket, key) =>
      cellOf(bucket, await registers.read(bucket === LOCK_BUCKET ? key : toRegisterKey(bucketPrefix(bucket), key))),
  };
}

function cellOf(bucket: string, state: RegisterState): Cell | null {
  return bucket === LOCK_BUCKET ? bareCell(state.bytes, [ballotAt(state.version)]) : (decodeCell(state)?.cell ?? null);
}
