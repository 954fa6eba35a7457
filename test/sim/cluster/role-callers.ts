/**
 * The callers of leaders, singletons, `{ global }` names, `once` and `cron`, and the checks that are specific to them.
 */
import type { LeaderInfo } from '../../../kv/index.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Env } from '../../../runtime/env.ts';
import type { Call as Request, CallResult, GenServer, InitResult } from '../../../supervisors/index.ts';
import { Violation } from '../invariants.ts';
import { sleepOn, type Call, type CallerContext } from './lock-callers.ts';
import { isHolding } from './lock-checks.ts';
import type { Hold, Pid, Self, System } from './system.ts';

const IDLE_MS = 400;
const TICK_MS = 400;
/** This exceeds the stop time of a lease, so a server that has lost its lock must be ended without `terminate`. */
const TERMINATE_MS = 300;
const POLL_MS = 50;
const STANDBY = 'standby singleton';

type Server = GenServer<null, Request<'pid', Pid>, never, unknown, string>;
type ServerClass = Omit<typeof GenServer, 'prototype'> & (new () => Server);

/**
 * The library identifies a singleton's class by its name, so all runs share one class and differ only in their `Env`.
 */
const serverClasses = new WeakMap<System, ServerClass>();
const startListeners = new WeakMap<Env, (self: Self, resource: string) => void>();

function serverClassOf(system: System): ServerClass {
  const known = serverClasses.get(system);
  if (known !== undefined) return known;
  class RoleServer extends system.GenServer<null, Request<'pid', Pid>, never, unknown, string> {
    override init(resource: string): InitResult<null> {
      this.self.trapExit(true);
      startListeners.get(system.innerOf(this.self).scheduler.env)?.(this.self, resource);
      return system.Next.ok(null);
    }

    override handleCall(): CallResult<null, Pid> {
      return system.Next.reply(this.self.pid, null);
    }

    override terminate(): Promise<void> {
      const { env } = system.innerOf(this.self).scheduler;
      return new Promise((resolve) => env.setTimer(TERMINATE_MS, resolve, true));
    }
  }
  serverClasses.set(system, RoleServer);
  return RoleServer;
}

interface Observer {
  readonly life: Incarnation;
  readonly key: number;
  last: LeaderInfo<number[]> | null;
}

export class RoleCallers {
  readonly counts = { leaderEvents: 0, servers: 0, ticks: 0 };
  readonly #context: CallerContext;
  readonly #system: System;
  readonly #server: ServerClass;
  readonly #observers = new Set<Observer>();
  /** The request that has led with a token, by election and token. */
  readonly #leaders = new Map<string, number>();
  readonly #onceResults = new Map<number, number>();
  readonly #ticks = new Set<string>();

  constructor(context: CallerContext) {
    this.#context = context;
    this.#system = context.world.system;
    this.#server = serverClassOf(this.#system);
  }

  /** Starts what every node runs until `self` exits: observers, a cron job, and a standby for a singleton. */
  async startBackground(self: Self, life: Incarnation): Promise<void> {
    const { Paxtor, Supervisor, cron } = this.#system;
    startListeners.set(life.env, (server, resource) => this.#onServerStarted(server, resource, life));
    for (let key = 0; key < this.#context.locks.keys; key++) self.spawnLink((own) => this.#observe(own, life, key));
    cron('ticker', TICK_MS, ({ tick, signal }) => this.#runTick(life, tick, signal), { signal: self.signal });
    await Supervisor.startLink({ children: [Paxtor.childSpec(STANDBY, this.#server.childSpec(STANDBY))] }, { self });
  }

  /** Lists what is still missing after the faults have healed and all requests have ended. */
  describeMissing(ticksBefore: number): string[] {
    const behind = [...this.#observers].filter(({ life, last }) => !life.isOver && last !== null);
    return [
      ...behind.map(({ life, key }) => `${life.machine.name} has not seen the vacancy of leader ${key}`),
      ...(this.#context.checks.isHeld(STANDBY) ? [] : ['no standby runs the singleton']),
      ...(this.counts.ticks > ticksBefore ? [] : ['the cron job does not run']),
    ];
  }

  async leader({ name, request, self, life, wait, isProbe }: Call): Promise<void> {
    const { key, id, isFenced, holdMs } = request;
    const leadership = await this.#system.leader.campaign(key, [id, 0], { ...wait, self });
    const { hold } = leadership;
    this.#context.checks.onHeld({
      name,
      resource: `leader ${key}`,
      life,
      hold,
      isFenced,
      isActive: () => isHolding(hold),
    });
    this.#context.onGranted(key);
    this.#noteLeader(key, hold.token, id);
    await leadership.proclaim([id, 1]);
    await sleepOn(life, holdMs);
    const isBehind = (one: Observer): boolean =>
      one.key === key && !one.life.isOver && (one.last?.token !== hold.token || one.last.value[1] !== 1);
    while (isProbe && isHolding(hold) && [...this.#observers].some(isBehind)) await sleepOn(life, POLL_MS);
    await leadership.resign();
  }

  async singleton({ request: { key, id, holdMs }, self, life, isProbe }: Call): Promise<void> {
    const { Paxtor, Exit } = this.#system;
    const options = { idleMs: IDLE_MS, ...(id % 2 === 1 ? { placement: 'local' as const } : {}) };
    const name = Paxtor.name(key, this.#server.childSpec(`singleton ${key}`), options);
    const call = (): Promise<Pid> => this.#server.call(name, 'pid', { self, timeoutMs: 20_000 });
    const pid = await call();
    for (let leftMs = holdMs - IDLE_MS; leftMs > 0; leftMs -= IDLE_MS / 2) await sleepOn(life, IDLE_MS / 2).then(call);
    if (isProbe) return;
    if (id % 4 === 0) await Paxtor.move(name);
    if (id % 4 === 1 && !this.#context.isCalm) self.exit(pid, Exit.kill);
  }

  async global({ request: { key, holdMs }, self, life }: Call): Promise<void> {
    const name = { global: key };
    self.trapExit(true);
    const pid = await this.#server.startLink(`global ${key}`, { self, name });
    const found = await this.#server.call(name, 'pid', { self });
    if (this.#context.isCalm && !found.equals(pid)) this.#fail(`global ${key} resolves to another process`);
    await sleepOn(life, holdMs);
    await this.#server.stop(pid, undefined, { self });
  }

  async once({ name, request: { key, id, isFenced, holdMs }, self, life, wait }: Call): Promise<void> {
    const { checks, isCalm } = this.#context;
    const run = async (hold: Hold): Promise<number> => {
      const state = { isActive: () => isHolding(hold), isPromiseVoid: () => self.signal.aborted };
      checks.onHeld({ name, resource: `once ${key}`, life, hold, isFenced, ...state });
      if (isCalm && this.#onceResults.has(key)) this.#fail(`${name} runs once(${key}) again after it has completed`);
      await sleepOn(life, holdMs);
      hold.signal.throwIfAborted();
      return id;
    };
    const result = await this.#system.once(key, run, wait);
    const first = this.#onceResults.get(key) ?? result;
    if (first !== result) this.#fail(`once(${key}) has returned both ${first} and ${result}`);
    this.#onceResults.set(key, first);
  }

  #onServerStarted(self: Self, resource: string, life: Incarnation): void {
    const hold = this.#system.Paxtor.hold() ?? null;
    if (hold === null && resource.includes('singleton')) this.#fail(`${resource} starts without a hold`);
    const name = `server ${++this.counts.servers}`;
    this.#context.checks.onHeld({ name, resource, life, hold, isActive: () => !self.signal.aborted });
  }

  async #observe(self: Self, life: Incarnation, key: number): Promise<void> {
    const observer: Observer = { life, key, last: null };
    this.#observers.add(observer);
    self.signal.addEventListener('abort', () => this.#observers.delete(observer));
    let newest = { token: 0, proclaimed: 0 };
    for await (const current of this.#system.leader.observe<number[]>(key)) {
      this.counts.leaderEvents += 1;
      this.#context.world.note(life.machine.place, `sees leader ${key}`, JSON.stringify(current));
      const wasVacant = observer.last === null;
      observer.last = current;
      if (current === null) continue;
      const [{ token }, [id = 0, proclaimed = 0]] = [current, current.value];
      if (token < newest.token || (token === newest.token && (wasVacant || proclaimed < newest.proclaimed)))
        this.#fail(`an observer of leader ${key} on ${life.machine.name} saw a stale value of request ${id}`);
      newest = { token, proclaimed };
      this.#noteLeader(key, token, id);
    }
  }

  #noteLeader(key: number, token: number, id: number): void {
    const known = this.#leaders.get(`${key} ${token}`) ?? id;
    if (known !== id) this.#fail(`requests ${known} and ${id} have both been leader ${key} with token ${token}`);
    this.#leaders.set(`${key} ${token}`, id);
  }

  async #runTick(life: Incarnation, tick: string, signal: AbortSignal): Promise<void> {
    const name = `tick ${tick}`;
    if (this.#ticks.has(name)) this.#fail(`${name} runs twice`);
    this.#ticks.add(name);
    this.counts.ticks += 1;
    let isRunning = true;
    const isActive = (): boolean => isRunning && !signal.aborted;
    this.#context.checks.onHeld({ name, resource: 'the cron job', life, hold: null, isActive });
    await sleepOn(life, this.#context.world.random.between(0, 2 * TICK_MS));
    isRunning = false;
  }

  #fail(text: string): void {
    this.#context.world.fail(new Violation(text));
  }
}
