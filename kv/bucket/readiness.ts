/** Asks the proposer on this node whether its bucket is ready. */
import { hasCode, type Self } from '../../runtime/index.ts';
import { nameAtom, runProcess, type Scheduler } from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { proposerName } from '../common/bucket-names.ts';
import { ProposerServer, type Readiness } from './proposer/proposer-server.ts';

/** Resolves to null if the proposer does not answer. */
export function readiness(at: Scheduler, bucket: string): Promise<Readiness | null> {
  const proposer = nameAtom(proposerName(bucket));
  return tryCall(at, (self) => ProposerServer.call(proposer, { kind: 'ready' }, { self }));
}

/**
 * Makes a call from a helper process, because the calling process may already be waiting for another reply. Resolves to
 * null if the server is not running, the call times out or this node stops.
 */
export async function tryCall<T>(at: Scheduler, call: (self: Self) => Promise<T>): Promise<T | null> {
  try {
    return await runProcess(at, call);
  } catch (error) {
    if (error instanceof CallError || hasCode(error, 'exited')) return null;
    throw error;
  }
}
