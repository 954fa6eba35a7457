/** The errors of durable actors, in the format of runtime/error-messages.ts. */
import { storeErrorFactory, type StoreErrorFactory } from '../errors.ts';

export const ACTOR_ERRORS = {
  actor_constructed: ['invalid_value', 'An actor cannot be created with new. Use actors(type, <name>).get(key).'],
  actor_outside_call: [
    'invalid_value',
    '<actor>: <operation> is available only while a method or onActivate runs. Await the work that uses it, and wrap the job of a queue with AsyncResource.bind.',
  ],
  actor_state_too_large: [
    'invalid_value',
    '<actor>: state and timers exceed <limit> bytes, mostly in <path>. The call was rolled back. Keep what grows in this.storage.',
  ],
  actor_method_missing: [
    'no_method',
    '<actor> runs on <node>, whose class has no method <method>. Deploy a new method everywhere before calling it.',
  ],
  actor_state_too_new: [
    'state_too_new',
    '<actor> has state version <version>, but the instances know only version <limit>. Deploy a version of the class with that stateVersion.',
  ],
  actor_field_migrated: [
    'state_too_new',
    '<actor> has lost its field <field> in the onActivate of another version of the class. Deploy that version again, or raise stateVersion and migrate the state.',
  ],
  actor_migration_result: [
    'invalid_value',
    '<actor>: migrations[<version>] must return the new state, and must not be async.',
  ],
  actor_migration_nan: [
    'invalid_value',
    '<actor>: migrations[<version>] has computed NaN for <field>. An old state may lack fields that were added later, so give them a default, as in old.bonus ?? 0.',
  ],
  actor_hook_nan: [
    'invalid_value',
    '<actor>: onActivate has computed NaN for <field> while a field that was added to the class had no value. Set the added field in a migration.',
  ],
  actor_hook_failed: [
    'invalid_value',
    '<actor>: onActivate failed while the added field <field> had no value yet: <detail>. If the missing value is the cause, set the field in a migration.',
  ],
  actor_hook_reads_added: [
    'invalid_value',
    '<actor>: onActivate reads <field>, which the class has added since the state was stored, and may mean its initial value or its absence. Raise stateVersion, and set the field in a migration.',
  ],
  actor_stale_alias: [
    'invalid_value',
    '<actor>: a private field or a helper object refers to the initial value of <field>, which is not the stored state. Use this.state in each call, for example in a getter.',
  ],
  actor_not_async: [
    'invalid_value',
    '<call> returned a promise but is not async, so the call was rolled back. Add async to the method or to the decorator that wraps it, and compile to ES2017 or later.',
  ],
  actor_method_is_field: [
    'no_method',
    '<call> is a field, and only methods can be called. Write <method>() { ... } instead of <method> = () => { ... }.',
  ],
  actor_send_unowned: [
    'invalid_value',
    '<operation> was not sent, because it is in the async context of <call> and may or may not belong to that call. In that call, write this.send(actors, key) to commit it with the call. Elsewhere, also in a task, pass { detached: true } to store it on its own.',
  ],
  actor_call_ambiguous: [
    'invalid_value',
    'This use of <operation> may belong to <call> or to <other>, which are both running. Read this.callId before the first await, and wrap the job of a shared queue with AsyncResource.bind.',
  ],
  actor_change_misplaced: [
    'invalid_value',
    '<call> was rolled back, because a change of the state went to a read-only method that ran beside it. Wrap the job of a shared queue with AsyncResource.bind.',
  ],
  actor_version_not_static: ['invalid_value', '<actor>: write static before stateVersion and migrations.'],
  actor_key_reused: [
    'key_reused',
    '<call> did not run, because its idempotencyKey was used with other arguments. Use one key for each request.',
  ],
  actor_not_durable: [
    'stopped',
    '<actor> ended before its earlier calls were durable, so this operation was not started. The method runs again.',
  ],
  actor_calls_overloaded: [
    'overloaded',
    'Too many actor calls are in flight on <node>, so this call was refused. Await some calls before you start more.',
  ],
  actor_cycle: ['call_cycle', 'This call would wait for itself: <cycle>. Pass the data along, or send a message.'],
  actor_overloaded: ['overloaded', '<actor> already has <limit> waiting calls. Retry later, or raise queueMax.'],
  actor_backlog_full: [
    'overloaded',
    '<actor> already has <limit> waiting messages, so this one was refused. Look for a parked message, or raise backlogMax.',
  ],
  actor_item_too_large: [
    'invalid_value',
    '<operation>: the <what> exceeds <limit> bytes. Split it, or store it elsewhere.',
  ],
  actor_call_too_large: [
    'invalid_value',
    '<call> has written more than <limit> bytes of rows, events and messages. Split the work over several calls.',
  ],
  actor_read_only: [
    'invalid_value',
    '<call> is read-only, so it cannot use <operation>. Await actors.send(key) to change an actor, or remove the method from readOnly. If a shared queue ran the job of another method, wrap that job with AsyncResource.bind.',
  ],
  actor_method_stuck: ['timeout', '<call> did not finish within <limit> ms.'],
  actor_cursor_too_old: [
    'cursor_too_old',
    '<actor> no longer has the events that follow this cursor, or the cursor is that of another actor. Get its state and a new cursor from snapshot().',
  ],
  actor_transaction_mode: [
    'invalid_value',
    '<operation>: options.transaction needs Postgres mode, and this node runs in another mode.',
  ],
  actor_transaction_database: [
    'invalid_value',
    "<operation>: options.transaction is connected to a database that does not have this node's data. Use the database of the option postgres.",
  ],
  actor_old_page_missing: [
    'invalid_value',
    '<actor> cannot be migrated, because the store has lost some of its rows. Restore a backup into a new store.',
  ],
  actor_interrupted: ['stopped', 'The process of <actor> was killed while this method was running.'],
  actor_task_ended: [
    'aborted',
    'This attempt of the task <call> has ended, so it can store nothing more. Stop the task when this.signal aborts.',
  ],
  actor_erased: ['aborted', '<call> was aborted by the erasure of its actor, so this operation was not started.'],
  actor_result_dropped: [
    'too_old',
    'The message to <actor> is done, but its result was not stored. Return plain data of up to 256 KiB.',
  ],
  actor_task_too_fast: [
    'overloaded',
    '<call> has emitted more than <limit> bytes that are not durable yet. Await this.saveProgress now and then.',
  ],
  actor_message_canceled: ['aborted', 'The message to <actor> was canceled or discarded.'],
  actor_message_unknown: [
    'too_old',
    '<actor> knows no such message. Its result has expired, the actor was erased, or its transaction has not committed.',
  ],
  actor_host_silent: [
    'timeout',
    'The host of <type> on <node> has a lease, but does not answer. Stop that instance, and try again.',
  ],
  actor_canceled: ['aborted', 'This method of <actor> was canceled, through no fault of its own.'],
  actor_crashed: [
    'crashed',
    'The instance exited, was killed or stayed blocked each time that this method ran. Look for an endless loop, an unhandled error or a lack of memory.',
  ],
  actor_call_forgotten: ['too_old', '<call> may have run, but its result is no longer stored. It was not run again.'],
  actor_call_timeout: [
    'timeout',
    '<call> got no reply within <timeoutMs> ms and may have taken effect. The actor is busy, or the store is unavailable.',
  ],
  actor_no_host: [
    'timeout',
    '<call> found no host within <timeoutMs> ms. No reachable instance hosts this type, or the store is unavailable.',
  ],
  actor_call_aborted: ['aborted', 'The wait for <call> was aborted.'],
  actor_call_stopped: ['stopped', 'This node stopped before <call> got its reply.'],
} as const;

export const actorError: StoreErrorFactory<typeof ACTOR_ERRORS> = storeErrorFactory(ACTOR_ERRORS);
