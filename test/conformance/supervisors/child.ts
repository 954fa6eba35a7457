/** The worker in supervisor scenarios: a server that acts as the scenario's `behaviour` field specifies and logs it. */
import { ProcessError, ProcessExit } from '../../../runtime/process/exit.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { isTagged, tuple } from '../../../runtime/term/tuple.ts';
import { GenServer, Next, type CastResult, type InitResult, type StartReturn } from '../../../supervisors/index.ts';
import { startClass } from '../../../supervisors/start/start-class.ts';
import { LoggedTerm } from './events.ts';
import { placeOf } from './thread-choice.ts';
import { reporterOf, reportStart, type LogRef, type Reporter } from './reporter.ts';

export interface Behavior {
  readonly trap_exit?: boolean;
  readonly init?: readonly string[];
  readonly init_delay_ms?: number | readonly number[];
  readonly terminate_delay_ms?: number;
  readonly terminate?: string;
}

/** The init argument of a worker. It can be sent to another thread. */
interface ChildArgs {
  readonly log: LogRef;
  readonly id: string;
  readonly count: number;
  readonly behavior: Behavior;
  readonly outcome: string;
  /** The extra start arguments of a `simple_one_for_one` child. Undefined for other children. */
  readonly extra: readonly unknown[] | undefined;
  readonly supervisor: Pid;
}

/** Returns the entry for the `count`-th start. The last entry applies to all later starts. */
function nth<T>(list: readonly T[], count: number): T {
  return list[Math.min(count, list.length) - 1] as T;
}

/** The start function of a worker. It runs in the supervisor's process. */
export async function startChild(
  self: Self,
  log: Reporter,
  id: string,
  behavior: Behavior,
  extra: readonly unknown[] | undefined,
): Promise<StartReturn> {
  const count = await log.next(id);
  const outcome = nth(behavior.init ?? ['ok'], count);
  const [kind, word = ''] = outcome.split(':');
  if (kind?.startsWith('start_') === true) log.add('not_started', id, count, outcome);
  switch (kind) {
    case 'start_error':
      return tuple(atom('error'), atom(word));
    case 'start_already':
      return tuple(atom('error'), tuple(atom('already_started'), (await log.names()).pidOf(word)));
    case 'start_crash':
      throw new ProcessError(atom(word));
    case 'start_return':
      return atom(word) as StartReturn;
    default: {
      const args: ChildArgs = { log: log.ref, id, count, behavior, outcome, extra, supervisor: self.pid };
      const result = await startClass(self, Child, args, placeOf(log.ref, id, count));
      return kind === 'ok_info' && result.kind === 'ok' ? { ...result, info: atom(word) } : result;
    }
  }
}

export async function sleep(self: Self, ms: number): Promise<void> {
  if (ms > 0) await self.receive((_message): _message is never => false, { timeoutMs: ms, otherwise: null });
}

export class Child extends GenServer<ChildArgs, never, unknown, unknown, ChildArgs> {
  static readonly module: string = import.meta.url;
  #log: Reporter | null = null;

  override async init(args: ChildArgs): Promise<InitResult<ChildArgs>> {
    const log = (this.#log = reporterOf(this.self, args.log));
    const { id, count, behavior, outcome, extra } = args;
    this.self.trapExit(behavior.trap_exit ?? false);
    const delay = behavior.init_delay_ms ?? 0;
    await sleep(this.self, typeof delay === 'number' ? delay : nth(delay, count));
    const [kind, word = ''] = outcome.split(':');
    if (kind === 'ok' || kind === 'ok_info') {
      await reportStart(log, id, count, this.self.pid, ...(extra === undefined ? [] : [new LoggedTerm(extra)]));
      return Next.ok(args);
    }
    log.add('not_started', id, count, outcome);
    if (kind === 'ignore') return Next.ignore();
    if (kind === 'error') return Next.fail(atom(word));
    throw kind === 'crash' ? new ProcessError(atom(word)) : new ProcessExit(atom(word));
  }

  override async handleCast(message: unknown, args: ChildArgs): Promise<CastResult<ChildArgs>> {
    if (isTagged(message, atom('stop'), 2)) return Next.stop(message[1], args);
    if (isTagged(message, atom('crash'), 2)) throw new ProcessError(message[1]);
    if (isTagged(message, atom('busy'), 2)) await sleep(this.self, message[1] as number);
    else this.self.unlink(args.supervisor);
    return Next.noreply(args);
  }

  override handleInfo(message: unknown, args: ChildArgs): CastResult<ChildArgs> {
    this.#log?.add('info', args.id, args.count, new LoggedTerm(message));
    return Next.noreply(args);
  }

  override async terminate(reason: unknown, { id, count, behavior }: ChildArgs): Promise<void> {
    this.#log?.add('terminating', id, count, new LoggedTerm(reason));
    await sleep(this.self, behavior.terminate_delay_ms ?? 0);
    const [kind, word = ''] = (behavior.terminate ?? 'ok').split(':');
    if (kind === 'exit') throw new ProcessExit(atom(word));
    if (kind === 'crash') throw new ProcessError(atom(word));
  }
}
