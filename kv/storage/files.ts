/**
 * The files that hold a member's tables. Each name begins with the generation, here 1:
 *
 *   1.manifest           lists the files below that must exist
 *   1.checkpoint-3-7     table 3, at some moment after log segment 7 was started
 *   1.wal-7, 1.wal-8     the segments of the write-ahead log
 *   1.synced-8-25        an empty file: at least 25 batches of segment 8 were synced
 */
import type { Directory } from '../../runtime/index.ts';

/** A log segment, and a number of batches in it. */
export interface LogPosition {
  readonly segment: number;
  readonly batches: number;
}

export interface TableInfo {
  /** Log records refer to a table by this number. It is never reused, unlike the name of a destroyed bucket. */
  readonly id: number;
  readonly bucket: string;
  readonly createdEpoch: number;
}

export interface Manifest {
  readonly firstSegment: number;
  readonly lastSegment: number;
  readonly nextTableId: number;
  /** At least this many changes were synced, including all in the removed segments. Absent until a compaction. */
  readonly changes?: number;
  readonly checkpoints: readonly { readonly table: number; readonly segment: number }[];
}

const OWN_NAME = /^(\d+)\.(?:manifest(?:\.new)?|wal-\d+|checkpoint-\d+-\d+|synced-\d+-\d+)$/;

/** The generation that a file belongs to, or null if quorate did not write it. */
export function generationOf(name: string): number | null {
  const found = OWN_NAME.exec(name);
  return found === null ? null : Number(found[1]);
}

export class TableFiles {
  readonly directory: Directory;
  readonly generation: number;

  constructor(directory: Directory, generation: number) {
    this.directory = directory;
    this.generation = generation;
  }

  get manifest(): string {
    return `${this.generation}.manifest`;
  }

  segment(number: number): string {
    return `${this.generation}.wal-${number}`;
  }

  checkpoint({ table, segment }: Manifest['checkpoints'][number]): string {
    return `${this.generation}.checkpoint-${table}-${segment}`;
  }

  watermark({ segment, batches }: LogPosition): string {
    return `${this.generation}.synced-${segment}-${batches}`;
  }

  /** The position in the name of a watermark, or null for any other file. */
  watermarkIn(name: string): LogPosition | null {
    const [, segment, batches] = /\.synced-(\d+)-(\d+)$/.exec(name) ?? [];
    if (segment === undefined || generationOf(name) !== this.generation) return null;
    return { segment: Number(segment), batches: Number(batches) };
  }

  listedIn({ firstSegment, lastSegment, checkpoints }: Manifest): string[] {
    const segments = Array.from({ length: lastSegment - firstSegment + 1 }, (_, i) => this.segment(firstSegment + i));
    return [...checkpoints.map((one) => this.checkpoint(one)), ...segments];
  }

  /** Files that quorate did not write are never removed. */
  async remove(isObsolete: (name: string, isOwnGeneration: boolean) => boolean): Promise<void> {
    for (const name of await this.directory.list()) {
      const generation = generationOf(name);
      if (generation !== null && isObsolete(name, generation === this.generation)) await this.directory.remove(name);
    }
  }
}
