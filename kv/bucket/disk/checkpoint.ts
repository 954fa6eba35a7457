/** What a checkpoint holds: the whole table of an acceptor. */
import { afterTurn, TermWriter } from '../../../runtime/internal.ts';
import type { Env, Folder } from '../../../runtime/index.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import type { Ballot } from '../../paxos/messages.ts';
import { frameOf } from './batches.ts';
import type { Former } from './log-files.ts';
import { writeRecord } from './records.ts';

/** As much goes into one write of a checkpoint, and then others have their turn. */
export const SLICE_BYTES: number = 64 * 1024;

export interface Kept {
  readonly acceptor: Acceptor;
  readonly doubts: ReadonlyMap<string, { readonly lives: readonly Ballot[] }>;
}

/** The records of the whole table as it is when the first is asked for: what changes later is in the log. */
function* slicesOf({ acceptor, doubts }: Kept): Generator<Uint8Array> {
  const writer = new TermWriter(2 * SLICE_BYTES);
  writeRecord(writer, { kind: 'head', acceptor });
  for (const [node, { lives }] of doubts) for (const life of lives) writeRecord(writer, { kind: 'doubt', node, life });
  const entries = acceptor.keys.seal();
  for (let number = 0; number < entries.length; number++) {
    writeRecord(writer, { kind: 'sealed', entries, number });
    if (writer.position >= SLICE_BYTES) yield writer.take();
  }
  writeRecord(writer, { kind: 'end' });
  yield writer.take();
}

/** Beside its name, which it gets when it is whole and synced. Null: `goesOn`, which is told its size, said no. */
export async function writeCheckpoint(
  folder: Folder,
  name: string,
  kept: Kept,
  goesOn: (size: number) => boolean,
): Promise<Pick<Former, 'checkpointBytes' | 'uncountedBytes'> | null> {
  const beside = `${name}.new`;
  const file = await folder.create(beside);
  const { bytes } = kept.acceptor.keys;
  let size = 0;
  let isWhole = false;
  try {
    let batches = 0;
    for (const slice of slicesOf(kept)) {
      const frame = frameOf(name, batches++, slice);
      size += frame.length;
      await file.write(frame);
      if (!goesOn(size)) return null;
    }
    await file.sync();
    isWhole = true;
  } finally {
    await file.close().catch(() => undefined);
    // part of a file takes the room that the next attempt needs
    if (!isWhole) await folder.remove(beside).catch(() => undefined);
  }
  await folder.rename(beside, name);
  await folder.sync();
  return { checkpointBytes: size, uncountedBytes: size - bytes };
}

/** How long a checkpoint would be, in bytes. */
export async function sizeOf(kept: Kept, env: Env): Promise<number> {
  let size = 0;
  for (const slice of slicesOf(kept)) {
    size += slice.length;
    await afterTurn(env);
  }
  return size;
}
