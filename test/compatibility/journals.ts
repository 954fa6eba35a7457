/** The actors with rows, events, tasks and messages. The fixtures have them since 0.2.0. */
import type { Actor, Actors } from '../../kv/index.ts';
import { MINUTE_MS, type Package } from './application.ts';

/** A key of this length is replaced by its digest in the names of pages and messages. */
export const LONG_KEY: string = 'a key that is longer than forty characters: Zoé';
/** The rows and the events each need a tree of several pages. */
export const ROW_COUNT = 120;

export const rowOf = (number: number): string => `row ${number} `.padEnd(80, '.');

export interface Journal extends Actor {
  state: { items: unknown[] };
  note(item: unknown): number;
  /** It throws during the recording. */
  noteUnlessRecording(item: string): void;
  /** Sends one message for each item to an actor of the type `inbox`. */
  forward(to: string, items: readonly string[]): void;
  /** Sends itself three messages in one commit. The second throws during the recording. */
  sendThree(): void;
  /** A task. During the recording, it ends as its name says. */
  work(name: 'finished' | 'running' | 'failed' | 'parked'): Promise<void>;
  /** Stores a row and emits an event for each number. */
  fill(from: number, to: number): void;
  edit(changed: number, deleted: number): void;
  listRows(): Promise<readonly { key: number; value: string }[]>;
  remove(): void;
}

export interface Journals {
  /** A failed message runs again after half an hour. */
  readonly journals: Actors<Journal>;
  /** A failed message is parked at once. */
  readonly fragile: Actors<Journal>;
  /** The recording does not host this type, so its messages wait. */
  readonly inboxes: Actors<Journal>;
}

export function startJournals({ Actor: Base, actors, kv }: Package, isRecording = false): Journals {
  class Recorded extends Base implements Journal {
    state = { items: [] as unknown[] };
    rows = this.storage<number, string>('rows');

    note(item: unknown): number {
      return this.state.items.push(item);
    }

    noteUnlessRecording(item: string): void {
      this.note(item);
      if (isRecording) throw new RangeError(`${item} has failed`);
    }

    forward(to: string, items: readonly string[]): void {
      this.note(`sent to ${to}`);
      for (const item of items) void inboxes.send(to).note(item);
    }

    sendThree(): void {
      void journals.send(this.key).note('before');
      void journals.send(this.key).noteUnlessRecording('failed');
      void journals.send(this.key).note('behind');
    }

    async work(name: string): Promise<void> {
      const { callId } = this;
      await kv.update<string[]>(['attempts', name], (callIds) => [...(callIds ?? []), callId]);
      if (!isRecording || name === 'finished') return;
      if (name === 'running') await new Promise(() => {});
      throw new RangeError(`${name} has failed`);
    }

    fill(from: number, to: number): void {
      this.state.items = [to];
      for (let number = from; number < to; number++) {
        this.rows.set(number, rowOf(number));
        this.emit({ number });
      }
    }

    edit(changed: number, deleted: number): void {
      this.rows.set(changed, 'changed');
      this.rows.delete(deleted);
    }

    async listRows(): Promise<readonly { key: number; value: string }[]> {
      return await this.rows.list();
    }

    remove(): void {
      this.destroy();
    }
  }
  const readOnly = ['work', 'listRows'] as const;
  const journals = actors<Journal>('journal', Recorded, { readOnly, retryMs: 30 * MINUTE_MS });
  const fragile = actors<Journal>('fragile', Recorded, { readOnly, attemptsMax: 1 });
  const inboxes = actors<Journal>('inbox', Recorded, { readOnly, host: !isRecording });
  return { journals, fragile, inboxes };
}
