/**
 * Durable actors for the dashboard. A listing transfers whole registers, so it stops after a fixed number per type. Any
 * other actor is found by its exact key, which takes one read per type.
 */
import type { Pid } from '../../../runtime/index.ts';
import { describeValue, type Scheduler } from '../../../runtime/internal.ts';
import { nameInKey } from '../../backends/registers.ts';
import { actorKey, actorPrefix, exists, type StoredActor } from '../../actors/record.ts';
import { listLocks } from '../../coordination/locks/query.ts';
import { callService, liveEntries } from '../../coordination/lock-server/client.ts';
import { lockKey } from '../../coordination/lock-server/queue.ts';
import { registersAt } from '../../coordination/remote-registers.ts';
import { decodeValue } from '../../key.ts';
import type { ActorsResponse, ObservedActor } from './api-types.ts';
import { describeName } from './key-ids.ts';
import { matcher, listed } from './coordination.ts';

const READ_MAX = 1000;
const SHOWN_MAX = 200;
const TIMEOUT_MS = 5000;
/** A larger state is not decoded for a row, which shows its size instead. */
const ROW = { stateBytes: 2000, characters: 100, timers: 3 };
const DETAIL = { stateBytes: Infinity, characters: 20_000, timers: 100 };

/** An actor type, and the `Pid.key` of each of its live hosts. */
interface HostedType {
  readonly type: string;
  readonly hosts: ReadonlySet<string>;
}

interface Sample extends HostedType {
  readonly actors: readonly ObservedActor[];
  readonly isPartial: boolean;
}

/** Reads up to `READ_MAX` actors of every type that has a host. */
export async function sampleActors(at: Scheduler): Promise<Sample[]> {
  const samples = (await listLocks('actors', { timeoutMs: TIMEOUT_MS })).map(async (lock) => {
    const hosted = hostedType(lock.key as string, lock.holders);
    const found = await callService(
      at,
      { kind: 'list', prefix: actorPrefix(hosted.type), limit: READ_MAX },
      TIMEOUT_MS,
    );
    const actors = found.flatMap(({ key, value }) => observedActor(hosted, nameInKey(key) as string, value, ROW) ?? []);
    return { ...hosted, actors, isPartial: found.length === READ_MAX };
  });
  return Promise.all(samples);
}

export async function findActors(at: Scheduler, samples: readonly Sample[], find: string): Promise<ActorsResponse> {
  const fits = matcher(find);
  const partial = samples.filter(({ isPartial }) => isPartial);
  const missing = partial.filter(({ actors }) => find !== '' && !actors.some(({ key }) => key === find));
  const exact = await Promise.all(missing.map((hosted) => readActor(at, hosted, find, ROW)));
  const all = samples.flatMap(({ actors }) => actors.filter(({ type, key }) => fits(type) || fits(key)));
  const order = (a: ObservedActor, b: ObservedActor): number =>
    Number(b.key === find) - Number(a.key === find) || compare(a.type, b.type) || compare(a.key, b.key);
  return {
    ...listed([...exact.flatMap((one) => one ?? []), ...all], order, SHOWN_MAX),
    partialTypes: partial.map(({ type }) => type),
  };
}

/** Resolves to null if the actor is neither stored nor active. */
export async function observeActor(at: Scheduler, type: string, key: string): Promise<ObservedActor | null> {
  const hosts = await liveEntries(at, lockKey('dashboard', 'actors', type));
  return readActor(at, hostedType(type, hosts), key, DETAIL);
}

const { compare } = new Intl.Collator('en', { numeric: true });

function hostedType(type: string, hosts: readonly { readonly pid: Pid }[]): HostedType {
  return { type, hosts: new Set(hosts.map(({ pid }) => pid.key)) };
}

async function readActor(
  at: Scheduler,
  hosted: HostedType,
  key: string,
  limits: typeof ROW,
): Promise<ObservedActor | null> {
  const found = await registersAt(at).read(actorKey(hosted.type, key), { timeoutMs: TIMEOUT_MS });
  return found && observedActor(hosted, key, found.value, limits);
}

function observedActor(
  { type, hosts }: HostedType,
  key: string,
  value: unknown,
  limits: typeof ROW,
): ObservedActor | null {
  const stored = value as StoredActor;
  const { owner, state, timers } = stored;
  // The register of an actor whose node has crashed names that node until the next activation.
  const node = owner !== null && hosts.has(owner.key) ? owner.node : null;
  if (node === null && !exists(stored)) return null;
  const isShown = state !== null && state.length <= limits.stateBytes;
  return {
    type,
    key,
    node,
    state: isShown ? describeValue(decodeValue(state), limits.characters) : null,
    stateBytes: state?.length ?? 0,
    timers: {
      total: timers.length,
      shown: listed(timers, (a, b) => a.dueMs - b.dueMs, limits.timers).shown.map(
        ({ name, method, dueMs, failures }) => ({
          name: describeName(name),
          method,
          dueAtMs: dueMs,
          failures,
        }),
      ),
    },
  };
}
