/** Tests `GenServer` on one thread: calls, casts, starts, stops and their failures. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDown, isExit } from '../../../runtime/process/message.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import { ImproperList } from '../../../runtime/term/opaque.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import {
  GenServer,
  getState,
  Next,
  resume,
  suspend,
  type Call,
  type CallError,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type StartError,
} from '../../../supervisors/index.ts';
import { createLog, createTestNode, crashMessage, type Log } from '../kit.ts';

type Request =
  | 'get'
  | 'later'
  | 'crash'
  | 'sleep'
  | 'stop'
  | 'badReturn'
  | 'unsendable'
  | 'continue'
  | 'timeout'
  | { readonly add: number };
type CounterCall = Call<{ readonly add: number }, number> | Call<Exclude<Request, object>, unknown>;

interface CounterArgs {
  readonly start?: number;
  readonly log?: Log;
  readonly trap?: boolean;
  readonly init?: 'fail' | 'ignore' | 'crash' | 'hang';
}

class Counter extends GenServer<number, CounterCall, 'inc' | 'stop' | 'slow', unknown, CounterArgs | undefined> {
  #log: Log | undefined;
  #waiting: From | undefined;

  override async init(args: CounterArgs | undefined): Promise<InitResult<number>> {
    this.#log = args?.log;
    if (args?.trap === true) this.self.trapExit(true);
    if (args?.init === 'fail') return Next.fail(atom('no_luck'));
    if (args?.init === 'ignore') return Next.ignore();
    if (args?.init === 'crash') throw new Error('boom');
    if (args?.init === 'hang') await new Promise(() => undefined);
    return Next.ok(args?.start ?? 0);
  }

  override handleCall(
    request: Request,
    from: From,
    count: number,
  ): CallResult<number, unknown> | Promise<CallResult<number, unknown>> {
    if (typeof request === 'object') return Next.reply(count + request.add, count + request.add);
    switch (request) {
      case 'get':
        return Next.reply(count, count);
      case 'later':
        this.#waiting = from;
        return Next.noreply(count);
      case 'crash':
        throw new Error('boom');
      case 'sleep':
        return this.self.receive((m): m is unknown => m === 'wake').then(() => Next.reply('slept', count));
      case 'stop':
        return Next.stopReply(Exit.normal, 'stopping', count);
      case 'badReturn':
        return 'nonsense' as unknown as CallResult<number, unknown>;
      case 'unsendable':
        return Next.reply(() => 1, count);
      case 'continue':
        return Next.reply('first', count, { continue: 'more' });
      case 'timeout':
        return Next.reply('waiting', count, { timeoutMs: 5 });
    }
  }

  override handleCast(
    message: 'inc' | 'stop' | 'slow',
    count: number,
  ): CastResult<number> | Promise<CastResult<number>> {
    if (message === 'stop') return Next.stop(Exit.shutdown, count);
    return message === 'slow' ? Promise.resolve(Next.noreply(count + 100)) : Next.noreply(count + 1);
  }

  override handleInfo(message: unknown, count: number): CastResult<number> {
    this.#log?.add(`info ${String(message)}`);
    if (message === 'answer' && this.#waiting !== undefined) GenServer.reply(this.#waiting, count, { self: this.self });
    return Next.noreply(count);
  }

  override handleContinue(term: unknown, count: number): CastResult<number> {
    this.#log?.add(`continue ${String(term)}`);
    return Next.noreply(count + 1000);
  }

  override terminate(reason: unknown, count: number): void {
    this.#log?.add(`terminate ${String(reason)} ${count}`);
  }
}

const node = createTestNode();

async function callErrorOf(promise: Promise<unknown>): Promise<CallError> {
  try {
    await promise;
  } catch (error) {
    return error as CallError;
  }
  throw new assert.AssertionError({ message: 'the call was answered' });
}

/** Waits 5 ms, so that other processes and promises can run. */
async function pause(self: Self): Promise<void> {
  const token = self.makeRef();
  self.sendAfter(5, self.pid, token);
  await self.receive((message): message is unknown => token.equals(message));
}

async function reasonOfDown(self: Self, pid: Pid): Promise<unknown> {
  return (await self.receive(isDown(self.monitor(pid)), { timeoutMs: 60_000 })).reason;
}

test('a call returns the reply and keeps the new state, from inside and outside a process', async () => {
  const counter = await Counter.start({ start: 5 });
  assert.equal(await GenServer.call(counter, { add: 2 }), 7);
  await node.run(async () => {
    assert.equal(await GenServer.call(counter, 'get'), 7);
  });
  await GenServer.stop(counter);
});

test('casts are handled in order, and a server that awaits handles nothing else meanwhile', () =>
  node.run(async (self) => {
    const counter = await Counter.startLink({});
    GenServer.cast(counter, 'inc');
    GenServer.cast(counter, 'slow');
    self.spawn(async (own) => own.send(self.pid, await GenServer.call(counter, 'sleep')));
    self.spawn(async (own) => own.send(self.pid, await GenServer.call(counter, 'get')));
    self.sendAfter(10, counter, 'wake');
    assert.deepEqual([await self.receive(), await self.receive()], ['slept', 101]);
  }));

test('a server can reply later, from another callback', () =>
  node.run(async (self) => {
    const counter = await Counter.startLink({ start: 3 });
    self.sendAfter(5, counter, 'answer');
    assert.equal(await GenServer.call(counter, 'later'), 3);
  }));

test("a call that times out rejects with OTP's exit reason, and the late reply never arrives", () =>
  node.run(async (self) => {
    const counter = await Counter.startLink({ start: 3 });
    const error = await callErrorOf(GenServer.call(counter, 'later', { timeoutMs: 10 }));
    assert.equal(error.code, 'timeout');
    assert.deepEqual(
      error.reason,
      tuple(Exit.timeout, tuple(atom('gen_server'), atom('call'), [counter, 'later', 10])),
    );
    self.send(counter, 'answer');
    assert.equal(await GenServer.call(counter, 'get'), 3);
    assert.equal(await self.receive({ timeoutMs: 0, otherwise: 'nothing' }), 'nothing');
    assert.equal(self.processInfo().monitors.length, 0);
  }));

test('a call to an unregistered name or dead pid fails with noproc, and a call to self fails with calling_self', () =>
  node.run(async (self) => {
    const byName = await callErrorOf(GenServer.call('nobody_here', 'get'));
    assert.equal(byName.code, 'noproc');
    assert.deepEqual(
      byName.reason,
      tuple(Exit.noproc, tuple(atom('gen_server'), atom('call'), [atom('nobody_here'), 'get'])),
    );
    const gone = self.spawn(() => undefined);
    await reasonOfDown(self, gone);
    assert.equal((await callErrorOf(GenServer.call(gone, 'get'))).code, 'noproc');
    assert.equal((await callErrorOf(GenServer.call(self.pid, 'get'))).code, 'calling_self');
  }));

test('an uncaught CallError makes the caller exit with the reason of that error', () =>
  node.run(async (self) => {
    const [, ref] = self.spawnMonitor(async () => void (await GenServer.call('nobody_here', 'get')));
    const down = await self.receive(isDown(ref));
    assert.deepEqual(
      down.reason,
      tuple(Exit.noproc, tuple(atom('gen_server'), atom('call'), [atom('nobody_here'), 'get'])),
    );
  }));

test('a callback that throws runs terminate with the old state, and the caller gets the exit reason', () =>
  node.run(async () => {
    const log = createLog();
    const counter = await Counter.start({ start: 1, log });
    const error = await callErrorOf(GenServer.call(counter, 'crash'));
    assert.equal(error.code, 'exit');
    assert.equal(crashMessage(error.why), 'boom');
    assert.equal(log.lines.length, 1);
    assert.match(log.lines[0] ?? '', /^terminate .* 1$/);
  }));

test('an invalid return value of a callback crashes the server with bad_return_value', () =>
  node.run(async () => {
    const counter = await Counter.start({});
    const error = await callErrorOf(GenServer.call(counter, 'badReturn'));
    assert.deepEqual(error.why, tuple(atom('bad_return_value'), 'nonsense'));
    assert.match(error.message, /init: ok, .* handleCall also: reply/);
  }));

test('a reply that cannot be sent crashes the server instead of leaving the caller waiting', () =>
  node.run(async () => {
    const counter = await Counter.start({});
    const error = await callErrorOf(GenServer.call(counter, 'unsendable', { timeoutMs: 500 }));
    assert.equal(error.code, 'exit');
  }));

test('stopReply runs terminate before the caller gets the reply', () =>
  node.run(async (self) => {
    const log = createLog();
    const counter = await Counter.start({ log });
    const monitor = self.monitor(counter);
    assert.equal(await GenServer.call(counter, 'stop'), 'stopping');
    assert.deepEqual(log.lines, ['terminate normal 0']);
    assert.equal((await self.receive(isDown(monitor))).reason, Exit.normal);
  }));

test('a continuation runs before the next message, and a timeout fires when no message arrives', () =>
  node.run(async () => {
    const log = createLog();
    const counter = await Counter.start({ log });
    assert.equal(await GenServer.call(counter, 'continue'), 'first');
    assert.equal(await GenServer.call(counter, 'get'), 1000);
    assert.equal(await GenServer.call(counter, 'timeout'), 'waiting');
    assert.deepEqual(await log.until(2), ['continue more', 'info timeout']);
  }));

test('a start rejects with the matching code when init fails, returns ignore, crashes or times out', () =>
  node.run(async (self) => {
    const codeOf = (args: CounterArgs): Promise<unknown> =>
      Counter.start(args, { timeoutMs: 20 }).then(
        () => 'started',
        (error: StartError) => error.code,
      );
    assert.equal(await codeOf({ init: 'fail' }), 'start_failed');
    assert.equal(await codeOf({ init: 'ignore' }), 'ignore');
    assert.equal(await codeOf({ init: 'crash' }), 'start_failed');
    assert.equal(await codeOf({ init: 'hang' }), 'timeout');
    assert.equal(await codeOf({}), 'started');
    assert.equal(self.processInfo().messageQueueLen, 0);
  }));

test('a failed startLink leaves an EXIT message for a caller that traps exits, as in OTP 25', () =>
  node.run(async (self) => {
    await assert.rejects(Counter.startLink({ init: 'fail' }), { code: 'start_failed', reason: atom('no_luck') });
    assert.equal((await self.receive(isExit())).reason, atom('no_luck'));
  }));

test('a server holds its name until it exits, and a second start fails with already_started and its pid', () =>
  node.run(async (self) => {
    const counter = await Counter.start({ start: 9 }, { name: 'the_counter' });
    assert.equal(await Counter.call('the_counter', 'get'), 9);
    await assert.rejects(Counter.start({}, { name: 'the_counter' }), (error: StartError) => {
      return error.code === 'already_started' && error.pid?.equals(counter) === true;
    });
    await GenServer.stop('the_counter');
    assert.equal(self.whereis('the_counter'), undefined);
  }));

test('a server that traps exits terminates on an exit signal from its parent, but not from other processes', () =>
  node.run(async (self) => {
    const log = createLog();
    let counter: Pid | undefined;
    const ready = self.makeRef();
    const parent = self.spawn(async (own) => {
      counter = await Counter.startLink({ log, trap: true });
      own.send(self.pid, ready);
      await own.receive((m): m is unknown => m === 'go');
      own.exit(atom('gone'));
    });
    await self.receive();
    assert.ok(counter !== undefined);
    self.exit(counter, atom('stranger'));
    await log.until(1);
    assert.match(log.lines[0] ?? '', /^info EXIT/);
    const monitor = self.monitor(counter);
    self.send(parent, 'go');
    assert.equal((await self.receive(isDown(monitor))).reason, atom('gone'));
    assert.equal(log.lines[1], 'terminate gone 0');
  }));

test('stop takes effect after the queued messages, and fails with noproc if the server is gone', () =>
  node.run(async () => {
    const log = createLog();
    const counter = await Counter.start({ log });
    GenServer.cast(counter, 'inc');
    await GenServer.stop(counter, atom('enough'));
    assert.deepEqual(log.lines, ['terminate enough 1']);
    await assert.rejects(GenServer.stop(counter), { code: 'noproc', reason: Exit.noproc });
  }));

test('a server that is killed while a callback is waiting does not run terminate', () =>
  node.run(async (self) => {
    const log = createLog();
    let release = (): void => undefined;
    class Slow extends GenServer<null, Call<'wait', 'ok'>> {
      override async handleCall(): Promise<CallResult<null, 'ok'>> {
        await new Promise<void>((resolve) => (release = resolve));
        return Next.stopReply(Exit.normal, 'ok', null);
      }
      override terminate(): void {
        log.add('terminate');
      }
    }
    const slow = await Slow.start();
    self.spawn(async (own) =>
      self.send(self.pid, (await callErrorOf(GenServer.call(slow, 'wait', { self: own }))).why),
    );
    await pause(self);
    self.exit(slow, Exit.kill);
    assert.equal(await self.receive(), Exit.killed);
    release();
    await pause(self);
    assert.deepEqual(log.lines, []);
  }));

test('getState, suspend and resume work on a running server, and an unknown system message gets an error reply', () =>
  node.run(async (self) => {
    const counter = await Counter.start({ start: 4 });
    assert.equal(await getState(counter), 4);
    await suspend(counter);
    GenServer.cast(counter, 'inc');
    assert.equal((await callErrorOf(GenServer.call(counter, 'get', { timeoutMs: 10 }))).code, 'timeout');
    assert.equal(await getState(counter), 4);
    await resume(counter);
    assert.equal(await GenServer.call(counter, 'get'), 5);
    const tag = self.makeRef();
    self.send(counter, tuple(atom('system'), tuple(self.pid, tag), atom('dance')));
    const answer = (await self.receive()) as readonly unknown[];
    assert.deepEqual(answer[1], tuple(atom('error'), tuple(atom('unknown_system_msg'), atom('dance'))));
    await GenServer.stop(counter);
  }));

test("the reply goes to the caller's pid if the tag only resembles an alias tag", () =>
  node.run(async (self) => {
    const counter = await Counter.start({ start: 4 });
    const [alias, ref] = [atom('alias'), self.makeRef()];
    const pair = new ImproperList([alias], ref);
    for (const tag of [new ImproperList([alias, 1], ref), [[pair]], tuple(pair)]) {
      self.send(counter, tuple(atom('$gen_call'), tuple(self.pid, tag), 'get'));
      assert.deepEqual(await self.receive({ timeoutMs: 5000 }), tuple(tag, 4));
    }
    await GenServer.stop(counter);
  }));

test('malformed calls and system messages are handled as ordinary messages', () =>
  node.run(async (self) => {
    const log = createLog();
    const counter = await Counter.start({ log });
    self.send(counter, tuple(atom('$gen_call'), 'nobody', 'get'));
    self.send(counter, tuple(atom('$gen_call')));
    self.send(counter, tuple(atom('system'), 1, 2));
    await log.until(3);
    assert.equal(await GenServer.call(counter, 'get'), 0);
    await GenServer.stop(counter);
  }));
