/** The counters as durable actors with default options, through the public API of any release. */
import { randomUUID } from 'node:crypto';
import type { QuorateOptions } from '../../../kv/index.ts';
import type { Library } from '../baseline.ts';
import { createState, nextMessage, receiveMessage, type Message, type Reading } from './counter.ts';
import { KEYS, type Ledger, type System } from './workloads.ts';

/** The parameters of the workloads that the benchmark chooses. */
export interface Parameters {
  /** The number of actors of the workload `many`. */
  manyKeys: number;
  /** The delay of the workload `delayed`. */
  delayMs: number;
}

/** So many items take 130 KB when they are encoded. */
const ITEMS = 1640;
const LARGE_KEY = -1;
/** A release may compute a due time from a coarser clock than `Date.now()`. */
const CLOCK_SLACK_MS = 100;
/** The rows and events of every key that is a multiple of this number are read back. */
const VERIFY_EVERY = 50;
const VERIFY_TIMEOUT_MS = 30_000;

export async function startQuorateNode(library: Library, options: QuorateOptions): Promise<void> {
  await (await library.startQuorate({ ...options, logger: false })).ready({ timeoutMs: 120_000 });
}

export function onQuorate({ Actor, actors }: Library, ledger: Ledger, parameters: Readonly<Parameters>): System {
  let handled = 0;

  class Counter extends Actor {
    state = createState();
    rows = this.storage<number, { count: number }>('rows');

    add(): number {
      return ++this.state.count;
    }

    transfer(to: number): number {
      void counters.send(String(to)).receive(nextMessage(this.state));
      return ++this.state.count;
    }

    receive(message: Message, dueAt?: number): void {
      if (dueAt !== undefined && Date.now() < dueAt - CLOCK_SLACK_MS) this.state.faults += 1;
      receiveMessage(this.state, message);
      handled += 1;
    }

    record(): number {
      const count = ++this.state.count;
      this.rows.set(count, { count });
      this.emit({ count });
      return count;
    }

    async recorded(): Promise<number[]> {
      return (await this.rows.list({ limit: 10_000 })).map(({ value }) => value.count);
    }

    read(): Reading {
      return { count: this.state.count, faults: this.state.faults };
    }
  }

  class Catalog extends Actor {
    state = {
      count: 0,
      items: Array.from({ length: ITEMS }, (_, id) => ({ id, name: `Catalog item ${id}`, price: id, isSold: false })),
    };

    add(): number {
      return ++this.state.count;
    }

    read(): Reading {
      return { count: this.state.count, faults: ITEMS - this.state.items.length };
    }
  }

  const counters = actors('counter', Counter);
  const catalog = actors('catalog', Catalog).get('large');
  const { self, instances } = ledger.place;
  const add = (key: number): Promise<number> => counters.get(String(key)).add();
  /** The keys that only this instance calls lie above the shared keys. */
  const ownKey = (number: number): number => KEYS + number * instances + self;
  let turn = 0;

  let firstKeyed: { key: number; idempotencyKey: string; count: number } | undefined;
  async function addOnce(key: number): Promise<number> {
    const idempotencyKey = randomUUID();
    const count = await counters.get(String(key), { idempotencyKey }).add();
    firstKeyed ??= { key, idempotencyKey, count };
    return count;
  }

  const recorded = new Map<number, Set<number>>();
  async function record(key: number): Promise<number> {
    const count = await counters.get(String(key)).record();
    if (key % VERIFY_EVERY === 0) recorded.set(key, (recorded.get(key) ?? new Set<number>()).add(count));
    return count;
  }

  async function verifyRecords(key: number, counts: ReadonlySet<number>): Promise<void> {
    const rows = await counters.get(String(key)).recorded();
    const stored = new Set(rows);
    if (![...counts].every((count) => stored.has(count))) throw new Error(`counter ${key} has lost a row`);
    for await (const { event } of counters.events(String(key), { signal: AbortSignal.timeout(VERIFY_TIMEOUT_MS) })) {
      if ((event as { count: number }).count !== rows.shift()) break;
      if (rows.length === 0) return;
    }
    throw new Error(`the events of counter ${key} differ from its rows`);
  }

  return {
    workloads: {
      call: () => ledger.call(ledger.nextKey(), add),
      send: () => ledger.send((key, message) => counters.send(String(key)).receive(message)),
      transfer: () => ledger.transfer((key, to) => counters.get(String(key)).transfer(to)),
      one: () => ledger.call(0, add),
      many: () => ledger.call(ownKey(turn++ % Math.ceil(parameters.manyKeys / instances)), add),
      new: () => ledger.call(ownKey(turn++), add),
      keyed: () => ledger.call(ledger.nextKey(), addOnce),
      'one, keyed': () => ledger.call(0, addOnce),
      'row and event': () => ledger.call(ledger.nextKey(), record),
      large: () => ledger.call(LARGE_KEY, () => catalog.add()),
      delayed() {
        const { delayMs } = parameters;
        return ledger.send((key, message) =>
          counters.send(String(key), { delayMs }).receive(message, Date.now() + delayMs),
        );
      },
    },
    read: (key) => (key === LARGE_KEY ? catalog : counters.get(String(key))).read(),
    handled: () => handled,
    async verify() {
      for (const [key, counts] of recorded) await verifyRecords(key, counts);
      if (firstKeyed === undefined) return;
      const { key, idempotencyKey, count } = firstKeyed;
      if ((await counters.get(String(key), { idempotencyKey }).add()) !== count)
        throw new Error(`counter ${key} has forgotten its first idempotency key`);
    },
  };
}
