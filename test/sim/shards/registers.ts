/**
 * Registers in memory, with the faults that kv/backends/registers.ts allows. A request may be delayed past any number
 * of takeovers, and takes effect even if its sender has crashed.
 */
import {
  isAtVersion,
  MISSING,
  type ListedRegister,
  type Page,
  type PageOptions,
  type RegisterChange,
  type Registers,
  type RegisterState,
  type Swapped,
} from '../../../kv/backends/registers.ts';
import { rangeAfter, sortKeyOf, type KeyRange } from '../../../kv/order.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { ShardWorld } from './world.ts';

export class RegisterStore {
  readonly #registers = new Map<string, { readonly sortKey: string; state: RegisterState }>();
  #version = 0;

  read(key: string): RegisterState {
    return this.#registers.get(key)?.state ?? MISSING;
  }

  swap(key: string, version: number, bytes: string | null, forgetsDeletion: boolean): Swapped {
    const current = this.read(key);
    if (!isAtVersion(current, version)) return { isWritten: false, current };
    const written = { bytes, version: ++this.#version };
    const sortKey = this.#registers.get(key)?.sortKey ?? sortKeyOf(key);
    this.#registers.set(key, { sortKey, state: bytes === null && forgetsDeletion ? MISSING : written });
    return { isWritten: true, current: written };
  }

  /** Deleted registers count toward the limit, so a page may be empty. */
  page(range: KeyRange, limit: number, { valueBytes, isReverse = false }: PageOptions): Page {
    const all = [...this.#registers]
      .filter(([, { sortKey }]) => sortKey >= range.from && sortKey < range.to)
      .sort(([, a], [, b]) => (a.sortKey < b.sortKey === isReverse ? 1 : -1));
    const registers = all
      .slice(0, limit)
      .flatMap(([key, { state }]): ListedRegister[] =>
        state.bytes === null ? [] : [{ key, version: state.version, bytes: state.bytes.slice(0, valueBytes) }],
      );
    const last = all.length > limit ? all[limit - 1] : undefined;
    return { registers, rest: last === undefined ? null : rangeAfter(range, last[1].sortKey, isReverse) };
  }
}

/** The registers as one node sees them. It gets no hints. */
export class FaultyRegisters implements Registers {
  readonly #world: ShardWorld;
  readonly #life: Incarnation;
  readonly #onStall: () => void;
  /** By key, the number of this node's writes that have taken effect. */
  readonly #writes = new Map<string, number>();
  readonly change: (key: string, change: RegisterChange) => Promise<Swapped>;

  /** `onStall` is called when a request or a reply is going to be very late. */
  constructor(world: ShardWorld, life: Incarnation, onStall: () => void) {
    this.#world = world;
    this.#life = life;
    this.#onStall = onStall;
    const loop = new world.system.ChangeLoop(life.env, this);
    this.change = (key, change) => loop.change(key, change);
  }

  read(key: string): Promise<RegisterState> {
    return this.#request(() => this.#world.store.read(key));
  }

  page(range: KeyRange, limit: number, options: PageOptions = {}): Promise<Page> {
    const { random, store } = this.#world;
    return this.#request(() => store.page(range, Math.min(limit, random.pick([1, 3, limit, limit])), options));
  }

  swap(key: string, version: number, bytes: string | null): Promise<Swapped> {
    const world = this.#world;
    const write = (): Swapped => {
      const swapped = world.store.swap(key, version, bytes, world.random.chance(0.5));
      if (swapped.isWritten) this.#writes.set(key, (this.#writes.get(key) ?? 0) + 1);
      const detail = `${key.slice(2, 40)} at ${version}: ${bytes?.slice(0, 60) ?? null}`;
      world.note(this.#life, swapped.isWritten ? 'writes' : 'fails to write', JSON.stringify(detail));
      return swapped;
    };
    return this.#request(() => {
      if (!world.injects('errors')) return write();
      const before = this.#writes.get(key);
      if (world.random.chance(0.5)) write();
      else world.clock.after(world.drawStallMs(), () => this.#writes.get(key) === before && write());
      return this.#error('unknown');
    });
  }

  onChange(): () => void {
    return () => undefined;
  }

  timeoutError(): Error {
    return this.#error('not-applied');
  }

  #request<T>(run: () => T | Error): Promise<T> {
    const world = this.#world;
    return new Promise((resolve, reject) =>
      world.clock.after(this.#drawDelayMs(), () => {
        const result = world.injects('errors', 0.3) ? this.#error('not-applied') : run();
        this.#life.after(this.#drawDelayMs(), '', () => (result instanceof Error ? reject(result) : resolve(result)));
      }),
    );
  }

  #drawDelayMs(): number {
    const world = this.#world;
    if (!world.injects('stalls')) return world.random.between(0, world.random.pick([1, 1, 1, 10]));
    this.#onStall();
    return world.drawStallMs();
  }

  #error(outcome: 'unknown' | 'not-applied'): Error {
    return new this.#world.system.StoreError(outcome === 'unknown' ? 'unknown' : 'no_quorum', outcome, 'injected');
  }
}
