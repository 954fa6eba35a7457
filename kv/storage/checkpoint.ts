/** Writes a whole table to a file, while the table keeps changing. */
import type { Directory } from '../../runtime/index.ts';
import { frameOf } from './batches.ts';
import { RecordWriter } from './records.ts';
import type { Table } from './table.ts';

/** The bounds of the batch size. The thread does other work between two batches. */
const BATCH_BYTES_MIN = 256 * 1024;
const BATCH_BYTES_MAX = 64 * 2 ** 20;

export interface Compaction {
  readonly signal: AbortSignal;
  /** The current size of the log. */
  readonly logBytes: () => number;
}

/** Resolves when the file is synced, or early if `signal` aborts. Later changes of the table are in the log. */
export async function writeCheckpoint(
  directory: Directory,
  name: string,
  table: Table,
  { signal, logBytes }: Compaction,
): Promise<void> {
  const file = await directory.create(name);
  try {
    let index = 0;
    for (const batch of batchesOf(table, logBytes)) {
      if (signal.aborted) return;
      await file.write(frameOf(name, index++, batch));
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

function* batchesOf({ info, acceptor }: Table, logBytes: () => number): Generator<Uint8Array> {
  const records = new RecordWriter();
  records.create(info);
  records.record(info.id, { kind: 'lowWater', lowWater: acceptor.lowWater, clock: acceptor.clock });
  let loggedBefore = logBytes();
  for (const cursor = acceptor.keys.snapshot(); cursor.advance();) {
    records.entryAt(info.id, cursor);
    // The log and the checkpoint take turns on the disk. With smaller batches, the log would outgrow the table.
    if (records.size < Math.max(BATCH_BYTES_MIN, Math.min(logBytes() - loggedBefore, BATCH_BYTES_MAX))) continue;
    loggedBefore = logBytes();
    yield records.take();
  }
  records.end();
  yield records.take();
}
