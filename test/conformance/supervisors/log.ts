/**
 * The central log of a scenario. It holds the events in chronological order and the names of the processes. It adds a
 * `down` event when a process that was logged as started exits.
 */
import { isDown } from '../../../runtime/process/message.ts';
import { runProcess } from '../../../runtime/process/run.ts';
import type { Scheduler } from '../../../runtime/process/scheduler.ts';
import type { Self } from '../../../runtime/process/self.ts';
import type { Atom } from '../../../runtime/term/atom.ts';
import { pidThread, type Pid } from '../../../runtime/term/pid.ts';
import { isTagged } from '../../../runtime/term/tuple.ts';
import { isResult, LoggedTerm, stamp, unpackEvent, type Event, type Result } from './events.ts';
import { KnownNames } from './names.ts';
import { answer, ask, ASK, EVENT, registerReporter, watchOnThread, type LogRef, type Reporter } from './reporter.ts';
import { jsonOf, type Json, type PidNames } from './terms.ts';

export { LoggedTerm, type Result } from './events.ts';

/** This exceeds the longest message exchange between two events, which is the start of a child. */
const SETTLE_ROUNDS = 20;

let logs = 0;

export class Log implements Reporter, PidNames {
  readonly #scheduler: Scheduler;
  readonly #known = new KnownNames();
  readonly #shown = new Map<string, string>();
  readonly #watches = new Map<string, Event>();
  /** The names of the supervisors that were started. */
  readonly supervisors: Set<string> = new Set();
  #unknown = 0;
  #events: { readonly at: number; readonly event: Event }[] = [];
  #self: Self | null = null;
  readonly ref: LogRef;
  /** Resolves when the log can watch processes. */
  readonly ready: Promise<void>;
  readonly close: () => void;

  /** `agents` has one process per thread of the node. It is empty if the node has no worker threads. */
  constructor(scheduler: Scheduler, agents: readonly Pid[]) {
    this.#scheduler = scheduler;
    this.#known.nodes.set('$node', scheduler.nodeName);
    let isReady = (): void => undefined;
    this.ready = new Promise((resolve) => (isReady = resolve));
    const log = scheduler.spawn((self) => {
      this.#self = self;
      isReady();
      return this.#serve(self);
    });
    this.ref = { key: `log${(logs += 1)}`, log, agents };
    this.close = registerReporter(this);
  }

  async #serve(self: Self): Promise<void> {
    const isDeath = isDown();
    for (;;) {
      const message = await self.receive();
      if (isDeath(message)) {
        const event = this.#watches.get(message.ref.key);
        if (event !== undefined) this.add(...event, new LoggedTerm(message.reason));
      } else if (isTagged(message, EVENT, 3)) {
        this.#events.push({ at: message[1] as number, event: unpackEvent(message[2] as unknown[]) });
      } else if (isTagged(message, ASK, 5)) {
        answer(self, message, await this.#answer(message[3] as string, message[4] as unknown[]));
      }
    }
  }

  async #answer(operation: string, args: readonly unknown[]): Promise<unknown> {
    const [name, pid, event] = args as [string, Pid, unknown[]];
    switch (operation) {
      case 'next':
        return this.next(name, args[1] as boolean);
      case 'name':
        return this.name(pid, name);
      case 'watch':
        return this.watch(pid, name, ...unpackEvent(event));
      case 'names':
        return this.#known.toList();
      default:
        throw new TypeError(`the log does not know ${operation}`);
    }
  }

  add(...event: unknown[]): void {
    this.#events.push({ at: stamp(), event });
  }

  take(): Event[] {
    const events = this.#events.splice(0).sort((a, b) => a.at - b.at);
    return events.map(({ event }) => event);
  }

  async next(id: string, isSupervisor = false): Promise<number> {
    const count = (this.#known.counts.get(id) ?? 0) + 1;
    this.#known.counts.set(id, count);
    if (isSupervisor) this.supervisors.add(`${id}#${count}`);
    return count;
  }

  name(pid: Pid, name: string): void {
    this.#shown.set(pid.key, name);
    this.#known.pids.set(name, pid);
  }

  /**
   * Names a process and logs `event` when it exits. A process on another thread of this node is monitored by that
   * thread's agent, so that the timestamp of the exit is accurate.
   */
  async watch(pid: Pid, name: string, ...event: unknown[]): Promise<void> {
    this.name(pid, name);
    if (this.#self === null) throw new TypeError('the log is not ready');
    if (pid.nodeAtom === this.#self.nodeAtom && pidThread(pid) !== this.#scheduler.thread) {
      await runProcess(this.#scheduler, (self) => watchOnThread(self, this.ref, pid, event));
    } else this.#watches.set(this.#self.monitor(pid).key, event);
  }

  /**
   * Waits until the node's threads have stopped exchanging messages, however busy the machine is. A thread replies to a
   * ping only after it has handled the earlier messages, so each round of pings advances every exchange by one step.
   */
  async settle(): Promise<void> {
    const { agents } = this.ref;
    if (agents.length === 0) return;
    await runProcess(this.#scheduler, async (self) => {
      for (let quiet = 0; quiet < SETTLE_ROUNDS;) {
        const before = this.#events.length;
        for (const agent of agents) await ask(self, agent, 'ping');
        quiet = this.#events.length === before ? quiet + 1 : 0;
      }
    });
  }

  async names(): Promise<KnownNames> {
    return this.#known;
  }

  get known(): KnownNames {
    return this.#known;
  }

  pidOf(name: string): Pid | undefined {
    return this.#known.pidOf(name);
  }

  nameOf(pid: Pid): string {
    let name = this.#shown.get(pid.key);
    if (name === undefined) {
      this.#unknown += 1;
      name = `?${this.#unknown}`;
      this.#shown.set(pid.key, name);
    }
    return name;
  }

  atomName(shown: Atom): string {
    for (const [name, node] of this.#known.nodes) if (node === shown) return name === '$node' ? name : `$node:${name}`;
    return shown.name;
  }

  eventJson(event: Event): Json {
    return event.map((part) => {
      if (part instanceof LoggedTerm) return jsonOf(part.term, this);
      return isResult(part) ? this.resultJson(part) : (part as Json);
    });
  }

  resultJson(result: Result | null): Json {
    if (result === null) return null;
    const [kind, term] = Object.entries(result)[0] as [string, unknown];
    return { [kind]: jsonOf(term, this) };
  }
}
