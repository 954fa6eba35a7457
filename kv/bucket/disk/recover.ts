/** An acceptor as its disk has it. */
import { readBatches, type End } from './batches.ts';
import { LACKING, numberOf, type Former } from './log-files.ts';
import type { Folder } from '../../../runtime/index.ts';
import { marksOf, NO_LOG, type LogEnd } from './mark.ts';
import { Recovery } from './records.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import type { Ballot } from '../../paxos/messages.ts';

/** Each restart begins another one: when there are so many, a checkpoint has to take their place. */
const LOGS_MAX = 16;

export interface Recovered extends Former {
  readonly acceptor: Acceptor;
  readonly doubts: ReadonlyMap<string, readonly Ballot[]>;
}

/** Something that was synced is missing or damaged: others rely on what this acceptor does not know any more. */
export class DamagedError extends Error {}

/** Null: there is nothing. Rejects with `DamagedError`, and with what the system says. */
export async function recover(folder: Folder): Promise<Recovered | null> {
  const names = await folder.list();
  const newest = newestOf(names, 'checkpoint-');
  const number = Math.max(newest, newestOf(names, 'log-'));
  const known = marksOf(names);
  if (names.includes(LACKING) && newest >= 0)
    throw new DamagedError(`the log of this node was damaged, and ${folder.place} may lack its last writes`);
  if (newest < 0) {
    // nothing is written to a log before there is a checkpoint
    const sizes = await Promise.all(
      names.filter((name) => name.startsWith('log-')).map((name) => sizeOf(folder, name)),
    );
    if (sizes.some((size) => size > 0) || known.some(({ batches }) => batches > 0))
      throw new DamagedError(`${folder.place} has no checkpoint any more`);
    return null;
  }
  const recovery = new Recovery();
  const { end: how, size } = await readFile(folder, `checkpoint-${newest}`, recovery);
  if (how !== 'whole' || !recovery.isWhole) throw new DamagedError(`${folder.place}/checkpoint-${newest} is damaged`);
  const uncountedBytes = size - (recovery.acceptor?.keys.bytes ?? 0);
  const damaged = (name: string): Error => new DamagedError(`${folder.place}/${name} is damaged`);
  const batchesOf = new Map<number, number>();
  let end: Pick<Former, 'last' | 'unsure'> = { last: NO_LOG, unsure: null };
  let logBytes = number - newest > LOGS_MAX ? Infinity : 0;
  for (let log = newest; log <= number; log++) {
    const name = `log-${log}`;
    if (!names.includes(name)) throw damaged(name);
    const { end: logEnd, size: bytes, batches, after, tail } = await readFile(folder, name, recovery);
    if (logEnd === 'damaged') throw damaged(name);
    if (after !== null) known.push(after);
    batchesOf.set(log, batches);
    const isSure = known.some((mark) => mark.log === log && mark.batches >= batches);
    const before = batches > 1 ? { log, batches: batches - 1 } : (after ?? NO_LOG);
    if (tail !== null) end = isSure ? { last: { log, batches }, unsure: null } : { last: before, unsure: tail };
    logBytes += bytes;
  }
  const short = known.find(({ log, batches }) => log >= newest && (batchesOf.get(log) ?? 0) < batches);
  if (short !== undefined) throw damaged(`log-${short.log}`);
  const acceptor = recovery.end();
  if (acceptor === null) return null;
  return { acceptor, doubts: recovery.doubts, checkpointBytes: size, uncountedBytes, logBytes, ...end };
}

/** The highest number of a file of that kind; -1: there is none. */
function newestOf(names: readonly string[], kind: string): number {
  const whole = names.filter((name) => name.startsWith(kind) && !name.endsWith('.new'));
  return Math.max(-1, ...whole.map(numberOf).filter((number) => number < Infinity));
}

async function sizeOf(folder: Folder, name: string): Promise<number> {
  const file = await folder.open(name);
  await file.close();
  return file.size;
}

interface Read {
  readonly end: End;
  readonly size: number;
  readonly batches: number;
  readonly after: LogEnd | null;
  /** Its last batch. */
  readonly tail: Uint8Array | null;
}

/** What its writer has not come to sync is synced when this resolves; not so what he has tried in vain. */
async function readFile(folder: Folder, name: string, recovery: Recovery): Promise<Read> {
  const file = await folder.open(name);
  try {
    let batches = 0;
    let tail: Uint8Array | null = null;
    recovery.after = null;
    const end = await readBatches(name, file, (content) => {
      recovery.take(content);
      batches += 1;
      tail = content;
    });
    if (file.size > 0) await file.sync();
    return { end, size: file.size, batches, after: recovery.after, tail };
  } finally {
    await file.close();
  }
}
