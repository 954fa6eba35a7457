/** `Actors.send`: it joins the running call of an actor, the application's transaction, or nothing. */
import { currentEnv, refuseNextTurn, type Scheduler } from '../../runtime/internal.ts';
import { assertValidOptions } from '../calls/options.ts';
import { closedGate } from '../calls/output-gate.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { isServiceExpected, noServiceError } from '../coordination/lock-server/client.ts';
import { encodeValue, unwrapChecked } from '../key.ts';
import { admit } from '../calls/capacity.ts';
import { channelAt } from './channels.ts';
import { assertItemSize } from './item-size.ts';
import { actorError } from './error-messages.ts';
import { labelOf } from './messages.ts';
import { SEND_RULES, type ActorSendOptions, type Definition } from './options.ts';
import { assertActorKey } from './record.ts';
import { inserter } from './sql-transaction.ts';
import { traceRequest } from './tracing.ts';
import { currentTransaction } from './transaction.ts';
import type { Message } from './entry.ts';

const STORED_WITH_CALL = Promise.resolve();

/** `prepare` is called with the node of each message. @throws `invalid_value` */
export function createSender(
  definition: Definition,
  key: string,
  options: ActorSendOptions,
  prepare: (at: Scheduler) => void,
): object {
  const { type, methods } = definition;
  assertActorKey(`${type}.send`, key);
  assertValidOptions(`${type}.send`, options, SEND_RULES);
  const { delayMs = 0, idempotencyKey, transaction: runner } = options;

  const send = (method: string, args: readonly unknown[], trace: unknown): Promise<void> => {
    const current = currentTransaction();
    const call = current?.snapshot === null && runner === undefined ? current : null;
    // An actor that works off a full backlog may have to send to itself, or to an actor that sends to it.
    const backlogMax = current?.isRunning === true && current.isStored ? Infinity : definition.backlogMax;
    try {
      const at = currentScheduler();
      if (!isServiceExpected(at)) throw noServiceError(at);
      prepare(at);
      const label = labelOf(type, key, method);
      const message: Message = {
        method,
        args: assertItemSize(label, 'message', unwrapChecked(label, encodeValue(args, 'args'))),
        ...(delayMs > 0 && { dueMs: Math.ceil(at.env.systemTime() + delayMs) }),
        ...(idempotencyKey !== undefined && { idempotencyKey }),
        ...(trace !== undefined && { trace }),
      };
      const { courier } = channelAt(at, type);
      if (runner !== undefined) return courier.sendWith(key, message, backlogMax, inserter(at, label, runner));
      if (call !== null) {
        // The call may have been rolled back, and with it the change that the message belongs to.
        if (!call.isRunning)
          throw actorError('actor_outside_call', 'not-applied', { actor: call.label, operation: 'send' });
        courier.backlogs.assertRoom(key, backlogMax);
        call.write(key.length + message.args.length).sends.push({ to: { type, key }, message });
        return STORED_WITH_CALL;
      }
      const store = (): Promise<void> =>
        admit((held) => (held.holds(key.length + message.args.length), courier.send(key, message, backlogMax)), at);
      return closedGate()?.then(store) ?? store();
    } catch (error) {
      // A method need not await its sends, so only a throw can keep it from committing without one.
      if (call?.isRunning === true) throw error;
      return refuseNextTurn(currentEnv(), error);
    }
  };

  const sender: Record<string, unknown> = {};
  for (const method of methods)
    sender[method] = (...args: unknown[]): Promise<void> =>
      traceRequest('send', type, method, (trace) => send(method, args, trace));
  return sender;
}
