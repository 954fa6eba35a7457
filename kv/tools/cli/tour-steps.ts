/** The script of the tour: which nodes to start and kill, which code to run, and the expected results. */
export type TourAction =
  | { readonly kind: 'say'; readonly text: string }
  | { readonly kind: 'start'; readonly node: number }
  | { readonly kind: 'kill'; readonly node: number }
  | {
      readonly kind: 'check';
      readonly node: number;
      readonly code: string;
      /** The expected result, as the REPL prints it. */
      readonly expected: string;
      /** For results that become true only eventually: the code is retried for this long. */
      readonly withinMs?: number;
    };

const say = (text: string): TourAction => ({ kind: 'say', text });
const start = (node: number): TourAction => ({ kind: 'start', node });
const kill = (node: number): TourAction => ({ kind: 'kill', node });
const check = (node: number, code: string, expected: string, withinMs?: number): TourAction =>
  withinMs === undefined ? { kind: 'check', node, code, expected } : { kind: 'check', node, code, expected, withinMs };

/** The time that a quorum change or the deletion of an ephemeral key may take on a busy machine. */
const EVENTUALLY_MS = 10_000;

const ok = (value: string): string => `{ ok: true, value: '${value}' }`;
const NOT_FOUND = "{ ok: false, error: 'not_found', outcome: 'not-applied' }";
const NO_QUORUM = "'no_quorum'";

export const TOUR_STEPS: readonly TourAction[] = [
  say('One node of three is not a quorum, so writes fail'),
  start(1),
  check(1, "(await put('apple', 'red')).error", NO_QUORUM),

  say('Two nodes of three are a quorum, so the write succeeds'),
  start(2),
  check(2, '(await Cluster.status()).hasQuorum', 'true', EVENTUALLY_MS),
  check(1, "await put('apple', 'red')", ok('red'), EVENTUALLY_MS),

  say('The third node reads the value that was written before it joined'),
  start(3),
  check(1, '(await Cluster.status()).connected', '3', EVENTUALLY_MS),
  check(3, "await get('apple')", ok('red'), EVENTUALLY_MS),

  say('Keys are write-once: a second put returns the first value on every node'),
  check(2, "await put('apple', 'green')", ok('red')),
  check(3, "await put('apple', 'blue')", ok('red')),
  check(1, "await get('apple')", ok('red')),

  say('An ephemeral key is deleted when its process exits'),
  check(3, "worker = spawn(() => receive()); await put('session', 'open', { pid: worker })", ok('open')),
  check(1, "await get('session')", ok('open')),
  check(3, "exit(worker, 'done'); await get('session')", NOT_FOUND, EVENTUALLY_MS),
  check(1, "await get('session')", NOT_FOUND, EVENTUALLY_MS),
  check(2, "await get('session')", NOT_FOUND, EVENTUALLY_MS),

  say('After kill -9 of one node, the other two continue with all data'),
  kill(3),
  check(1, "await get('apple')", ok('red'), EVENTUALLY_MS),
  check(2, "await put('banana', 'yellow')", ok('yellow'), EVENTUALLY_MS),
  check(1, "await put('banana', 'brown')", ok('yellow'), EVENTUALLY_MS),

  say('After kill -9 of a second node, the last node refuses writes to stay consistent'),
  kill(2),
  check(1, "(await put('cherry', 'dark')).error", NO_QUORUM, EVENTUALLY_MS),
  check(1, "(await get('apple')).error", NO_QUORUM, EVENTUALLY_MS),
];
