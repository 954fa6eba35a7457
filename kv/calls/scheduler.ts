/** Finds the scheduler of the caller, and reports `no_node` in the form of the store's errors. */
import {
  noNode as noRuntimeNode,
  currentEnv,
  refuseNextTurn,
  runningScheduler,
  type Scheduler,
} from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';

/** @throws `no_node` */
export function currentScheduler(): Scheduler {
  const at = runningScheduler();
  if (at === null) throw noNode();
  return at;
}

/** Rejects in the next turn, so that a retry loop after a shutdown does not block the event loop. */
export function refuseNoNode(): Promise<never> {
  return refuseNextTurn(currentEnv(), noNode());
}

function noNode(): StoreError {
  const { message, details } = noRuntimeNode();
  return new StoreError('no_node', 'not-applied', message, { details });
}
