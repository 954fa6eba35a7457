/** The file to which the tellers in all OS processes append their notes. */
import { appendFileSync, readFileSync } from 'node:fs';
import type { Note } from './teller.ts';

/** A kill can cut a write short, so each note starts a new line, and only a complete one ends with this character. */
const END = '\t';

export function appendNote(path: string, note: Note): void {
  appendFileSync(path, `\n${JSON.stringify(note)}${END}`);
}

export function readNotes(path: string): Note[] {
  const lines = readFileSync(path, 'utf8').split('\n');
  return lines.filter((line) => line.endsWith(END)).map((line) => JSON.parse(line) as Note);
}
