/** The limits, the fairness and the streams of background work, on three instances. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { BenchCase, Ratio, Samples, Size, Variant } from '../case.ts';
import { forkCommands, type Forked } from '../load/instances.ts';
import type { JobCommands, JobLimits, Method, Sends } from '../load/jobs-peer.ts';
import { MISSING, MODES, optionsOf, type Mode } from '../load/modes.ts';
import { medianOf, quantileOf, sortNumbers } from '../statistics.ts';

type Member = Forked<JobCommands>['commands'];
type Measure = (members: readonly Member[], size: Size) => Promise<Samples>;

const CALLERS = 22;
const POLL_MS = 10;
/** The shards of a type have reached their hosts after this time. */
const PLACED_MS = 2500;
const UNREACHED = { limit: 10_000_000, perMs: 1000 };
const ALL_LIMITS: JobLimits = {
  rate: UNREACHED,
  groupRate: UNREACHED,
  globalConcurrency: 10_000,
  groupConcurrency: 10_000,
};
const LABELS: Readonly<Record<Mode, string>> = {
  local: 'local',
  peers: 'Paxos',
  Postgres: 'on Postgres',
  Redis: 'on Redis',
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const onAll = <T>(members: readonly Member[], run: (member: Member) => Promise<T>): Promise<T[]> =>
  Promise.all(members.map(run));
const takeStarts = async (members: readonly Member[]): Promise<[number, string][]> =>
  (await onAll(members, (member) => member.takeStarts())).flat();

function variantOf(name: string, mode: Mode, measure: Measure): Variant {
  return {
    name: `${name}, ${LABELS[mode]}`,
    missing: MISSING[mode],
    async run(size) {
      const options = await optionsOf(mode, 3);
      const forked = options.map(() => forkCommands<JobCommands>('jobs-peer.js'));
      await Promise.all(forked.map(({ commands }, i) => commands.start(options[i] ?? {})));
      const samples = await measure(
        forked.map(({ commands }) => commands),
        size,
      );
      await Promise.all(forked.map((instance) => instance.stop()));
      return samples;
    },
  };
}

function ratiosOf(
  variants: readonly Variant[],
  figure: string,
  toFigure: string,
  what: string,
  bound: { atLeast: number } | { atMost: number },
): Ratio[] {
  return variants.map(({ name }) => ({
    figure,
    toFigure,
    of: name,
    to: name,
    target: { label: `${what}: ${name}`, ...bound },
  }));
}

async function untilStarted(members: readonly Member[], count: number, group?: string): Promise<void> {
  while (sum(await onAll(members, (member) => member.started(group))) < count) await sleep(POLL_MS);
}

/** Stores a backlog while the type is paused, and then resumes it. */
async function withBacklog(
  members: readonly Member[],
  size: Size,
  limits: JobLimits,
  sends: Sends,
  count: number,
): Promise<void> {
  await onAll(members, (member) => member.define('job', limits, true));
  await members[0]?.setPaused('job', true);
  await sleep(size.of(PLACED_MS, 0));
  await onAll(members, (member) => member.send('job', sends, Math.ceil(count / members.length), 10 * CALLERS));
  await members[0]?.setPaused('job', false);
}

/** The two types alternate, and their first round only warms up. */
function measureCost(method: Method, keys: number, count: number): Measure {
  return async (members, size) => {
    const [each, sends] = [size.of(count / members.length, 5), { tenant: 't', groups: 100, keys, method, ms: 0 }];
    const rates = { plain: [] as number[], limited: [] as number[] };
    await onAll(members, (member) =>
      member.define('plain', {}, false).then(() => member.define('limited', ALL_LIMITS, true)),
    );
    for (let round = size.smoke ? 0 : -1; round < size.of(4, 1); round++)
      for (const type of ['plain', 'limited'] as const) {
        const startMs = performance.now();
        await onAll(members, (member) => member.send(type, sends, each, CALLERS));
        await untilStarted(members, each * members.length);
        if (round >= 0) rates[type].push((1000 * each * members.length) / (performance.now() - startMs));
        await takeStarts(members);
      }
    return rates;
  };
}

/** The first seconds only warm up, but the limit must hold in them too. */
function measureRate(limit: number): Measure {
  return async (members, size) => {
    const warm = limit * size.of(5, 1);
    const count = warm + limit * size.of(10, 1);
    await withBacklog(
      members,
      size,
      { rate: { limit, perMs: 1000 } },
      { tenant: 't', groups: 10, keys: 1000, method: 'work', ms: 5 },
      count + limit,
    );
    await untilStarted(members, count + 1);
    const times = sortNumbers((await takeStarts(members)).map(([atMs]) => atMs));
    let busiest = 0;
    for (let last = 0, first = 0; last < times.length; last++) {
      while ((times[last] as number) - (times[first] as number) >= 1000) first++;
      busiest = Math.max(busiest, last - first + 1);
    }
    const rate = (1000 * (count - warm)) / ((times[count] as number) - (times[warm] as number));
    return { limit: [limit], busiest: [busiest], rate: [rate] };
  };
}

/** Counts the starts between the moment at which a message of the small tenant is stored and its own start. */
function measureFairness(limits: JobLimits, ms: number): Measure {
  return async (members, size) => {
    await withBacklog(
      members,
      size,
      limits,
      { tenant: 'large', groups: 1, keys: 1000, method: 'work', ms },
      size.of(100_000, 300),
    );
    await sleep(size.of(2000, 0));
    const storedMs: number[] = [];
    for (let i = 0; i < size.of(21, 1); i++) {
      const sends: Sends = { tenant: `small${i}-`, groups: 1, keys: 1, method: 'work', ms };
      storedMs.push(await (members[i % members.length] as Member).send('job', sends, 1, 1));
      await untilStarted(members, 1, `small${i}-0`);
      await sleep(size.of(50, 0));
    }
    const starts = await takeStarts(members);
    const before = storedMs.map((fromMs, i) => {
      const [untilMs] = starts.find(([, group]) => group === `small${i}-0`) as [number, string];
      return starts.filter(([atMs]) => atMs >= fromMs && atMs < untilMs).length;
    });
    return { before: [medianOf(before)], worst: [Math.max(...before)], small: [1] };
  };
}

/** The first instance hosts nothing, and subscribes to all tasks. */
const measureStreams: Measure = async (members, size) => {
  const subscriber = members[0] as Member;
  await onAll(members, (member) => member.define('job', {}, false, member !== subscriber));
  await subscriber.callAlone('job', size.of(5000, 0));
  const call = medianOf(await subscriber.callAlone('job', size.of(1500, 0)));
  const stream = (name: string): Promise<number[]> =>
    subscriber.stream('job', name, size.of(200, 2), size.of(400, 3), 20);
  if (!size.smoke) await stream('warm-up');
  const delays = sortNumbers(await stream('measured'));
  return { call: [1000 * call], p50: [1000 * quantileOf(delays, 0.5)], p99: [1000 * quantileOf(delays, 0.99)] };
};

const COSTS = [
  ...MODES.map((mode) => variantOf('messages to 1,000 actors', mode, measureCost('count', 1000, 9000))),
  variantOf('tasks of 1,000 actors', 'Postgres', measureCost('task', 1000, 4500)),
  variantOf('async messages to one actor', 'Postgres', measureCost('work', 1, 600)),
];
const RATES = [
  ...MODES.map((mode) => variantOf('1,000 a second', mode, measureRate(1000))),
  variantOf('10 a second', 'Postgres', measureRate(10)),
];
const FAIRNESS = [
  variantOf('a rate of 1,000', 'Postgres', measureFairness({ rate: { limit: 1000, perMs: 1000 } }, 50)),
  variantOf('a concurrency of 20', 'Postgres', measureFairness({ globalConcurrency: 20 }, 50)),
  variantOf('no limit', 'Postgres', measureFairness({}, 50)),
];
const STREAMS = [variantOf('quorate', 'Postgres', measureStreams)];

const CASES: readonly BenchCase[] = [
  {
    name: 'actors/limit-cost',
    about: 'a type without limits, and one with 100 groups and all four limits, none of which is reached',
    figures: { plain: 'per_s', limited: 'per_s' },
    variants: COSTS,
    ratios: ratiosOf(COSTS, 'limited', 'plain', 'Limits that are not reached, to none', { atLeast: 0.8 }),
  },
  {
    name: 'actors/rate',
    about: 'a backlog under a rate: the most starts within any second, and the starts per second',
    figures: { limit: 'per_s', busiest: 'per_s', rate: 'per_s' },
    variants: RATES,
    ratios: [
      ...ratiosOf(RATES, 'busiest', 'limit', 'Busiest second, to the limit', { atMost: 1 }),
      ...ratiosOf(RATES, 'rate', 'limit', 'Delivered rate, to the limit', { atLeast: 0.9 }),
    ],
  },
  {
    name: 'actors/fairness',
    about:
      'how many of 100,000 messages of 50 ms start before one message of another group: the median and the worst of 21',
    figures: { small: 'count', before: 'count', worst: 'count' },
    variants: FAIRNESS,
    ratios: ratiosOf(FAIRNESS, 'before', 'small', 'Starts before a small tenant (median)', { atMost: 10 }),
  },
  {
    name: 'actors/streams',
    about:
      '200 tasks that each emit 50 events a second: their delay at a subscriber on another instance, and a lone call',
    figures: { call: 'us', p50: 'us', p99: 'us' },
    variants: STREAMS,
    ratios: ratiosOf(STREAMS, 'p99', 'call', 'Delay of 10,000 events a second (p99), to a lone call', { atMost: 10 }),
  },
];

export const actorJobCases: readonly BenchCase[] = CASES.map((benchCase) => ({ ...benchCase, passes: 1 }));
