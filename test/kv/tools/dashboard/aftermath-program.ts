/**
 * An application whose work fails on command. A test forks it with its options as JSON, and sends commands over IPC.
 */
import { once } from 'node:events';
import { Actor, actors, cron, startQuorate, withLock, type QuorateOptions } from '../../../../kv/index.ts';
import { isDown } from '../../../../runtime/index.ts';
import { GenServer, Next } from '../../../../supervisors/index.ts';

export type Op =
  | 'ready'
  | 'stop'
  | 'observe'
  | 'hold'
  | 'release'
  | 'runJob'
  | 'crashTwice'
  | 'flood'
  | 'openAccount'
  | 'mail'
  | 'export';

const refusal = (): Error => new Error('the printer refuses');

class Printer extends GenServer<null, never, string> {
  override init = () => Next.ok(null);
  override handleCast(side: string): never {
    return side === 'front' ? this.printFront() : this.printBack();
  }

  printFront(): never {
    throw refusal();
  }

  printBack(): never {
    throw refusal();
  }
}

class Account extends Actor {
  state = { openedAt: new Date(0) };

  open(): void {
    this.state.openedAt = new Date('2027-01-31');
  }
}

class Mail extends Actor {
  state = {};

  deliver(): void {
    throw new Error(`the mailbox of ${this.key} is full, and the server at the other end explains that at length`);
  }
}

class Export extends Actor {
  declare saveProgress: (progress: object) => Promise<void>;
  state = {};

  async run(): Promise<void> {
    await this.saveProgress({ rows: 42 });
    await once(this.signal, 'abort');
  }
}

const accounts = actors('account', Account);
const mails = actors('mail', Mail);
const floods = actors('flood', Mail, { attemptsMax: 1 });
const exports = actors('export', Export, {
  readOnly: ['run'],
  group: (key) => key.split('/')[0] as string,
  groupConcurrency: 1,
  taskTimeoutMs: 3_600_000,
});
const quorate = await startQuorate(JSON.parse(process.argv[2] ?? '{}') as QuorateOptions);
let release = (): void => undefined;

const COMMANDS: Readonly<Record<Op, () => unknown>> = {
  ready: () => quorate.ready(),
  observe: async () => (await quorate.observe({ actions: true })).url,
  hold: () =>
    new Promise<void>((onHeld) => {
      const hold = (): Promise<void> => new Promise((resolve) => (onHeld(), (release = resolve)));
      withLock('invoices', hold).catch(() => undefined);
    }),
  stop: () => quorate.stop(),
  release: () => release(),
  runJob: () =>
    new Promise<void>((onStarted) => {
      cron('import', '0 6 1 1 *', () => new Promise(() => onStarted()));
      cron.run('import').catch(() => undefined);
    }),
  crashTwice: () =>
    quorate.node.run(async (self) => {
      for (const side of ['front', 'back']) {
        const pid = await Printer.start(undefined, { self, name: 'printer' });
        const ref = self.monitor(pid);
        GenServer.cast(pid, side);
        await self.receive(isDown(ref));
      }
    }),
  flood: () => Promise.all(Array.from({ length: 330 }, (_, i) => floods.send(`user ${i}`).deliver())).then(() => true),
  openAccount: () => accounts.get('anna').open(),
  mail: () =>
    mails
      .send('bert')
      .deliver()
      .then(() => true),
  async export() {
    for (const key of ['acme/1', 'acme/2', 'acme/3', 'zeta/1']) await exports.send(key).run();
  },
};

process.on('message', async ({ id, op }: { readonly id: number; readonly op: Op }) => {
  try {
    process.send?.({ id, value: (await COMMANDS[op]()) ?? true });
  } catch (error) {
    process.send?.({ id, error: { code: 'failed', message: (error as Error).stack } });
  }
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0, value: true });
