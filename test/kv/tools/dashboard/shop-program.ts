/**
 * A demo application that has data for every view of the dashboard. A test forks it with its options as JSON, and
 * sends it commands over IPC.
 */
import {
  Actor,
  actors,
  cron,
  kv,
  leader,
  PaxosKV,
  Paxtor,
  startQuorate,
  withLock,
  type QuorateOptions,
} from '../../../../kv/index.ts';
import type { Pid } from '../../../../runtime/index.ts';
import { DynamicSupervisor, GenServer, Next, Supervisor, type Call } from '../../../../supervisors/index.ts';

interface Command {
  readonly id: number;
  readonly op: 'observe' | 'shop' | 'fill' | 'crash' | 'stop' | 'incident' | 'handOver' | 'repairMail';
  readonly args: readonly unknown[];
}

class Web extends GenServer<number> {
  override init = () => Next.ok(0);
}

class Ledger extends GenServer<{ readonly entries: readonly string[] }> {
  override init = () => Next.ok({ entries: Array.from({ length: 40 }, (_, i) => `order ${i}: 12.50 EUR`) });
}

class Mailer extends GenServer<string> {
  override init = () => Next.ok('idle');
  override handleCast(): never {
    throw new Error('connect ECONNREFUSED 10.0.0.9:25', { cause: new Error('the firewall drops port 25') });
  }
}

class Room extends GenServer<string, Call<unknown, string>, never, never, string> {
  override init = (name: string) => Next.ok(name);
  override handleCall = (_request: unknown, _from: unknown, state: string) => Next.reply(state, state);
}

class Rooms extends DynamicSupervisor {}

class Cart extends Actor {
  state = { items: [] as string[] };

  add(item: string): void {
    this.after('abandon', 3_600_000, 'clear');
    this.state.items.push(item);
  }

  clear(): void {
    this.destroy();
  }
}

let isMailBroken = true;

class Order extends Actor {
  state = { lines: [] as { article: number }[], placedAt: new Date(0) };
  readonly log = this.storage<number, string>('log');

  place(count: number): void {
    this.state.lines = Array.from({ length: count }, (_, article) => ({ article }));
    for (let i = 0; i < 120; i++) this.log.set(i, `step ${i}`);
  }

  confirm(address: string): void {
    if (isMailBroken) throw new Error(`<b>${address}</b> has bounced`);
    this.emit({ confirmed: address });
  }
}

const carts = actors('cart', Cart);
const orders = actors('order', Order, { attemptsMax: 1 });
const options = JSON.parse(process.argv[2] ?? '{}') as QuorateOptions;
const quorate = await startQuorate(options);
const wait = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms));

/** Holds a lock indefinitely. It acquires the lock again if the lease expires on a busy machine. */
async function holdOn(name: string): Promise<void> {
  await withLock(name, () => wait(600_000)).catch(() => holdOn(name));
}

async function openShop(number: number): Promise<void> {
  await quorate.ready();
  await startTree();
  startSchedules();
  const value = { url: `http://10.0.0.${number}:8080`, since: 'the last deploy' };
  leader.campaign('dispatcher', value).catch(() => undefined);
  void holdOn('invoices');
  const rooms = ['lobby', 'kitchen', 'roof'].map((room) => Paxtor.name(`room/${room}`, Room.childSpec(room)));
  if (number === 1) {
    void holdOn('migrate/2026-12-a-rather-long-name-of-a-migration-that-somebody-gave-it');
    for (const room of rooms) await Paxtor.whereis(room);
    await PaxosKV.put('session/anna', { user: 'anna', cart: ['apple', 'pear'] }, { node: quorate.node.nodeAtom });
    await PaxosKV.put('offer/today', '2 for 1', { until: PaxosKV.now() + 3_600_000 });
    await kv.set('stock/apple', 48);
    for (const customer of ['anna', 'bert']) await carts.get(customer).add('tea');
  }
  void work();
}

async function startTree(): Promise<void> {
  const billing = {
    strategy: 'restForOne',
    children: [Ledger.childSpec(), { ...Mailer.childSpec(), id: 'mailer' }],
  } as const;
  const rooms = await quorate.node.run(async (self) => {
    const tree = await Supervisor.startLink(
      {
        intensity: 1000,
        children: [
          { ...Web.childSpec(), id: 'web' },
          {
            id: 'billing',
            type: 'supervisor',
            start: (own) => Supervisor.startLink({ ...billing, intensity: 1000 }, { self: own, name: 'billing' }),
          },
          { id: 'rooms', type: 'supervisor', start: (own) => Rooms.startLink({}, { self: own, name: 'rooms' }) },
        ],
      },
      { self, name: 'orders' },
    );
    self.unlink(tree);
    return 'rooms';
  });
  for (let i = 1; i <= 60; i++) await DynamicSupervisor.startChild(rooms, Room.childSpec(`table ${i}`));
}

function startSchedules(): void {
  const options = { timeZone: 'Europe/Berlin' };
  cron('report', '0 6 * * *', () => undefined, options);
  cron('clean up', 3000, () => wait(Math.random() * 800));
  cron('charge cards', '*/4 * * * * *', ({ plannedAt }) => {
    if (plannedAt.getSeconds() % 12 === 0) throw new Error('the bank answered 503');
    return wait(300);
  });
}

/** Generates load for the charts. */
async function work(): Promise<void> {
  for (let i = 0; ; i++) {
    await Promise.all([
      kv.update<number>('visits', (count) => (count ?? 0) + 1),
      PaxosKV.put(`seen/${quorate.node.name}/${i % 50}`, i),
      PaxosKV.get('offer/today'),
    ]).catch(() => undefined);
    await wait(40);
  }
}

let releaseFirst = (): void => undefined;

/** Everything that an operator meets during an incident. */
async function causeIncident(): Promise<void> {
  const hold = (): Promise<void> => new Promise((resolve) => (releaseFirst = resolve));
  for (let i = 0; i <= 50; i++) withLock('queue', hold).catch(() => undefined);
  await orders.get('large').place(500);
  await orders.send('large').confirm('anna');
  await orders.send('other').confirm('bert');
  cron('throws', '0 6 1 1 *', () => Promise.reject(new Error('the disk is full')));
  const orphan = cron('orphan', '0 6 1 1 *', () => undefined);
  await cron.resume('orphan');
  await orphan.stop();
  for (let i = 0; i < 200; i++) await crash();
}

async function crash(): Promise<void> {
  const mailer = async (): Promise<Pid | undefined> =>
    (await Supervisor.whichChildren('billing')).find(({ id }) => id === 'mailer')?.pid;
  const before = (await mailer()) as Pid;
  GenServer.cast(before, 'send');
  while ((await mailer())?.equals(before) !== false) await wait(0);
}

async function carryOut({ op, args }: Command): Promise<unknown> {
  const [first, second] = args;
  switch (op) {
    case 'observe':
      return (await quorate.observe(first as object)).url;
    case 'shop':
      return openShop(first as number);
    case 'fill':
      for (let i = 0; i < (first as number); i += 500)
        await Promise.all(Array.from({ length: 500 }, (_, j) => kv.set(`${String(second)}/${i + j}`, i + j)));
      return true;
    case 'crash':
      return crash();
    case 'incident':
      return causeIncident();
    case 'handOver':
      return releaseFirst();
    case 'repairMail':
      return (isMailBroken = false);
    case 'stop':
      return quorate.stop();
  }
}

const answer = (id: number, value: unknown): void => void process.send?.({ id, value: value ?? true });
process.on('message', (command: Command) => {
  carryOut(command).then(
    (value) => answer(command.id, value),
    (error: Error) => process.send?.({ id: command.id, error: { code: 'failed', message: error.stack } }),
  );
});
process.on('disconnect', () => process.exit());
answer(0, true);
