/** The errors of locks, leaders, singletons and `once`, in the format of runtime/error-messages.ts. */
import { storeErrorFactory, type StoreError, type StoreErrorFactory } from '../errors.ts';

export const COORDINATION_ERRORS = {
  // Waiting for a lock
  lock_wait_timeout: [
    'timeout',
    '<operation>: timed out waiting for the lock on <name>. It is held, or the store is unavailable.',
  ],
  lock_wait_aborted: ['aborted', '<operation>: the wait for the lock on <name> was aborted.'],
  lock_queue_full: [
    'overloaded',
    'The queue of the lock on <name> has reached 1 MiB. Use fewer holders or smaller leader values.',
  ],
  lock_waiters_full: [
    'overloaded',
    'This thread already has <limit> calls that wait for locks. Start fewer calls at a time.',
  ],
  lock_outside_process: [
    'no_process',
    'Paxtor.lock must be called by a process, which then holds the lock. Use withLock(key, fn) elsewhere.',
  ],
  lock_in_callback: [
    'no_process',
    'Paxtor.lock was called from a request handler or callback. These all count as the process that registered them, so they would hold the lock together. Use withLock(key, fn).',
  ],
  lock_takeover_differs: [
    'invalid_value',
    "Paxtor.lock: this process has requested <name> with takeover: 'fenced'. Pass the same option here.",
  ],
  node_stopping: ['stopped', 'This node is shutting down and does not grant the lock on <name>.'],
  lock_service_ended: ['stopped', 'The lock service of this node has ended.'],
  no_lock_service: ['no_bucket', 'This node has no lock service. It has stopped, or it was started with locks: false.'],
  lock_service_timeout: [
    'timeout',
    'The lock service of this node did not answer within <timeoutMs> ms. See health().',
  ],

  // The end of a hold
  lease_lost: ['lock_lost', 'The lock on <name> was lost, because this node could not renew its lease in time.'],
  lock_stolen: ['lock_lost', 'The lock on <name> was lost, because another caller took it over.'],
  lock_stopped: ['lock_lost', 'The lock on <name> was lost, because the lock service of this node has ended.'],
  holder_exited: ['lock_lost', 'The lock on <name> was lost, because the process that requested it has exited.'],
  holder_blocked: ['lock_lost', 'The lock on <name> was lost, because the thread that held it was blocked.'],
  hold_released: ['lock_lost', 'The lock on <name> has been released.'],
  hold_stopping: ['stopped', 'This node is shutting down. Finish the work under the lock on <name>.'],

  // Leaders and singletons
  leader_value_too_large: [
    'invalid_value',
    "<operation>: the value has <bytes> bytes when encoded, but a leader's value may have at most <limit>.",
  ],
  singleton_class_differs: [
    'invalid_value',
    'The singleton <name> runs <running>, but the caller named <requested>. Use another key. If the class was renamed, pass its former name as the option classId.',
  ],
  singleton_class_twice: [
    'invalid_value',
    '<operation>: two different classes are called "<classId>". Pass the option classId for one of them.',
  ],
  singleton_timeout: [
    'timeout',
    'The singleton <name> was not running within <timeoutMs> ms. It is starting, its node was lost, or the store is unavailable.',
  ],
  singleton_overloaded: [
    'overloaded',
    'The singleton <name> is starting, and <limit> calls are already waiting for it.',
  ],
  singleton_nowhere: ['stopped', 'This node is shutting down, and no other node can start the singleton <name>.'],
  placement_failed: ['invalid_value', 'The placement function of <name> must return one of <nodes>: <why>'],

  // Arguments and once
  invalid_argument: ['invalid_value', '<operation>: <path> must be <expected>.'],
  once_timed_out: [
    'timeout',
    'once: timed out waiting for <name>. Another caller runs it, or the store is unavailable.',
  ],
  once_aborted: ['aborted', 'once: the wait for <name> was aborted.'],
  once_result_unstorable: [
    'invalid_value',
    'once: <name> is done, but its result cannot be stored, so other callers get null: <detail>',
  ],
} as const;

export const coordinationError: StoreErrorFactory<typeof COORDINATION_ERRORS> = storeErrorFactory(COORDINATION_ERRORS);

export function invalidArgument(operation: string, path: string, expected: string): StoreError {
  return coordinationError('invalid_argument', 'not-applied', { operation, path, expected });
}

/** @throws `invalid_value` */
export function assertArgument(operation: string, path: string, isValid: boolean, expected: string): void {
  if (!isValid) throw invalidArgument(operation, path, expected);
}
