/**
 * An application that uses every feature of the README. kit.ts copies it beside the installed package. Each line of
 * stdin is `ID COMMAND`, and is answered by the line `ID RESULT`, with the result as JSON.
 */
import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { Actor, actors, cron, kv, leader, once, Paxtor, startQuorate, withLock } from '../../kv/index.ts';
import { isDown, run, spawn, type Pid } from '../../runtime/index.ts';
import { Agent, Supervisor } from '../../supervisors/index.ts';

const ACCOUNTS = Array.from({ length: 8 }, (_, i) => `account${i}`);
const OPENING_BALANCE = 1000;

class Account extends Actor {
  state = { balance: OPENING_BALANCE, entries: 0, openedAt: new Date(0), reminders: 0, isBroken: false };
  readonly history = this.storage<number, [amount: number, filler: string]>('history');

  onActivate(): void {
    if (this.state.isBroken) throw new Error('The account is broken.');
  }

  transfer(to: string, amount: number): void {
    this.deposit(-amount);
    void accounts.send(to, { delayMs: amount % 2 === 0 ? 0 : 300 }).deposit(amount);
  }

  deposit(amount: number): number {
    if (typeof amount !== 'number') throw new TypeError('The amount is not a number.');
    this.history.set(++this.state.entries, [amount, 'x'.repeat(300)]);
    this.emit(amount);
    return (this.state.balance += amount);
  }

  remindIn(ms: number): void {
    this.after('reminder', ms, 'remind');
  }

  remind(): void {
    this.state.reminders += 1;
  }

  async audit(): Promise<{ balance: number; booked: number }> {
    const rows = await this.history.list({ limit: 10_000 });
    return { balance: this.state.balance, booked: rows.reduce((sum, { value }) => sum + value[0], OPENING_BALANCE) };
  }
}

class Export extends Actor<string> {
  async write(text: string): Promise<void> {
    this.emit(text);
    await delay(60_000, null, { signal: this.signal });
  }

  length(text: string): number {
    return text.length;
  }
}

const accounts = actors('account', Account, { attemptsMax: 1 });
const increment = Agent.operation('increment', (count: number) => [count + 1, count + 1] as const);

async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await delay(50);
}

let schedule: unknown;

/** Each check throws if its feature does not work. `name` is new in each round. */
const FEATURES: Readonly<Record<string, (name: string) => Promise<unknown>>> = {
  locks: () =>
    withLock('counter', async (holding) => {
      await kv.set('count', ((await kv.get<number>('count', { holding })) ?? 0) + 1, { holding });
    }),
  semaphores: (name) =>
    withLock(name, { permits: 2 }, () => withLock(`${name} shared`, { mode: 'shared' }, () => undefined)),
  async leaders(name) {
    const leadership = await leader.campaign('indexer', name);
    assert.equal((await leader.current('indexer'))?.value, name);
    await leadership.resign();
  },
  async cron() {
    // A schedule is data, so it must not be registered before a restore.
    schedule ??= cron('report', '* * * * * *', ({ tick }) =>
      appendFileSync('ticks', `${process.env['TESTS_STORE']} ${tick}\n`),
    );
    const sinceMs = Date.now();
    await until(async () => (await cron.list()).some(({ past }) => past.some(({ endedAt }) => +endedAt > sinceMs)));
    assert.equal(await once('migration', () => 'done'), 'done');
  },
  async keys(name) {
    assert.equal(await kv.compareAndSet(name, null, 1), true);
    let isExpiring = false;
    // The TTL begins when the watch has seen the key.
    for await (const { kind } of kv.watch(name)) {
      if (isExpiring && kind !== 'value') break;
      isExpiring ||= await kv.touch(name, { ttlMs: 500 });
    }
  },
  async actors(name) {
    await accounts.get(name).transfer(`${name} receiver`, 2);
    await accounts.get(name).remindIn(10);
    for await (const { event } of accounts.events(`${name} receiver`)) if (event === 2) break;
    await until(async () => (await accounts.peek(name))?.reminders === 1);
    assert.deepEqual(await accounts.get(name).audit(), { balance: 998, booked: 998 });
    await Promise.all(ACCOUNTS.map((key) => accounts.get(key).audit()));
  },
  async background(name) {
    const exports = actors('export', Export, { readOnly: ['write'], group: (key) => key, groupConcurrency: 1 });
    const task = await exports.send(name, { follow: true }).write(name);
    for await (const { event } of exports.events(name)) if (event === name) break;
    const message = await exports.send(name, { follow: true }).length('four');
    assert.equal((await exports.status(message)).status, 'waiting');
    assert.equal(await exports.cancel(task), true);
    assert.equal(await exports.result(message), 4);
    await exports.erase(name);
    assert.deepEqual(await exports.status(message), { status: 'unknown' });
  },
  async singletons() {
    const visits = Paxtor.name(
      'visits',
      Agent.childSpec(() => 0),
    );
    assert.ok((await Agent.getAndUpdate(visits, increment(), { timeoutMs: 60_000 })) > 0);
  },
  async processes() {
    // The process of the previous round runs on another instance, and is sent to, monitored and outlived by its key.
    const previous = await kv.get<Pid>('worker');
    if (previous !== null)
      await run(async (self) => {
        const ref = self.monitor(previous);
        self.send(previous, 'stop');
        await self.receive(isDown(ref));
      });
    await until(async () => (await kv.get('worker')) === null);
    const worker = spawn(async (self) => void (await self.receive()));
    await kv.set('worker', worker, { pid: worker });
  },
  async supervisors(name) {
    const supervisor = await Supervisor.startLink({ children: [Agent.childSpec(() => 'fresh', { name })] });
    await Agent.stop(name);
    await until(async () => (await Agent.get(name, (state) => state).catch(() => null)) === 'fresh');
    await Supervisor.stop(supervisor);
  },
  async dashboard() {
    const dashboard = await quorate.observe();
    await until(async () => {
      const response = await fetch(new URL('data/cluster', dashboard.url));
      const { nodes } = (await response.json()) as { nodes: { failure: unknown }[] };
      return nodes.filter(({ failure }) => failure === null).length === 3;
    });
    await dashboard.stop();
    assert.equal(quorate.health().live, true);
    assert.match(await quorate.metricsText(), /^quorate_/m);
  },
};

let isTrading = false;

async function trade(): Promise<void> {
  for (let i = 0; isTrading; i++) {
    const pick = (): string => ACCOUNTS[Math.floor(Math.random() * ACCOUNTS.length)] as string;
    await accounts.get(pick()).transfer(pick(), 1 + (i % 10));
  }
}

/** At every moment, each of these counters is equal to the next one or higher by one. */
const COUNTERS = Array.from({ length: 20 }, (_, i) => `counter${i}`);

async function count(): Promise<void> {
  for (let round = ((await kv.get<number>('counter0')) ?? 0) + 1; isTrading; round++)
    for (const key of COUNTERS) await kv.set(key, round);
}

const COMMANDS: Readonly<Record<string, (id: string) => unknown>> = {
  async features(id) {
    const checks = Object.entries(FEATURES).map(([feature, check]) => check(`${feature} ${id}`));
    await Promise.all(checks);
    return kv.get('count');
  },
  links: () => [...new Set(Object.values(quorate.health().links ?? {}))],
  async trade() {
    const before = await kv.get('counter19');
    for (const key of COUNTERS) await kv.set(key, before ?? 0);
    isTrading = true;
    for (const work of [trade, trade, trade, count]) void work();
    await until(async () => Number(await kv.get('counter19')) > Number(before) + 3);
  },
  async books() {
    const audits = await Promise.all(ACCOUNTS.map((key) => accounts.get(key).audit()));
    const counters = (await Promise.all(COUNTERS.map((key) => kv.get(key)))) as number[];
    return {
      missing: audits.reduce((left, { balance }) => left - balance, ACCOUNTS.length * OPENING_BALANCE),
      isBooked: audits.every(({ balance, booked }) => balance === booked),
      areCountersInStep: counters.every((one, i) => one >= (counters[i + 1] ?? one) && one >= Number(counters[0]) - 1),
    };
  },
  token: () => withLock('token', ({ token }) => token),
  async park() {
    await accounts.send('parked').deposit('ten' as never);
    await accounts.send('parked').deposit(7);
    await until(async () => (await accounts.parked()).length === 1);
  },
};

const quorate = await startQuorate({ leaseMs: 5000 });
await quorate.ready();
console.log('started');
for await (const line of createInterface(process.stdin)) {
  const [id = '', command = ''] = line.split(' ');
  console.log(id, JSON.stringify((await COMMANDS[command]?.(id)) ?? null));
}
