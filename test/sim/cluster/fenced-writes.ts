/**
 * Lock holders write to a key with their fencing token. Some writes are late, like those of a paused holder that does
 * not know that it has lost the lock. The tokens must order the writes regardless of the clocks.
 */
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { Hold, Quorate } from './system.ts';
import type { World } from './world.ts';

export interface Writer {
  readonly name: string;
  readonly life: Incarnation;
  readonly quorate: Quorate;
  readonly hold: Hold;
  /** Whether no later holder can exist, so that the write must not be fenced. */
  readonly isLast: () => boolean;
}

export class FencedWrites {
  readonly counts = { written: 0, fenced: 0 };
  readonly #world: World;
  /** The highest token of an acknowledged write, by the key of the lock. */
  #highest = new Map<unknown, number>();
  readonly #open = new Set<Writer>();

  constructor(world: World) {
    this.#world = world;
  }

  get openCount(): number {
    return [...this.#open].filter(({ life }) => !life.isOver).length;
  }

  /** After a reset, the keys no longer remember their tokens. */
  onDataLost(): void {
    this.#highest = new Map();
  }

  writeAfter(delayMs: number, writer: Writer): void {
    this.#open.add(writer);
    const write = (): Promise<unknown> => this.#write(writer).then(() => this.#open.delete(writer));
    writer.life.after(delayMs, '', () => writer.quorate.node.isStopping || writer.quorate.node.spawn(write));
  }

  async #write({ name, life, hold, isLast }: Writer): Promise<void> {
    const world = this.#world;
    const { key, token, isExclusive, signal } = hold;
    const unaware = { key, token, isExclusive, signal, state: 'held' } as const;
    const highest = this.#highest;
    const before = highest.get(key) ?? 0;
    try {
      await world.system.kv.set(`guarded by ${String(key)}`, name, { holding: unaware });
    } catch (error) {
      if ((error as { code?: string }).code !== 'fenced') return;
      this.counts.fenced += 1;
      world.note(life.machine.place, `write of ${name} is fenced`, String(token));
      if (isLast()) world.fail(new Violation(`${name} holds lock ${String(key)}, but its write was fenced`));
      return;
    }
    this.counts.written += 1;
    world.note(life.machine.place, `write of ${name}`, String(token));
    if (highest !== this.#highest) return;
    if (token < before) world.fail(new Violation(`${name} wrote with token ${token} after a write with ${before}`));
    highest.set(key, Math.max(token, highest.get(key) ?? 0));
  }
}
