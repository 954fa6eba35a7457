/** Actors whose data takes a migration many commits. The size of the data is a parameter. */
import type { Actor, Actors } from '../../kv/index.ts';
import { MINUTE_MS, type Package } from './application.ts';

export interface Size {
  /** The rows of one actor. Every tenth has an event. */
  readonly rows: number;
  readonly actors: number;
  /** The messages that wait, each in an entry of its own. */
  readonly messages: number;
}

/** The size of the fixtures. */
export const SMALL: Size = { rows: 300, actors: 140, messages: 270 };
/** Format 1 forgets the oldest of this many idempotency keys. */
export const KEY_COUNT = 260;
export const RECEIVERS: readonly string[] = ['a', 'b', 'c'];

/** Only a few such keys fit into a page, so few rows make a deep tree. */
export const titleOf = (number: number): string => String(number).padStart(8, '0').padEnd(400, '.');

export interface Shelf extends Actor {
  state: { items: unknown[] };
  note(item: unknown): number;
  /** Checks the order of the numbers that it gets, without storing them. */
  count(number: number): void;
  fill(from: number, to: number): void;
  remove(number: number): void;
  list(after: string | undefined): Promise<readonly { key: string; value: number }[]>;
  fail(): void;
  /** The host of the recording lacks this method. */
  added(): void;
}

export interface Library {
  /** A message is parked after its second attempt, which follows half an hour after the first. */
  readonly shelves: Actors<Shelf>;
  /** The recording does not host this type. */
  readonly returns: Actors<Shelf>;
}

export function shelfClass({ Actor: Base }: Package): new () => Shelf {
  return class extends Base implements Shelf {
    state = { items: [] as unknown[] };

    note(item: unknown): number {
      return this.state.items.push(item);
    }

    count(number: number): void {
      const { items } = this.state;
      const previous = items.pop() ?? -1;
      if (previous !== number - 1) items.push(`${number} after ${JSON.stringify(previous)}`);
      items.push(number);
    }

    fill(from: number, to: number): void {
      this.state.items = [to];
      for (let number = from; number < to; number++) {
        this.storage('books').set(titleOf(number), number);
        if (number % 10 === 0) this.emit(number);
      }
    }

    remove(number: number): void {
      this.storage('books').delete(titleOf(number));
    }

    async list(after: string | undefined): Promise<readonly { key: string; value: number }[]> {
      return await this.storage<string, number>('books').list({ limit: 500, ...(after !== undefined && { after }) });
    }

    fail(): void {
      throw new RangeError('It always fails.');
    }

    added(): void {
      this.note('added');
    }
  };
}

export function startLibrary(quorate: Package, isRecording = false): Library {
  const Class = shelfClass(quorate);
  const options = { retryMs: 30 * MINUTE_MS, attemptsMax: 2, eventsMax: 1_000_000 };
  if (isRecording) Reflect.deleteProperty(Class.prototype as object, 'added');
  const shelves = quorate.actors<Shelf>('shelf', Class, options);
  return { shelves, returns: quorate.actors<Shelf>('return', Class, { host: !isRecording }) };
}
