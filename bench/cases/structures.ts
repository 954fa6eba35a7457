/**
 * The workloads of the scaling case. Each performs O(n) operations on a structure with `n` items, so its time is linear
 * in `n` if an operation takes constant time.
 */
import { decodeTerm, encodeTerm } from '../../runtime/codec/terms.ts';
import { FragmentQueue } from '../../runtime/dist/fragment-queue.ts';
import { atom, isDown, register, unregister, type Pid, type Self } from '../../runtime/index.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { CountingServer } from '../load/counting-server.ts';
import { Pg, Registry, Supervisor, Task } from '../../supervisors/index.ts';
import { callServer } from '../../supervisors/server/call.ts';

export interface Structure {
  /** The number of items in the smaller run. The larger run has twice as many. */
  readonly n: number;
  run(self: Self, n: number): Promise<void> | void;
}

const wait = async (own: Self): Promise<void> => void (await own.receive());
const isAnyDown = isDown();

function spawnMany(self: Self, n: number): Pid[] {
  return Array.from({ length: n }, () => self.spawn(wait));
}

async function endAll(self: Self, pids: readonly Pid[]): Promise<void> {
  const refs = pids.map((pid) => self.monitor(pid));
  for (const pid of pids) self.send(pid, 'end');
  for (let left = refs.length; left > 0; left--) await self.receive(isAnyDown);
}

/** Fills the mailbox with `n` messages. */
function fill(self: Self, n: number): void {
  for (let i = 0; i < n; i++) self.send(self.pid, i);
}

async function drain(self: Self, n: number): Promise<void> {
  for (let i = 0; i < n; i++) await self.receive();
}

const processWorkloads: Readonly<Record<string, Structure>> = {
  processes: { n: 8000, run: (self, n) => endAll(self, spawnMany(self, n)) },
  names: {
    n: 8000,
    async run(self, n) {
      const pids = spawnMany(self, n);
      for (const [i, pid] of pids.entries()) register(`name ${i}`, pid);
      for (let i = 0; i < n; i += 2) unregister(`name ${i}`);
      await endAll(self, pids);
    },
  },
  'links of one process': {
    n: 8000,
    async run(self, n) {
      const pids = spawnMany(self, n);
      self.trapExit(true);
      for (const pid of pids) self.link(pid);
      for (let i = 0; i < n; i += 2) self.unlink(pids[i] as Pid);
      for (const pid of pids) self.send(pid, 'end');
      await drain(self, n / 2);
    },
  },
  'monitors of one process': {
    n: 8000,
    async run(self, n) {
      const pids = spawnMany(self, n);
      const refs = pids.map((pid) => self.monitor(pid));
      for (const ref of refs) self.demonitor(ref, { flush: true });
      await endAll(self, pids);
    },
  },
  'monitors of one target': {
    n: 8000,
    async run(self, n) {
      const pid = self.spawn(wait);
      for (let i = 0; i < n; i++) self.monitor(pid);
      self.send(pid, 'end');
      await drain(self, n);
    },
  },
};

const messageWorkloads: Readonly<Record<string, Structure>> = {
  'a full mailbox': {
    n: 50_000,
    async run(self, n) {
      fill(self, n);
      await drain(self, n);
    },
  },
  'calls with a full mailbox': {
    n: 4000,
    async run(self, n) {
      const server = await CountingServer.start(undefined, { self });
      fill(self, n);
      for (let i = 0; i < n; i++) await callServer(self, server, 1);
      await drain(self, n);
      self.exit(server, atom('kill'));
    },
  },
  'tasks with a full mailbox': {
    n: 4000,
    async run(self, n) {
      fill(self, n);
      for (let i = 0; i < n; i++)
        await Task.await(
          Task.async(() => i, { self }),
          { self },
        );
      await drain(self, n);
    },
  },
  'selective receive with a full mailbox': {
    n: 50_000,
    async run(self, n) {
      const reader = self.spawn(async (own) => {
        await own.receive((message) => message === 'last');
        own.send(self.pid, 'found');
      });
      for (let i = 0; i < n; i++) {
        self.send(reader, i);
        if (i % 1000 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      self.send(reader, 'last');
      await self.receive();
    },
  },
  timers: {
    n: 20_000,
    run(self, n) {
      const timers = Array.from({ length: n }, (_, i) => self.sendAfter(100_000 + i * 7, self.pid, i));
      for (const timer of timers) self.cancelTimer(timer);
    },
  },
  aliases: {
    n: 20_000,
    async run(self, n) {
      const aliases = Array.from({ length: n }, () => self.alias());
      for (const alias of aliases) self.send(alias, 1);
      await drain(self, n);
      for (const alias of aliases) self.unalias(alias);
    },
  },
  'large messages in flight': { n: 1000, run: (_, n) => sendInParts(n, n) },
  'large and small messages from one sender': { n: 1000, run: (_, n) => sendInParts(n, 1) },
};

function sendInParts(n: number, senders: number): void {
  const queue = new FragmentQueue();
  const control = new Uint8Array(20);
  const large = new Uint8Array(100_000);
  const sink = { onFragment: (): void => undefined, onSignal: (): void => undefined };
  for (let i = 0; i < n; i++) {
    const sender = `sender ${i % senders}`;
    for (let j = 0; j <= 50; j++) queue.admit({ control, payload: j === 0 ? large : null, sender });
  }
  while (!queue.idle) queue.round(sink);
}

const termWorkloads: Readonly<Record<string, Structure>> = {
  'elements of a list': { n: 50_000, run: (_, n) => copyAndRecode(Array.from({ length: n }, (_item, i) => [i])) },
  'fields of an object': {
    n: 20_000,
    run: (_, n) => copyAndRecode(Object.fromEntries(Array.from({ length: n }, (_item, i) => [`field ${i}`, i]))),
  },
  'keys of a Map': {
    n: 10_000,
    run: (_, n) => copyAndRecode(new Map(Array.from({ length: n }, (_item, i) => [[i], i]))),
  },
};

const groupWorkloads: Readonly<Record<string, Structure>> = {
  'members of a group': {
    n: 2000,
    async run(self, n) {
      await Pg.startLink('bench');
      const pids = spawnMany(self, n);
      for (const pid of pids) await Pg.join('group', pid, { scope: 'bench' });
      for (let i = 0; i < n; i += 2) await Pg.leave('group', pids[i] as Pid, { scope: 'bench' });
      await endAll(self, pids);
      await Pg.stop({ scope: 'bench' });
    },
  },
  'joins of one process': {
    n: 20_000,
    async run(self, n) {
      await Pg.startLink('bench');
      const pids = new Array<Pid>(n).fill(self.pid);
      await Pg.join('group', pids, { scope: 'bench' });
      await Pg.leave('group', pids, { scope: 'bench' });
      await Pg.stop({ scope: 'bench' });
    },
  },
  'children of a supervisor': {
    n: 2000,
    async run(_self, n) {
      const children = Array.from({ length: n }, (_, i) => ({ id: [i], start: (own: Self) => own.spawnLink(wait) }));
      await Supervisor.stop(await Supervisor.startLink({ children }));
    },
  },
  'entries of a registry': {
    n: 2000,
    async run(self, n) {
      await Registry.startLink({ name: 'bench', keys: 'duplicate' });
      const pids = Array.from({ length: n }, (_, i) =>
        self.spawn(async (own) => {
          await Registry.register('bench', 'topic', i, { self: own });
          own.send(self.pid, 'registered');
          await own.receive();
        }),
      );
      await drain(self, n);
      await endAll(self, pids);
      await Registry.stop('bench', { self });
    },
  },
};

/** The workloads of one group run in the same OS process. */
export const structures: Readonly<Record<string, Readonly<Record<string, Structure>>>> = {
  processes: processWorkloads,
  messages: messageWorkloads,
  terms: termWorkloads,
  groups: groupWorkloads,
};

/** Copies, encodes and decodes a value. */
function copyAndRecode(value: unknown): void {
  decodeTerm(encodeTerm(copyTerm(value)));
}
