/** What the log of a node holds (node-log.ts): bytes of the files of acceptors, and where they belong. */
import type { Patch, TermWriter } from '../../../runtime/internal.ts';
import type { Folder } from '../../../runtime/index.ts';
import { isCount, object, type Shape } from '../../server/shape.ts';
import { FieldReader, readCount, readText, writeCount, writeText } from '../fields.ts';

export interface Piece extends Patch {
  /** The name of the bucket's directory. */
  readonly folder: string;
  readonly file: string;
}

/** Whoever sends one can write to the log of a bucket with it, and to no other file. */
export const isPiece: Shape = object({
  folder: (folder) => typeof folder === 'string' && /^[^$./\\][^/\\]*$/.test(folder),
  file: (file) => typeof file === 'string' && /^log-\d+$/.test(file),
  position: isCount,
  bytes: (bytes) => bytes instanceof Uint8Array,
});

export function writePiece(writer: TermWriter, { folder, file, position, bytes }: Piece): void {
  writeText(writer, folder);
  writeText(writer, file);
  writeCount(writer, position);
  writeCount(writer, bytes.length);
  writer.bytes(bytes);
}

export function* readPieces(content: Uint8Array): Generator<Piece> {
  const reader = new FieldReader(content, undefined, true);
  while (!reader.isAtEnd) {
    const [folder, file, position, length] = [readText(reader), readText(reader), readCount(reader), readCount(reader)];
    reader.position += length;
    yield { folder, file, position, bytes: content.subarray(reader.position - length, reader.position) };
  }
}

/** For each file its pieces, those that lie side by side as one. */
export function byFile(pieces: readonly Piece[]): Piece[][] {
  const runsOf = new Map<string, { readonly first: Piece; readonly parts: Uint8Array[]; end: number }[]>();
  for (const piece of pieces) {
    const place = `${piece.folder}/${piece.file}`;
    const runs = runsOf.get(place) ?? [];
    runsOf.set(place, runs);
    let run = runs.at(-1);
    if (run?.end !== piece.position) runs.push((run = { first: piece, parts: [], end: piece.position }));
    run.parts.push(piece.bytes);
    run.end += piece.bytes.length;
  }
  return [...runsOf.values()].map((runs) =>
    runs.map(({ first, parts }) => ({ ...first, bytes: Buffer.concat(parts) })),
  );
}

/** A folder as it would be read if these pieces of it had been written: for a disk that has no room for them. */
export function withPieces(folder: Folder, pieces: readonly Piece[]): Folder {
  const open: Folder['open'] = async (name) => {
    const file = await folder.open(name);
    const own = pieces.filter((piece) => piece.file === name);
    const size = own.reduce((end, { position, bytes }) => Math.max(end, position + bytes.length), file.size);
    const read = async (from: number, length: number): Promise<Uint8Array> => {
      const all = Buffer.alloc(Math.max(0, Math.min(length, size - from)));
      all.set(await file.read(from, length));
      for (const { position, bytes } of own) {
        const part = bytes.subarray(Math.max(0, from - position), Math.max(0, from + all.length - position));
        if (part.length > 0) all.set(part, Math.max(0, position - from));
      }
      return all;
    };
    return own.length === 0 ? file : { ...file, size, read };
  };
  return { ...folder, open };
}
