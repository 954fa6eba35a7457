/** The test tiers. The suffix of a test file names its tier; CONTRIBUTING.md explains how to choose one. */

export const TIERS = ['unit', 'int', 'soak'] as const;
export type Tier = (typeof TIERS)[number];

export interface TestFile {
  /** Relative to test/, with slashes. */
  readonly path: string;
  /** Whether the file imports kit/soak.ts, and therefore does more in the soak tier. */
  readonly scalesUp: boolean;
  /** Whether the file starts something for all its tests, which would also affect the tests of other files. */
  readonly hasSetup?: boolean;
}

export function tierOf(path: string): Tier | undefined {
  return TIERS.find((tier) => path.replace(/\.[jt]s$/, '').endsWith(`.${tier}.test`));
}

/**
 * Selects the files of a run. Words select by path, across all tiers unless a tier is given too. Without either, the
 * run is the unit tier.
 *
 * @throws if a file has no tier, because no command would ever run it
 */
export function selectFiles(files: readonly TestFile[], tier: Tier | undefined, words: readonly string[]): string[] {
  const untiered = files.filter(({ path }) => tierOf(path) === undefined).map(({ path }) => path);
  if (untiered.length > 0) {
    const suffixes = TIERS.map((name) => `.${name}.test.ts`).join(', ');
    throw new Error(`These test files have no tier: ${untiered.join(', ')}. Use one of the suffixes ${suffixes}.`);
  }
  const wanted = tier ?? (words.length === 0 ? 'unit' : undefined);
  return files
    .filter(({ path, scalesUp }) => wanted === undefined || tierOf(path) === wanted || (wanted === 'soak' && scalesUp))
    .map(({ path }) => path)
    .filter((path) => words.length === 0 || words.some((word) => path.includes(word)))
    .sort();
}

/**
 * The path prefixes of the files that run one at a time, after all others. Each of them keeps two cores busy with
 * several OS processes, and asserts that leases and calls do not time out. Beside other files, its nodes would wait for
 * the CPU for longer than a lease.
 */
export const RUN_ALONE: readonly string[] = [
  'deployments/local.int',
  'deployments/pm2.int',
  'kv/coordination/locks/os-processes.int',
  'kv/coordination/singletons/os-processes.int',
  'kv/tools/cli/tour.int',
];

/** These files also run alone in the soak tier, where they have larger workloads or fixed real-time windows. */
export const RUN_ALONE_IN_SOAK: readonly string[] = [
  'conformance/supervisors.soak',
  'deployments/',
  'examples/streaming-chat.soak',
  'examples/webhooks.soak',
  'faults/faults.soak',
  'kv/membership/os-processes.int',
  'kv/tools/dashboard/incident.soak',
];

export function runsAlone(path: string, tier: Tier | undefined = tierOf(path)): boolean {
  const prefixes = tier === 'soak' ? [...RUN_ALONE, ...RUN_ALONE_IN_SOAK] : RUN_ALONE;
  return tierOf(path) !== 'unit' && prefixes.some((prefix) => path.startsWith(prefix));
}

/**
 * The files under each of these prefixes share one OS process. They simulate clusters, and would otherwise spend more
 * than half of their time on compiling the same code again. The first prefix that matches counts.
 */
const SHARE_A_PROCESS: readonly string[] = [
  'kv/actors/',
  'kv/bucket/',
  'kv/coordination/leases/',
  'kv/coordination/locks/',
  'kv/coordination/singletons/',
  'kv/coordination/',
  'kv/membership/',
  'kv/paxos/',
  'kv/storage/',
  'kv/tools/testing/',
  'runtime/codec/',
];

/** Returns the files by the OS process that runs them. The soak tier gives each file its own. */
export function groupByProcess(files: readonly TestFile[], tier: Tier | undefined): string[][] {
  const groups = new Map<string, string[]>();
  for (const { path, hasSetup } of files) {
    const mayShare = tier !== 'soak' && hasSetup !== true && !runsAlone(path, tier);
    const name = (mayShare && SHARE_A_PROCESS.find((prefix) => path.startsWith(prefix))) || path;
    groups.set(name, [...(groups.get(name) ?? []), path]);
  }
  return [...groups.values()];
}
