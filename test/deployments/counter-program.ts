/** An application that calls counter actors in a loop, and appends each call and its result to `TESTS_JOURNAL`. */
import { randomInt, randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Actor, actors, startQuorate, type StoreError } from '../../kv/index.ts';
import { KEYS, LEASE_MS, type CounterEntry, type CounterEvent, type Counts } from './counter-history.ts';

class Counter extends Actor {
  state = { total: 0, byCaller: {} as Record<string, number> };

  read(caller: string): Counts {
    return { total: this.state.total, own: this.state.byCaller[caller] ?? 0 };
  }

  increment(caller: string): Counts {
    this.state.total += 1;
    this.state.byCaller[caller] = this.read(caller).own + 1;
    return this.read(caller);
  }
}

async function keepCalling(key: string): Promise<void> {
  const caller = randomUUID().slice(0, 8);
  const record = (event: CounterEvent): void => {
    const entry: CounterEntry = { ...event, key, caller, osPid: process.pid };
    appendFileSync(process.env['TESTS_JOURNAL'] ?? '', `${JSON.stringify(entry)}\n`);
  };
  for (; !quorate.node.isStopping; await delay(randomInt(40))) {
    const method = randomInt(3) === 0 ? 'read' : 'increment';
    const stub = counters.get(key);
    record({ kind: method });
    await stub[method](caller).then(
      (counts) => record({ kind: 'reply', ...counts }),
      ({ code, outcome }: StoreError) => record({ kind: 'error', code, outcome }),
    );
  }
}

const counters = actors('counter', Counter, { timeoutMs: 120_000 });
const quorate = await startQuorate({ leaseMs: LEASE_MS });
await quorate.ready();
for (let key = 0; key < KEYS; key++) void keepCalling(String(key));
