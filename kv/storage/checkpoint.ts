/** Writes a whole table to a file, while the table keeps changing. */
import type { Folder } from '../../runtime/index.ts';
import { frameOf } from './batches.ts';
import { RecordWriter } from './records.ts';
import type { Table } from './table.ts';

/** The thread does other work between two batches. */
const BATCH_BYTES = 256 * 1024;

/** Resolves when the file is synced, or early if `signal` aborts. Later changes of the table are in the log. */
export async function writeCheckpoint(folder: Folder, name: string, table: Table, signal: AbortSignal): Promise<void> {
  const file = await folder.create(name);
  try {
    let index = 0;
    for (const batch of batchesOf(table)) {
      if (signal.aborted) return;
      await file.write(frameOf(name, index++, batch));
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

function* batchesOf({ info, acceptor, doubts }: Table): Generator<Uint8Array> {
  const records = new RecordWriter();
  records.create(info);
  records.record(info.id, { kind: 'floor', floor: acceptor.floor, clock: acceptor.clock });
  for (const [node, { lives }] of doubts)
    for (const life of lives) records.record(info.id, { kind: 'doubt', node, life });
  for (const cursor = acceptor.keys.snapshot(); cursor.advance();) {
    records.entryAt(info.id, cursor);
    if (records.size >= BATCH_BYTES) yield records.take();
  }
  records.end();
  yield records.take();
}
