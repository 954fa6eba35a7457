/** The files of an acceptor: their numbers, and how one log goes on after another. */
import { TermWriter } from '../../../runtime/internal.ts';
import type { Folder } from '../../../runtime/index.ts';
import { marksOf, type LogEnd } from './mark.ts';
import { writeRecord } from './records.ts';

/** Where a log goes on after those that were there. */
export interface Former {
  readonly checkpointBytes: number;
  /** Those of them that the table does not reckon with, as for histories and lifetimes. */
  readonly uncountedBytes: number;
  /** Of the logs since. */
  readonly logBytes: number;
  /** So far they are on the disk for certain. */
  readonly last: LogEnd;
  /**
   * A batch behind that, with which the next log has to begin. Its sync may have failed: then Linux gives it to readers
   * until the next boot, and no later sync writes it (Rebello et al., "Can Applications Recover from fsync Failures?").
   */
  readonly unsure: Uint8Array | null;
}

/** An empty file in the folder of an acceptor: the log of the node was damaged, and what is here may not be all. */
export const LACKING = 'damaged';

/** The first batch of a log says where the one before ends: that one may have been torn, or lose its end later. */
export function firstBatch(last: LogEnd, content: Uint8Array): Uint8Array {
  const writer = new TermWriter(content.length + 64);
  writeRecord(writer, { kind: 'after', ...last });
  writer.bytes(content);
  return writer.take();
}

/** Removes what a program that was killed had not written to its end, and gives the number of the newest file. */
export async function tidy(folder: Folder): Promise<number> {
  const names = await folder.list();
  const isPart = (name: string): boolean => name.endsWith('.new') && numberOf(name) < Infinity;
  for (const part of names.filter(isPart)) await folder.remove(part);
  const numbers = names.filter((name) => !isPart(name)).map(numberOf);
  // the name of a log that is lost is not used again
  return Math.max(0, ...numbers.filter((number) => number < Infinity), ...marksOf(names).map(({ log }) => log));
}

/** Of a file of an acceptor; Infinity: it is none. */
export function numberOf(name: string): number {
  return Number(/^(?:log|checkpoint)-(\d+)(?:\.new)?$/.exec(name)?.[1] ?? Infinity);
}
