/** An OS process that cases/actor-jobs.bench.ts forks. It runs one instance with background work. */
import { setTimeout as sleep } from 'node:timers/promises';
import * as library from '../../kv/index.ts';
import type { Actors, ActorsOptions, QuorateOptions } from '../../kv/index.ts';
import { startQuorateNode } from './actors/on-quorate.ts';
import { driveCount, driveFor } from './drive.ts';
import { serveParent } from './instances.ts';

export type Method = 'count' | 'work' | 'task';
export type JobLimits = Pick<ActorsOptions, 'rate' | 'groupRate' | 'globalConcurrency' | 'groupConcurrency'>;

/** Messages to `keys` actors of `groups` groups, whose names begin with `tenant`. */
export interface Sends {
  readonly tenant: string;
  readonly groups: number;
  readonly keys: number;
  readonly method: Method;
  /** How long `work` and `task` take. */
  readonly ms: number;
}

/** The OS processes of one machine share this clock. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const groupOf = (key: string): string => key.slice(0, key.indexOf('/'));

let starts: [atMs: number, group: string][] = [];

class Job extends library.Actor<[number: number, atMs: number]> {
  state = { count: 0 };

  count(): void {
    starts.push([nowMs(), groupOf(this.key)]);
    this.state.count += 1;
  }

  async work(ms: number): Promise<void> {
    this.count();
    if (ms > 0) await sleep(ms);
  }

  async task(ms: number): Promise<void> {
    starts.push([nowMs(), groupOf(this.key)]);
    if (ms > 0) await sleep(ms);
  }

  async stream(events: number, gapMs: number): Promise<void> {
    for (let number = 0, dueMs = nowMs() + Math.random() * gapMs; number < events; number++, dueMs += gapMs) {
      await sleep(dueMs - nowMs());
      this.emit([number, nowMs()]);
    }
  }
}

export class JobCommands {
  readonly #types = new Map<string, Actors<Job>>();

  start(options: QuorateOptions): Promise<void> {
    return startQuorateNode(library, options);
  }

  /** A type without limits has no groups either, unless `hasGroups` says so. */
  define(type: string, limits: JobLimits, hasGroups: boolean, host = true): void {
    const options = { ...limits, ...(hasGroups && { group: groupOf }), host, backlogMax: 1e6 };
    this.#types.set(type, library.actors(type, Job, { ...options, readOnly: ['task', 'stream'] }));
  }

  setPaused(type: string, isPaused: boolean): Promise<void> {
    return isPaused ? this.#jobs(type).pause() : this.#jobs(type).resume();
  }

  /** Resolves to the time at which the last message was stored. */
  async send(
    type: string,
    { tenant, groups, keys, method, ms }: Sends,
    count: number,
    callers: number,
  ): Promise<number> {
    const jobs = this.#jobs(type);
    await driveCount(count, callers, (i) => jobs.send(`${tenant}${(i % keys) % groups}/${i % keys}`)[method](ms));
    return nowMs();
  }

  started(group?: string): number {
    return group === undefined ? starts.length : starts.filter(([, one]) => one === group).length;
  }

  takeStarts(): [atMs: number, group: string][] {
    const taken = starts;
    starts = [];
    return taken;
  }

  /** Resolves to the durations of lone calls, in milliseconds. */
  async callAlone(type: string, lengthMs: number): Promise<number[]> {
    const jobs = this.#jobs(type);
    return (await driveFor(lengthMs, 1, (i) => jobs.get(`alone/${i % 100}`).count())).map(({ tookMs }) => tookMs);
  }

  /** Starts tasks that emit, and resolves to the delay of each event in milliseconds. Rejects if one is missing. */
  async stream(type: string, name: string, tasks: number, events: number, gapMs: number): Promise<number[]> {
    const [jobs, delays] = [this.#jobs(type), [] as number[]];
    const follow = async (key: string): Promise<void> => {
      let expected = 0;
      await jobs.send(key, { delayMs: 1000 }).stream(events, gapMs);
      for await (const { event } of jobs.events(key)) {
        delays.push(nowMs() - event[1]);
        if (event[0] !== expected++) throw new Error(`${key} has lost event ${expected - 1}`);
        if (expected === events) return;
      }
    };
    await Promise.all(Array.from({ length: tasks }, (_, i) => follow(`${name}/${i}`)));
    return delays;
  }

  #jobs(type: string): Actors<Job> {
    return this.#types.get(type) as Actors<Job>;
  }
}

serveParent(new JobCommands());
