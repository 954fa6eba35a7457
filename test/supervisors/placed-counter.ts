/** Servers and supervisors that tests start on other threads. */
import { existsSync } from 'node:fs';
import type { Self } from '../../runtime/process/self.ts';
import { pidThread, type Pid } from '../../runtime/term/pid.ts';
import { DynamicSupervisor, GenServer, Next, Supervisor } from '../../supervisors/index.ts';
import type { Call, CallResult, CastResult, From, InitResult } from '../../supervisors/index.ts';
import type { DynamicSupervisorInit, SupervisorInit } from '../../supervisors/index.ts';

export type PlacedCall = Call<'get', number> | Call<'thread', number> | Call<'crash', never>;

export class PlacedCounter extends GenServer<number, PlacedCall, 'inc', unknown, number> {
  static readonly module: string = import.meta.url;

  override init(start: number): InitResult<number> {
    return start < 0 ? Next.fail('negative') : Next.ok(start);
  }

  override handleCall(request: 'get' | 'thread' | 'crash', _from: From, count: number): CallResult<number, number> {
    if (request === 'crash') throw new Error('boom');
    return Next.reply(request === 'get' ? count : pidThread(this.self.pid), count + 1);
  }
}

export class PlacedTree extends Supervisor<number> {
  static readonly module: string = import.meta.url;

  override init(start: number): SupervisorInit {
    return { strategy: 'oneForAll', children: [PlacedCounter.childSpec(start, { id: 'counter' })] };
  }
}

export class PlacedDynamic extends DynamicSupervisor {
  static readonly module: string = import.meta.url;
}

/** Calls a counter by its global name, and sends the counter's thread and its own thread to `to`. */
export async function askByName(self: Self, to: Pid, name: unknown): Promise<void> {
  self.send(to, ['thread', await PlacedCounter.call({ global: name }, 'thread'), pidThread(self.pid)]);
}

/** Replies with the argument of its `init`. */
export class PlacedEcho extends GenServer<unknown, Call<'get', unknown>, never, unknown, unknown> {
  static readonly module: string = import.meta.url;

  override init(args: unknown): InitResult<unknown> {
    return Next.ok(args);
  }

  override handleCall(_request: 'get', _from: From, args: unknown): CallResult<unknown, unknown> {
    return Next.reply(args, args);
  }
}

/** Blocks its thread until a file exists: after its start, after each reply and, with `isInit`, in `init`. */
export class PlacedBlocker extends GenServer<
  string,
  Call<string, 'ok'>,
  never,
  unknown,
  { file: string; isInit?: true }
> {
  static readonly module: string = import.meta.url;

  override init({ file, isInit }: { file: string; isInit?: true }): InitResult<string> {
    if (isInit) blockUntil(file);
    return Next.ok(file, { continue: 'block' });
  }

  override handleCall(file: string): CallResult<string, 'ok'> {
    return Next.reply('ok', file, { continue: 'block' });
  }

  override handleContinue(_term: unknown, file: string): CastResult<string> {
    blockUntil(file);
    return Next.noreply(file);
  }
}

function blockUntil(file: string): void {
  while (!existsSync(file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
}

export class PlacedExtra extends DynamicSupervisor {
  static readonly module: string = import.meta.url;

  override init(): DynamicSupervisorInit {
    return { extraArguments: ['extra'] };
  }
}

export function sendAndExit(self: Self, to: Pid): void {
  self.send(to, 'last');
  process.exit(1);
}

export function sendAndLoop(self: Self, to: Pid): void {
  for (const message of ['one', 'two']) self.send(to, message);
  blockUntil('');
}

/** A supervisor whose child, registered as `stubborn`, exits only when it is killed. */
export class PlacedStubborn extends Supervisor<number> {
  static readonly module: string = import.meta.url;
  override init(_start: number): SupervisorInit {
    const stay = (self: Self): Promise<unknown> => self.receive(() => false);
    return { children: [{ id: 'leaf', start: (self) => self.spawnLink(stay, { trapExit: true, name: 'stubborn' }) }] };
  }
}

/** Blocks each event loop turn of its thread for 5 ms, for as long as the name is registered. */
export async function slowThreadWhileRegistered(self: Self, name: string): Promise<void> {
  while (self.whereis(name) !== undefined) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    await new Promise(setImmediate);
  }
}
