/**
 * Tests invalid arguments to the methods of `Self`, the free functions and `LocalNode`. Each table row is one call. It
 * must throw an error with a code in the caller, and leave the processes and names of the node unchanged.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import * as quorate from '../../../runtime/index.ts';
import { atom, isAtom, LocalNode, tuple, type Pid, type Ref, type Self } from '../../../runtime/index.ts';
import { explainReason } from '../../../runtime/term/explain.ts';
import { freePort } from '../../kit/ports.ts';
import { LogRecorder } from '../../kit/log.ts';
import { realEnv } from '../../../runtime/internal.ts';

/** The API without type checks, as plain JavaScript can call it. */
type Loose = Readonly<Record<keyof Self | keyof typeof quorate | keyof LocalNode, (...args: unknown[]) => unknown>>;

interface World {
  readonly self: Self;
  /** A live process. The next three fields are a dead process, a remote process and a registered process. */
  readonly alive: Pid;
  readonly dead: Pid;
  readonly remote: Pid;
  readonly named: Pid;
  /** A reference created on another node. */
  readonly remoteRef: Ref;
}

type Call = (api: Loose, world: World) => unknown;
type Row = readonly [code: string, what: string, call: Call];

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const cycle: unknown[] = [];
cycle.push(cycle);
class Socket {
  readonly #handle = 1;
  get handle(): number {
    return this.#handle;
  }
}
const LONG = 'x'.repeat(256);

/** The calls that apply to both `Self` and the free functions. */
const BOTH: readonly Row[] = [
  ['not_sendable', 'send a function', (api, { alive }) => api.send(alive, () => 1)],
  ['not_sendable', 'send a function deep inside', (api, { alive }) => api.send(alive, { a: [1, { b: () => 1 }] })],
  ['not_sendable', 'send a symbol', (api, { alive }) => api.send(alive, Symbol('s'))],
  ['not_sendable', 'send a cycle', (api, { alive }) => api.send(alive, cycle)],
  ['not_sendable', 'send an instance of a class', (api, { alive }) => api.send(alive, new Socket())],
  ['not_sendable', 'send a function to another node', (api, { remote }) => api.send(remote, [() => 1])],
  ['not_sendable', 'send a function to a dead process', (api, { dead }) => api.send(dead, () => 1)],
  ['badarg', 'send to a number', (api) => api.send(5, 'hello')],
  ['badarg', 'send to undefined', (api) => api.send(undefined, 'hello')],
  ['badarg', 'send to an array', (api) => api.send(['name', 'node'], 'hello')],
  ['badarg', 'send to an unregistered name', (api) => api.send('nobody', 'hello')],
  ['badarg', 'send to a name that is too long', (api) => api.send(LONG, 'hello')],
  ['badarg', 'receive with a number', (api) => api.receive(5)],
  ['badarg', 'receive with null', (api) => api.receive(null)],
  ['badarg', 'receive with a negative timeout', (api) => api.receive({ timeoutMs: -1 })],
  ['badarg', 'receive with NaN for a timeout', (api) => api.receive({ timeoutMs: NaN })],
  ['badarg', 'receive with a string for a timeout', (api) => api.receive(isAtom, { timeoutMs: '5' })],
  ['badarg', 'receive with a number for options', (api) => api.receive(isAtom, 100)],
  ['badarg', 'link a number', (api) => api.link(5)],
  ['badarg', 'link a name', (api) => api.link('somebody')],
  ['noproc', 'link a dead process', (api, { dead }) => api.link(dead)],
  ['badarg', 'unlink null', (api) => api.unlink(null)],
  ['badarg', 'monitor a number', (api) => api.monitor(5)],
  ['badarg', 'monitor without a target', (api) => api.monitor()],
  ['badarg', 'monitor a tuple of strings', (api) => api.monitor(tuple('a', 'b'))],
  ['badarg', 'monitor with null for options', (api, { alive }) => api.monitor(alive, null)],
  ['badarg', 'monitor with an unknown kind of alias', (api, { alive }) => api.monitor(alive, { alias: 'sometimes' })],
  ['badarg', 'demonitor a pid', (api, { alive }) => api.demonitor(alive)],
  ['badarg', 'demonitor a reference of another node', (api, { remoteRef }) => api.demonitor(remoteRef)],
  ['badarg', 'demonitor with a string for a flag', (api, { self }) => api.demonitor(self.makeRef(), { flush: 'yes' })],
  ['badarg', 'exit a number', (api) => api.exit(5, 'reason')],
  ['not_sendable', 'exit with a function for a reason', (api, { alive }) => api.exit(alive, () => 1)],
  ['badarg', 'trap exits with a string', (api) => api.trapExit('yes')],
  ['badarg', 'an alias of an unknown kind', (api) => api.alias('once')],
  ['badarg', 'unalias a pid', (api, { alive }) => api.unalias(alive)],
  ['badarg', 'register a name that is taken', (api, { alive }) => api.register('taken', alive)],
  ['badarg', 'register a second name', (api, { named }) => api.register('other', named)],
  ['badarg', 'register a number', (api, { alive }) => api.register(5, alive)],
  ['badarg', 'register a name that is too long', (api, { alive }) => api.register(LONG, alive)],
  ['badarg', 'register a dead process', (api, { dead }) => api.register('fresh', dead)],
  ['badarg', 'register a process of another node', (api, { remote }) => api.register('fresh', remote)],
  ['badarg', 'register a string as a pid', (api) => api.register('fresh', 'me')],
  ['badarg', 'unregister an unregistered name', (api) => api.unregister('nobody')],
  ['badarg', 'unregister a pid', (api, { alive }) => api.unregister(alive)],
  ['badarg', 'whereis of a pid', (api, { alive }) => api.whereis(alive)],
  ['badarg', 'spawn a number', (api) => api.spawn(5)],
  ['badarg', 'spawn without a function', (api) => api.spawn()],
  ['badarg', 'spawn with a name that is taken', (api) => api.spawn(() => 1, { name: 'taken' })],
  ['badarg', 'spawn with a number for a name', (api) => api.spawn(() => 1, { name: 5 })],
  ['badarg', 'spawn with a string for a flag', (api) => api.spawn(() => 1, { link: 'yes' })],
  ['badarg', 'spawn with null for options', (api) => api.spawn(() => 1, null)],
  ['badarg', 'spawn and link a string', (api) => api.spawnLink('f')],
  ['badarg', 'spawn and link with a number for options', (api) => api.spawnLink(() => 1, 5)],
  [
    'badarg',
    'spawn and monitor with an unknown alias',
    (api) => api.spawnMonitor(() => 1, { monitor: { alias: 'x' } }),
  ],
  ['badarg', 'spawn a module without a function', (api) => api.spawn(placed)],
  ['badarg', 'spawn a module with a string for arguments', (api) => api.spawn(placed, 'echo', 'args')],
  ['badarg', 'spawn a module by a relative path', (api) => api.spawn('./placed.js', 'echo')],
  ['badarg', 'spawn on a thread given as a string', (api) => api.spawn(placed, 'echo', [], { thread: 'two' })],
  ['badarg', 'spawn on a fractional thread', (api) => api.spawn(placed, 'echo', [], { thread: 1.5 })],
  ['noconnection', 'spawn on a nonexistent thread', (api) => api.spawn(placed, 'echo', [], { thread: 9 })],
  ['badarg', 'isolated, and on a thread', (api) => api.spawn(placed, 'echo', [], { isolated: true, thread: 1 })],
  ['badarg', 'isolated with a string', (api) => api.spawn(placed, 'echo', [], { isolated: 'yes' })],
  ['badarg', 'a memory limit without isolation', (api) => api.spawn(placed, 'echo', [], { memoryLimitMb: 64 })],
  [
    'badarg',
    'a memory limit that is too small',
    (api) => api.spawn(placed, 'echo', [], { isolated: true, memoryLimitMb: 1 }),
  ],
  [
    'not_sendable',
    'spawn a module with a function for an argument',
    (api) => api.spawn(placed, 'echo', [() => 1], { thread: 1 }),
  ],
  [
    'not_sendable',
    'spawn isolated with a function argument',
    (api) => api.spawn(placed, 'echo', [() => 1], { isolated: true }),
  ],
  [
    'not_sendable',
    'spawn on thread 0 with a function argument',
    (api) => api.spawn(placed, 'echo', [() => 1], { thread: 0 }),
  ],
  ['module_not_found', 'spawn a missing module', (api) => api.spawn('no-such-package/worker', 'f')],
  [
    'module_not_found',
    'spawn a missing module on a thread',
    (api) => api.spawn('no-such-package/worker', 'f', [], { thread: 1 }),
  ],
  ['undef', 'spawn a missing function', (api) => api.spawn(placed, 'nothing', [], { thread: 1 })],
  [
    'notsup',
    'spawn a module that the other node has not registered',
    (api, { remote }) => api.spawn('m', 'f', [], { node: remote.nodeAtom }),
  ],
  ['badarg', 'spawn on a node that is a number', (api) => api.spawn('m', 'f', [], { node: 5 })],
  ['badarg', 'sendAfter with a string for a delay', (api, { alive }) => api.sendAfter('soon', alive, 'hello')],
  ['badarg', 'sendAfter with a negative delay', (api, { alive }) => api.sendAfter(-5, alive, 'hello')],
  ['badarg', 'sendAfter to a number', (api) => api.sendAfter(1, 5, 'hello')],
  ['not_sendable', 'sendAfter with a function', (api, { alive }) => api.sendAfter(1, alive, () => 1)],
  ['badarg', 'cancel a timer by a number', (api) => api.cancelTimer(5)],
  ['badarg', 'processInfo of a number', (api) => api.processInfo(5)],
  ['badarg', 'processInfo of a process of another node', (api, { remote }) => api.processInfo(remote)],
  ['badarg', 'isAlive of a name', (api) => api.isAlive('taken')],
  ['badarg', 'isAlive of a process of another node', (api, { remote }) => api.isAlive(remote)],
  ['badarg', 'monitor a node that is a number', (api) => api.monitorNode(5, true)],
  ['badarg', 'monitor a node with a string', (api) => api.monitorNode('n@127.0.0.1', 'yes')],
];

const ONLY_SELF: readonly Row[] = [
  ['badarg', 'send with a number for options', (api, { alive }) => api.send(alive, 'hello', 5)],
  ['badarg', 'send with a string for a flag', (api, { alive }) => api.send(alive, 'hello', { noconnect: 'yes' })],
  ['badarg', 'request a spawn of a function', (api) => api.spawnRequest(() => 1)],
  ['badarg', 'request a spawn with null for options', (api) => api.spawnRequest('m', 'f', [], null)],
  [
    'not_sendable',
    'request a spawn with a function',
    (api) => api.spawnRequest('m', 'f', [() => 1], { node: 'n@127.0.0.1' }),
  ],
  ['badarg', 'disconnect a number', (api) => api.disconnectNode(5)],
];

const ONLY_FREE: readonly Row[] = [
  ['badarg', 'run a number', (api) => api.run(5)],
  ['badarg', 'offload a number', (api) => api.offload(5, 'f')],
  ['badarg', 'offload with a string for a signal', (api) => api.offload(placed, 'fibonacci', [1], { signal: 'stop' })],
  ['badarg', 'offload by a relative path', (api) => api.offload('./placed.js', 'fibonacci')],
  ['not_sendable', 'offload with a function', (api) => api.offload(placed, 'fibonacci', [() => 1])],
  ['undef', 'offload a missing function', (api) => api.offload(placed, 'nothing')],
];

/** Captures the state that a failed call must not change. */
async function snapshot(node: LocalNode, { self, alive, named }: World): Promise<unknown> {
  const stats = (await node.stats()).map(({ thread, processes }) => [thread, processes]);
  const names = ['taken', 'fresh', 'other', 'nobody'].map((name) => String(self.whereis(name)));
  const infos = [self.processInfo(), await self.processInfo(alive), await self.processInfo(named)];
  return JSON.stringify([stats.slice(0, 2), names, infos], (key, value: unknown) =>
    key === 'target' ? undefined : value,
  );
}

async function expectCode(code: string, call: () => unknown): Promise<void> {
  let outcome: unknown;
  try {
    outcome = await call();
  } catch (error) {
    assert.ok(error instanceof Error, String(error));
    assert.equal((error as Error & { code?: unknown }).code, code, error.stack);
    assert.ok(error.message.length > 15, `the message is too short: ${error.message}`);
    return;
  }
  assert.fail(`no error, but ${String(outcome)}`);
}

describe('invalid arguments', () => {
  let node: LocalNode;
  let other: LocalNode;
  before(async () => {
    const port = await freePort();
    const common = { cookie: 'bad-input', epmd: { port } };
    node = await LocalNode.start({ ...common, name: 'one@127.0.0.1', threads: 1 });
    other = await LocalNode.start({ ...common, name: 'two@127.0.0.1', threads: 0, modules: { known: { f: () => 1 } } });
  });
  after(async () => {
    await node.stop();
    await other.stop();
  });

  /** Runs `fn` in a process, with the pids and the reference that the calls need. */
  const inWorld = (fn: (world: World) => Promise<void>): Promise<void> =>
    node.run(async (self) => {
      const waiting = async (process: Self): Promise<void> => void (await process.receive(() => false));
      const alive = self.spawn(waiting);
      const named = self.spawn(waiting, { name: 'taken' });
      const dead = self.spawn(() => 1);
      const remote = other.spawn(waiting);
      const remoteRef = await other.run((there) => there.makeRef());
      await node.connect(other.nodeAtom);
      const gone = self.monitor(dead);
      await self.receive(quorate.isDown(gone));
      await fn({ self, alive, dead, remote, named, remoteRef });
      for (const pid of [alive, named]) self.exit(pid, atom('kill'));
    });

  for (const [where, rows] of [
    ['self', [...BOTH, ...ONLY_SELF]],
    ['free functions', [...BOTH, ...ONLY_FREE]],
  ] as const) {
    test(`each of ${rows.length} invalid calls throws its error code and changes nothing (${where})`, () =>
      inWorld(async (world) => {
        const api = (where === 'self' ? world.self : quorate) as unknown as Loose;
        const bound = new Proxy(api, { get: (target, name) => target[name as keyof Loose].bind(target) });
        for (const [code, what, call] of rows) {
          const earlier = await snapshot(node, world);
          await expectCode(code, () => call(bound, world)).catch((error: Error) => {
            throw new Error(`${what}: ${error.message}`, { cause: error });
          });
          assert.equal(await snapshot(node, world), earlier, what);
        }
        world.self.send(world.self.pid, 'still here');
        assert.equal(await world.self.receive({ timeoutMs: 5000 }), 'still here', 'no other message arrived');
      }));
  }

  test('control: the checks detect a call that succeeds and a change of state', () =>
    inWorld(async (world) => {
      await assert.rejects(
        expectCode('badarg', () => world.self.send(world.alive, 'fine')),
        /no error/,
      );
      const earlier = await snapshot(node, world);
      world.self.monitor(world.alive);
      assert.notEqual(await snapshot(node, world), earlier);
    }));

  test('a spawn request that the remote node refuses reports the error in its reply', () =>
    inWorld(async ({ self }) => {
      const ref = self.spawnRequest('unknown', 'f', [], { node: other.nodeAtom });
      const reply = (await self.receive((m) => Array.isArray(m) && ref.equals(m[1]), { timeoutMs: 5000 })) as unknown[];
      assert.deepEqual([...reply].slice(2), [atom('error'), atom('notsup')]);
    }));

  test('calls throw noproc in a process that has exited, and no_process outside any process', async () => {
    const ended = await node.run(async (self) => {
      let child: Self | undefined;
      const [, ref] = self.spawnMonitor((other) => void (child = other));
      await self.receive(quorate.isDown(ref));
      return child as Self;
    });
    for (const name of [
      'send',
      'receive',
      'link',
      'monitor',
      'spawn',
      'register',
      'makeRef',
      'alias',
      'exit',
      'sendAfter',
    ] as const) {
      await expectCode('noproc', () => (ended as unknown as Loose)[name](ended.pid, 'x'));
    }
    for (const name of [
      'self',
      'receive',
      'link',
      'monitor',
      'alias',
      'trapExit',
      'spawnLink',
      'monitorNode',
    ] as const) {
      await expectCode('no_process', () => (quorate as unknown as Loose)[name](ended.pid, true));
    }
  });

  const OPTIONS: readonly (readonly [string, object | null])[] = [
    ['null for options', null],
    ['a name without a host', { name: 'n', cookie: 'c' }],
    ['a name without a cookie', { name: 'n@127.0.0.1' }],
    ['an empty cookie', { name: 'n@127.0.0.1', cookie: '' }],
    ['a fractional thread count', { threads: 1.5 }],
    ['a negative thread count', { threads: -1 }],
    ['too many threads', { threads: 5000 }],
    ['a custom env with worker threads', { threads: 1, env: realEnv }],
    ['both epmd and resolve', { epmd: {}, resolve: () => null }],
    ['an unknown placement', { placement: 'anywhere' }],
    ['placement on a nonexistent thread', { threads: 2, placement: 3 }],
    ['no thread for offloaded work', { offloadThreads: 0 }],
    ['a memory limit that is too small', { threadMemoryLimitMb: 1 }],
    ['a longScheduleMs that is too small', { longScheduleMs: 1 }],
    ['a path for a URL', { resolveFrom: './here.js' }],
    ['a path for the thread entry', { threadEntry: 'entry.js' }],
    ['a string for a flag', { hidden: 'no' }],
    ['a port out of range', { listen: { port: 70_000 } }],
    ['a tick time of zero', { netTicktimeMs: 0 }],
    ['a module that is not an object', { modules: { m: 5 } }],
    ['a module export that is not a function', { modules: { m: { f: 5 } } }],
    ['an unknown limit', { limits: { frameByteMax: 5 } }],
    ['an unknown EPMD option', { epmd: { prot: 5 } }],
    ['an invalid logger', { logger: { info: 1 } }],
    ['an unknown option', { thread: 1 }],
    ['a port outside of listen', { name: 'a@127.0.0.1', cookie: 'x', port: 4000 }],
  ];

  test(`each of ${OPTIONS.length} invalid node options is rejected`, async () => {
    for (const [what, options] of OPTIONS) {
      await expectCode('badarg', () => LocalNode.start(options as never)).catch((error: Error) => {
        throw new Error(`${what}: ${error.message}`, { cause: error });
      });
    }
  });

  test('the methods of a node reject invalid arguments', async () => {
    const api = node as unknown as Loose;
    await expectCode('badarg', () => api.connect(5));
    await expectCode('badarg', () => api.disconnect(null));
    await expectCode('badarg', () => api.setCookie('n@127.0.0.1', ''));
    await expectCode('badarg', () => api.killThread('one'));
    await expectCode('badarg', () => api.killThread(0));
    await expectCode('badarg', () => api.spawn(5));
    await expectCode('badarg', () => api.run('f'));
    await expectCode('badarg', () => api.send(5, 'x'));
    await expectCode('badarg', () => api.whereis(5));
    await expectCode('badarg', () => api.offload(5));
  });
});

test('the free functions throw no_node if no node is running', async () => {
  for (const name of [
    'spawn',
    'send',
    'whereis',
    'register',
    'makeRef',
    'run',
    'offload',
    'isAlive',
    'nodes',
  ] as const) {
    await expectCode('no_node', async () => (quorate as unknown as Loose)[name](() => 1, 'x', []));
  }
});

test('a process that throws an unreadable value crashes like any other process', async () => {
  const log = new LogRecorder();
  const node = await LocalNode.start({ threads: 0, logger: log.logger });
  const refuse = (): never => {
    throw new Error('not to be read');
  };
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const thrown = [
    Object.defineProperty(new Error(), 'message', { get: refuse }),
    Object.assign(new Error(), { message: () => 'of a function', stack: 5 }),
    new Proxy(new Error(), { get: refuse }),
    revoked.proxy,
  ];
  try {
    for (const [i, one] of thrown.entries()) {
      const throws = (): never => {
        throw one;
      };
      // Throw both synchronously and from a promise.
      for (const fn of [throws, async () => Promise.resolve().then(throws)]) {
        const down = await node.run(async (self) => {
          const [, ref] = self.spawnMonitor(fn);
          return self.receive(quorate.isDown(ref));
        });
        assert.match(explainReason(down.reason).text, i === 1 ? /of a function/ : /cannot be shown/);
      }
    }
    assert.equal(log.all('process_crashed').length, 2 * thrown.length);
  } finally {
    await node.stop();
  }
});
