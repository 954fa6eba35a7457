/**
 * Writes of holders to a register that their lock guards: in time, and late, as one makes them who woke up and does not
 * know that it lost the lock. Whatever the clocks did, the tokens order them.
 */
import { Violation } from '../invariants.ts';
import type { Life } from '../../../kv/testing/life.ts';
import type { PlannedAsk } from './lock-plan.ts';
import type { Hold, Quorate } from './system.ts';
import type { World } from './world.ts';

export interface Writer {
  readonly ask: PlannedAsk;
  readonly life: Life;
  readonly quorate: Quorate;
  readonly hold: Hold;
  /** Nobody can have come after it: to be refused would be wrong. */
  readonly isLast: () => boolean;
}

export class GuardedWrites {
  readonly counts = { written: 0, fenced: 0 };
  readonly #world: World;
  /** By the number of the lock: the highest token of a write that was answered. */
  #highest: Map<number, string> = new Map();
  readonly #open: Set<Writer> = new Set();

  constructor(world: World) {
    this.#world = world;
  }

  get openCount(): number {
    return [...this.#open].filter(({ life }) => !life.isOver).length;
  }

  /** The registers are gone, and what they remembered with them. */
  onDataLost(): void {
    this.#highest = new Map();
  }

  /** It is open from now on: the run does not stop its node under it. */
  writeAfter(delayMs: number, writer: Writer): void {
    this.#open.add(writer);
    writer.life.after(delayMs, '', () => this.write(writer));
  }

  write(writer: Writer): void {
    this.#open.add(writer);
    writer.quorate.node.spawn(async () => {
      await this.#write(writer);
      this.#open.delete(writer);
    });
  }

  async #write({ ask, hold, isLast }: Writer): Promise<void> {
    const { key, token, isExclusive, signal } = hold;
    const unaware = { key, token, isExclusive, signal, state: 'held' } as Hold;
    const highest = this.#highest;
    const before = highest.get(ask.key) ?? '';
    try {
      await this.#world.system.kv.set(`guarded by ${ask.key}`, ask.id, { holding: unaware });
    } catch (error) {
      if ((error as { readonly code?: string }).code !== 'fenced') return;
      this.counts.fenced += 1;
      this.#world.note(ask.place, `write of ask ${ask.id} refused`, token);
      if (isLast()) this.#world.fail(new Violation(`ask ${ask.id} has lock ${ask.key}, and its write was refused`));
      return;
    }
    this.counts.written += 1;
    this.#world.note(ask.place, `write of ask ${ask.id}`, token);
    if (highest !== this.#highest) return;
    if (token < before)
      this.#world.fail(
        new Violation(`ask ${ask.id} wrote with the token ${token}, after ${before} had written under lock ${ask.key}`),
      );
    if (token > (this.#highest.get(ask.key) ?? '')) this.#highest.set(ask.key, token);
  }
}
