/** The actor of the simulation. It counts calls by appending their ids to a list, and each method returns that list. */
import type { Actor } from '../../../kv/index.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Ids } from './actor-history.ts';
import type { PlannedCall } from './actor-plan.ts';
import { sleepOn } from './lock-callers.ts';
import type { World } from './world.ts';

export type Counter = Actor & { state: { ids: Ids } } & {
  [Method in PlannedCall['method']]: (id: number, delayMs: number) => Ids | Promise<Ids>;
};

/**
 * The base class depends on the simulated copy of the library. `forward` adds the id to another actor, and `publish`
 * stands for an effect outside of quorate that reveals a state.
 */
export function defineCounter(
  world: World,
  life: Incarnation,
  forward: (from: number, id: number, idempotencyKey: string) => Promise<void>,
  publish: (key: number, ids: Ids) => void,
): new () => Counter {
  return class extends world.system.Actor {
    state = { ids: [] as number[] };

    read(): Ids {
      return this.state.ids;
    }

    add(id: number): Ids {
      this.state.ids.push(id);
      return this.state.ids;
    }

    async addSlowly(id: number, delayMs: number): Promise<Ids> {
      publish(Number(this.key), [...this.state.ids]);
      this.add(id);
      await sleepOn(life, delayMs);
      return this.read();
    }

    /** The throw depends on the state, so two attempts of one call can end differently. */
    addOrThrow(id: number): Ids {
      const ids = [...this.state.ids];
      if (this.add(id).length % 2 === 0) return this.read();
      this.after(String(id), 0, 'onTimer', id);
      throw Object.assign(new Error('the count is even'), { ids });
    }

    addTimer(id: number, delayMs: number): Ids {
      this.after(String(id), delayMs, 'onTimer', id);
      return this.add(id);
    }

    onTimer(id: number): void {
      publish(Number(this.key), [...this.state.ids]);
      this.add(-id);
      if (!world.backend.isHealed && world.random.chance(0.2)) throw new Error('the timer has failed');
    }

    async forward(id: number): Promise<Ids> {
      await forward(Number(this.key), id, this.callId);
      return this.add(id);
    }
  };
}
