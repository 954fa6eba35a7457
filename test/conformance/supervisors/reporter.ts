/**
 * Reports the events of a scenario's children and servers to its log: directly on the log's thread, and by message from
 * other threads and nodes. Events carry a timestamp, so a reporter does not wait until they are recorded. An agent on
 * each thread observes the exits, and it handles a DOWN before any linked process reacts to that exit.
 */
import { isDown } from '../../../runtime/process/message.ts';
import type { Self } from '../../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../../runtime/term/atom.ts';
import { pidThread, type Pid } from '../../../runtime/term/pid.ts';
import { isRef, type Ref } from '../../../runtime/term/ref.ts';
import { isTagged, tuple } from '../../../runtime/term/tuple.ts';
import { packEvent, LoggedTerm, stamp, type Event } from './events.ts';
import { useGlobalNames } from './global-names.ts';
import { KnownNames, type NameList } from './names.ts';

/** The address of a scenario's log. It can be sent to other threads and nodes. */
export interface LogRef {
  readonly key: string;
  readonly log: Pid;
  /** The agents on the log's node, indexed by thread. */
  readonly agents: readonly Pid[];
}

export interface Reporter {
  readonly ref: LogRef;
  add(...event: unknown[]): void;
  /** Counts a start of this id and resolves to its number. */
  next(id: string, isSupervisor?: boolean): Promise<number>;
  /** Names a process and logs `event` with the exit reason when it exits. */
  watch(pid: Pid, name: string, ...event: unknown[]): Promise<void>;
  names(): Promise<KnownNames>;
}

export const EVENT: Atom = nameAtom('$kit_event');
export const ASK: Atom = nameAtom('$kit_ask');
const ANSWER: Atom = nameAtom('$kit_answer');

const local = new Map<string, Reporter>();

/** Registers a log on this thread under its key. Returns a function that unregisters it. */
export function registerReporter(reporter: Reporter): () => void {
  local.set(reporter.ref.key, reporter);
  return () => void local.delete(reporter.ref.key);
}

export function reporterOf(self: Self, ref: LogRef): Reporter {
  return local.get(ref.key) ?? new RemoteReporter(self, ref);
}

/** Names a process, watches it and logs that it started. */
export async function reportStart(
  to: Reporter,
  id: string,
  count: number,
  pid: Pid,
  ...more: unknown[]
): Promise<void> {
  await to.watch(pid, id === 'sup' ? id : `${id}#${count}`, 'down', id, count);
  to.add('started', id, count, ...more);
}

/** Sends a request to a log or an agent and resolves to the reply. */
export async function ask(self: Self, to: Pid, operation: string, ...args: readonly unknown[]): Promise<unknown> {
  const ref = self.makeRef();
  self.send(to, tuple(ASK, self.pid, ref, operation, args));
  const isAnswer = (message: unknown): message is readonly [Atom, Ref, unknown] =>
    isTagged(message, ANSWER, 3) && isRef(message[1]) && message[1].equals(ref);
  return (await self.receive(isAnswer))[2];
}

export function answer(self: Self, [, from, ref]: readonly unknown[], value: unknown): void {
  self.send(from as Pid, tuple(ANSWER, ref, value));
}

class RemoteReporter implements Reporter {
  readonly ref: LogRef;
  readonly #self: Self;

  constructor(self: Self, ref: LogRef) {
    this.#self = self;
    this.ref = ref;
  }

  add(...event: unknown[]): void {
    this.#self.send(this.ref.log, tuple(EVENT, stamp(), packEvent(event)));
  }

  async next(id: string, isSupervisor = false): Promise<number> {
    return (await ask(this.#self, this.ref.log, 'next', id, isSupervisor)) as number;
  }

  async watch(pid: Pid, name: string, ...event: unknown[]): Promise<void> {
    const isOnLogNode = pid.nodeAtom === this.ref.log.nodeAtom;
    await ask(this.#self, this.ref.log, isOnLogNode ? 'name' : 'watch', name, pid, packEvent(event));
    if (isOnLogNode) await watchOnThread(this.#self, this.ref, pid, event);
  }

  async names(): Promise<KnownNames> {
    return new KnownNames((await ask(this.#self, this.ref.log, 'names')) as NameList);
  }
}

export async function watchOnThread(self: Self, ref: LogRef, pid: Pid, event: Event): Promise<void> {
  await ask(self, ref.agents[pidThread(pid)] as Pid, 'watch', ref.log, pid, packEvent(event));
}

/**
 * The body of a thread's agent.
 *
 * @public
 */
export async function agent(self: Self): Promise<void> {
  useGlobalNames(null);
  const watches = new Map<string, readonly [log: Pid, event: readonly unknown[]]>();
  const isDeath = isDown();
  for (;;) {
    const message = await self.receive();
    if (isDeath(message)) {
      const [log, event] = watches.get(message.ref.key) ?? [];
      watches.delete(message.ref.key);
      if (log !== undefined)
        self.send(log, tuple(EVENT, stamp(), [...(event ?? []), ...packEvent([new LoggedTerm(message.reason)])]));
    } else if (isTagged(message, ASK, 5)) {
      if (message[3] === 'watch') {
        const [log, pid, event] = message[4] as [Pid, Pid, unknown[]];
        watches.set(self.monitor(pid).key, [log, event]);
      }
      answer(self, message, true);
    }
  }
}
