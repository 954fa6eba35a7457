/**
 * Durable actors beside their floor, other systems and an earlier release. Local mode has one instance, and the other
 * modes have three unless the variant says otherwise. The instances share 64 callers.
 */
import type { BenchCase, Ratio, Samples, Target, Variant } from '../case.ts';
import type { InstanceOptions, SystemName } from '../load/actor-peer.ts';
import { withFleet, type Fleet } from '../load/actors/fleet.ts';
import { startRestateCounters } from '../load/actors/on-others.ts';
import { KEYS, type WorkloadName } from '../load/actors/workloads.ts';
import { missingBaseline } from '../load/baseline.ts';
import { missingDbos } from '../load/dbos.ts';
import { MISSING, MODES, optionsOf, type Mode } from '../load/modes.ts';
import { missingPostgres, startPostgres, startSlowPostgres } from '../load/postgres.ts';
import { missingRestate } from '../load/restate.ts';
import { missingWorkerd, startWorkerd } from '../load/workerd.ts';

const MANY = 100_000;
const SLOW_COMMIT_MS = 2;
const LONG_TIMEOUT_MS = 3_600_000;

const MAIN_MODES: readonly Mode[] = ['local', 'Postgres'];
const REPLICATED_MODES: readonly Mode[] = ['peers', 'Redis'];
const LABELS: Readonly<Record<Mode, string>> = {
  local: 'local',
  peers: 'Paxos',
  Postgres: 'on Postgres',
  Redis: 'on Redis',
};

type Measure = (fleet: Fleet, system: SystemName) => Promise<Samples>;
type Bound = { readonly atLeast: number } | { readonly atMost: number };

const nameOf = (system: SystemName, mode: Mode): string => `${system}, ${LABELS[mode]}`;

/** Returns the variants by mode, so that the two sides of a ratio run soon after each other. */
function variantsOf(measure: Measure, systems: Partial<Record<SystemName, readonly Mode[]>>): Variant[] {
  const entries = Object.entries(systems) as [SystemName, readonly Mode[]][];
  return MODES.flatMap((mode) =>
    entries
      .filter(([, modes]) => modes.includes(mode))
      .map(([system]): Variant => ({
        name: nameOf(system, mode),
        missing: () => (system === 'baseline' ? missingBaseline() : null) ?? MISSING[mode](),
        run: async (size) =>
          withFleet(system, await optionsOf(mode, mode === 'local' ? 1 : 3), size, (fleet) => measure(fleet, system)),
      })),
  );
}

function targetOf(what: string, mode: Mode, to: string, bound: Bound): Target {
  return { label: `${what}, ${LABELS[mode]}, to ${to}`, ...bound };
}

/** Compares quorate with another system in each of the modes. */
function against(system: SystemName, modes: readonly Mode[], what: string, bound: Bound, figure = 'rate'): Ratio[] {
  return modes.map((mode) => ({
    figure,
    of: nameOf('quorate', mode),
    to: nameOf(system, mode),
    target: targetOf(what, mode, `${system === 'plain UPDATE' ? 'a' : 'the'} ${system}`, bound),
  }));
}

/** Compares two figures of quorate, each given with its description. */
function within([figure, what]: [string, string], [toFigure, to]: [string, string], bound: Bound): Ratio[] {
  return MAIN_MODES.map((mode) => {
    const of = nameOf('quorate', mode);
    return { figure, of, to: of, toFigure, target: targetOf(what, mode, to, bound) };
  });
}

function messageCase(workload: 'send' | 'transfer', what: string): BenchCase {
  return {
    name: `actors/${workload}`,
    about: `${what.toLowerCase()}, on 1,000 actors, until the message has been handled`,
    figures: { rate: 'per_s' },
    variants: variantsOf(async (fleet) => ({ rate: await fleet.rate(workload) }), {
      quorate: MODES,
      floor: MAIN_MODES,
      baseline: REPLICATED_MODES,
    }),
    ratios: [
      ...against('floor', MAIN_MODES, what, { atLeast: 0.5 }),
      ...against('baseline', REPLICATED_MODES, what, { atLeast: 4 }),
    ],
  };
}

/** Measures a plain workload, and then a costlier one on the same instances. */
function costCase(name: string, what: string, workload: WorkloadName, plain: 'call' | 'one' = 'call'): BenchCase {
  const measure: Measure = async (fleet) => ({ warm: await fleet.rate(plain), rate: await fleet.rate(workload) });
  return {
    name: `actors/${name}`,
    about: `${what.toLowerCase()}, and plain calls to ${plain === 'one' ? 'that actor' : '1,000 warm actors'}`,
    figures: { warm: 'per_s', rate: 'per_s' },
    variants: variantsOf(measure, { quorate: MAIN_MODES }),
    ratios: within(['rate', what], ['warm', 'warm calls'], { atLeast: 0.7 }),
  };
}

function withLatency(workload: WorkloadName): Measure {
  return async (fleet) => ({ rate: await fleet.rate(workload), p50: await fleet.latency(workload, 1) });
}

/** The floor and the baseline are compared only on 1,000 actors. */
const measureCounters: Measure = async (fleet, system) => ({
  ...(await withLatency('call')(fleet, system)),
  ...(system !== 'floor' && system !== 'baseline' && { one: await fleet.rate('one') }),
});

/** All callers are in one OS process. */
function countersOn(
  system: SystemName,
  missing: () => string | null,
  start: () => Promise<InstanceOptions>,
  name: string = system,
): Variant {
  const measure = async (fleet: Fleet): Promise<Samples> => {
    // A system that is slow to create a counter might not reach every key during the warm-up.
    await fleet.complete('call', fleet.size.of(KEYS, 1));
    return measureCounters(fleet, system);
  };
  return { name, missing, run: async (size) => withFleet(system, [await start()], size, measure) };
}

const onPostgres = async (): Promise<InstanceOptions> => ({ postgres: await startPostgres() });

/** Every actor exists before the measurement begins. */
const measureMany: Measure = async (fleet) => {
  const manyKeys = fleet.size.of(MANY, 90);
  await fleet.configure({ manyKeys });
  await fleet.complete('many', manyKeys);
  return { rate: await fleet.rate('many') };
};

/** The delay is as long as the plain messages took, so most delayed messages are stored before the first is due. */
const measureDelayed: Measure = async (fleet) => {
  const count = fleet.size.of(MANY, 90);
  await fleet.warmUp('send');
  const startMs = performance.now();
  const plain = await fleet.complete('send', count);
  const delayMs = Math.ceil(performance.now() - startMs);
  await fleet.configure({ delayMs });
  return { plain: [plain], delayed: [await fleet.complete('delayed', count, delayMs)] };
};

function onSlowPostgres(name: string, instances: number, tiny: number): Variant {
  return {
    name,
    missing: missingPostgres,
    async run(size) {
      const postgres = await startSlowPostgres(SLOW_COMMIT_MS);
      const options = Array.from({ length: size.smoke ? tiny : instances }, () => ({ postgres }));
      return withFleet('quorate', options, size, async (fleet) => {
        await fleet.warmUp('call');
        return { p50: await fleet.latency('call', instances) };
      });
    },
  };
}

const ONE = onSlowPostgres('quorate, 1 instance on Postgres', 1, 1);
const EIGHT = onSlowPostgres('quorate, 8 instances on Postgres', 8, 2);

const CASES: readonly BenchCase[] = [
  {
    name: 'actors/call',
    about: 'durable counters: the rate of 64 callers on 1,000 keys and on one key, and the latency of one caller',
    figures: { rate: 'per_s', one: 'per_s', p50: 'us' },
    variants: [
      ...variantsOf(measureCounters, {
        quorate: MODES,
        floor: MAIN_MODES,
        'plain UPDATE': ['Postgres'],
        baseline: MODES,
      }),
      countersOn('quorate', missingPostgres, onPostgres, ONE.name),
      countersOn('DBOS', missingDbos, onPostgres),
      countersOn('Restate', missingRestate, async () => ({ http: await startRestateCounters() })),
      countersOn('workerd', missingWorkerd, async () => ({ http: await startWorkerd() })),
    ],
    ratios: [
      ...against('floor', MAIN_MODES, 'Calls', { atLeast: 0.5 }),
      ...against('floor', ['Postgres'], 'Latency of one caller', { atMost: 2 }, 'p50'),
      ...against('plain UPDATE', ['Postgres'], 'Calls', { atLeast: 1.2 }),
      ...against('baseline', MODES, 'Calls', { atLeast: 1 }),
    ],
  },
  messageCase('send', 'Sends'),
  messageCase('transfer', 'Calls that send'),
  costCase('new', 'Calls to new actors', 'new'),
  costCase('keyed', 'Calls with a new idempotency key', 'keyed'),
  costCase('keyed-one', 'Calls to one actor with a new idempotency key', 'one, keyed', 'one'),
  costCase('row-event', 'Calls that write a row and an event', 'row and event'),
  {
    name: 'actors/large-state',
    about:
      'calls that change one field of an actor with 130 KB of state: the rate of 64 callers, and the latency of one',
    figures: { rate: 'per_s', p50: 'us' },
    variants: variantsOf(withLatency('large'), { quorate: MAIN_MODES, baseline: MAIN_MODES }),
    ratios: [
      ...against('baseline', MAIN_MODES, 'Calls on 130 KB of state', { atLeast: 4 }),
      ...MAIN_MODES.map((mode) => ({ figure: 'p50', of: nameOf('quorate', mode), to: nameOf('baseline', mode) })),
    ],
  },
  {
    name: 'actors/delayed',
    about: 'the CPU time of the instances for each of 100,000 messages to 1,000 actors, with and without a delay',
    figures: { plain: 'us', delayed: 'us' },
    variants: variantsOf(measureDelayed, { quorate: MAIN_MODES }),
    ratios: within(['delayed', 'CPU time of delayed messages'], ['plain', 'plain messages'], { atMost: 2 }),
    timeoutMs: LONG_TIMEOUT_MS,
  },
  {
    name: 'actors/slow-commits',
    about: 'calls on 1 and 8 instances with one caller each, and a synchronous standby 2 ms away',
    figures: { p50: 'us' },
    variants: [ONE, EIGHT],
    ratios: [
      {
        figure: 'p50',
        of: EIGHT.name,
        to: ONE.name,
        target: targetOf('Latency of 8 instances with commits of 2 ms', 'Postgres', 'one instance', { atMost: 2 }),
      },
    ],
  },
  {
    name: 'actors/many',
    about: 'calls to 100,000 actors in turn',
    figures: { rate: 'per_s' },
    variants: variantsOf(measureMany, { quorate: MODES, baseline: MODES }),
    ratios: against('baseline', MODES, 'Calls to 100,000 actors', { atLeast: 1 }),
    timeoutMs: LONG_TIMEOUT_MS,
  },
  {
    name: 'actors/one',
    about: 'calls to one actor from all instances',
    figures: { rate: 'per_s' },
    variants: variantsOf(async (fleet) => ({ rate: await fleet.rate('one') }), { quorate: MODES, baseline: MODES }),
    ratios: against('baseline', MODES, 'Calls to one actor', { atLeast: 1 }),
  },
];

export const actorSpeedCases: readonly BenchCase[] = CASES.map((benchCase) => ({ ...benchCase, passes: 1 }));
