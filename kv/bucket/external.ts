/** The parts of a bucket that differ in Postgres and Redis mode, where it uses the proposer of kv/backends/buckets/. */
import { isExit, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, nameAtom, type Scheduler } from '../../runtime/internal.ts';
import { callServer } from '../../supervisors/server/call.ts';
import { tryCall } from '../servers/processes.ts';
import { proposerName } from './names.ts';
import type { DirectedRange, KeyRange } from '../order.ts';
import type { BucketContext } from './context.ts';
import type { Cells } from './disputes.ts';

/** This name is registered for as long as a node runs in one of these modes, even while its system thread restarts. */
export const EXTERNAL_MODE = 'Quorate.External';

export interface PageRequest {
  readonly kind: 'page';
  readonly range: DirectedRange;
  readonly limit: number;
  readonly valueBytes: number;
}

export interface CellPage {
  readonly cells: Cells;
  /** The part of the range that follows this page, or null if the range ends with it. */
  readonly rest: KeyRange | null;
}

const SERVICE_POLL_MS = 50;
/** The timeout for one page. It is longer than the backend's own timeout. */
const BACKEND_PAGE_TIMEOUT_MS = 30_000;

/** The function that starts a bucket's proposer. The cluster service registers it here while it runs. */
export const proposerStarts: WeakMap<Scheduler, (shared: BucketContext, supervisor: Self) => Promise<Pid>> =
  new WeakMap();

export function isExternal(at: Scheduler): boolean {
  return at.whereis(EXTERNAL_MODE) !== undefined;
}

/**
 * Waits for the service, which may be restarting. An exit signal must end the wait: the service's supervisor stops the
 * buckets before it restarts the service, so each would otherwise wait for the other.
 */
export async function startExternalProposer(shared: BucketContext, supervisor: Self): Promise<Pid> {
  for (;;) {
    const start = proposerStarts.get(innerOf(supervisor).scheduler);
    if (start !== undefined) return start(shared, supervisor);
    const exit = await supervisor.receive(isExit(), { timeoutMs: SERVICE_POLL_MS, otherwise: null });
    if (exit === null) continue;
    // This fails the start, and the supervisor then handles the signal.
    supervisor.send(supervisor.pid, exit);
    supervisor.exit(exit.reason);
  }
}

/** Reads a page from the backend, with the first `valueBytes` of each value. Resolves to null if it is unavailable. */
export async function requestBackendPage(
  at: Scheduler,
  bucket: string,
  range: DirectedRange,
  limit: number,
  valueBytes: number,
): Promise<CellPage | null> {
  const call: PageRequest = { kind: 'page', range, limit, valueBytes };
  const proposer = nameAtom(proposerName(bucket));
  return (await tryCall(at, (self) => callServer(self, proposer, call, BACKEND_PAGE_TIMEOUT_MS))) as CellPage | null;
}

export interface Insertion {
  readonly sql: string | null;
}

/** Asks for `Backend.insertStatement`. Resolves to null if the bucket does not run. */
export async function requestInsertStatement(at: Scheduler, bucket: string): Promise<Insertion | null> {
  const [proposer, call] = [nameAtom(proposerName(bucket)), { kind: 'insertion' }];
  return (await tryCall(at, (self) => callServer(self, proposer, call, BACKEND_PAGE_TIMEOUT_MS))) as Insertion | null;
}
