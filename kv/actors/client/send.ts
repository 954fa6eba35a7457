/** Decides what a message commits with: the running call of an actor, the application's transaction, or nothing. */
import { currentEnv, refuseNextTurn, type Scheduler } from '../../../runtime/internal.ts';
import { admit } from '../../calls/capacity.ts';
import { assertValidOptions } from '../../calls/options.ts';
import { closedGate, ownPromise } from '../../calls/output-gate.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { assertArgument } from '../../coordination/error-messages.ts';
import { isServiceExpected, noServiceError } from '../../coordination/lock-server/client.ts';
import { encodeValue, unwrapChecked } from '../../key.ts';
import type { ActorMessageOptions, SentMessage } from '../actor.ts';
import { labelOf, assertActorKey } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { assertItemSize } from '../item-size.ts';
import type { Message, Outgoing } from '../message.ts';
import type { Sender } from '../messages/sender.ts';
import type { Definition } from '../definition.ts';
import { MESSAGE_RULES, SEND_RULES, type ActorSendOptions } from '../options.ts';
import { transactionInContext, transactionOnStack, type Transaction } from '../state/transaction.ts';
import { traceRequest } from '../tracing.ts';
import { inserter } from '../transactions/sql-transaction.ts';
import { channelAt } from './channel.ts';
import { sentMessageOf } from './follow.ts';
import { createStub } from './stub.ts';

/** The actors of one type. */
export interface Receivers {
  readonly definition: Definition;
  /** It is called with the node of each message. */
  prepare(at: Scheduler): void;
}

/** One use of a stub's method. */
interface Send {
  readonly receivers: Receivers;
  readonly key: string;
  readonly method: string;
  readonly args: readonly unknown[];
  readonly options: ActorSendOptions;
  readonly trace: unknown;
}

const receiversOf: WeakMap<object, Receivers> = new WeakMap();

/** Lets `this.send` take the handle that `actors` returns. */
export function registerReceivers(handle: object, receivers: Receivers): void {
  receiversOf.set(handle, receivers);
}

/** The stub of `this.send`. `current` returns the running call. @throws `invalid_value` */
export function createMethodSender(
  handle: object,
  key: string,
  options: ActorMessageOptions,
  current: () => Transaction,
): object {
  const receivers = receiversOf.get(handle) as Receivers;
  const expected = 'the result of actors(type, Class), as in this.send(accounts, key)';
  assertArgument('this.send', 'the first argument', receiversOf.has(handle), expected);
  assertActorKey('this.send', key);
  assertArgument(
    'this.send',
    'options',
    typeof options === 'object',
    'an object, as in this.send(accounts, key).deposit(5)',
  );
  assertValidOptions('this.send', options, MESSAGE_RULES);
  return senderOf(receivers, key, options, (send) => join(current(), send));
}

/** The stub of `Actors.send`. @throws `invalid_value` */
export function createSender(receivers: Receivers, key: string, options: ActorSendOptions): object {
  const operation = `${receivers.definition.type}.send`;
  assertActorKey(operation, key);
  assertValidOptions(operation, options, SEND_RULES);
  return senderOf(receivers, key, options, sendByContext, ownPromise);
}

function senderOf<T>(
  receivers: Receivers,
  key: string,
  given: ActorSendOptions,
  store: (send: Send) => T,
  finish: (result: T) => T = (result) => result,
): object {
  const [{ definition }, options] = [receivers, { ...given }];
  return createStub(definition, key, (method, args) =>
    finish(
      traceRequest('send', definition.type, method, (trace) => store({ receivers, key, method, args, options, trace })),
    ),
  );
}

/**
 * Only a method on the stack proves that a send is its own. If the async context were trusted:
 *
 * 1. A method and a request handler share a rate limiter, which starts the handler's job in the method's context.
 * 2. The handler's send joins the method's transaction, and resolves.
 * 3. The method throws, and the message is gone.
 */
function sendByContext(send: Send): Promise<unknown> {
  const { detached, transaction } = send.options;
  const method = detached === true || transaction !== undefined ? undefined : transactionInContext();
  if (method?.snapshot !== null) return storeAlone(send);
  if (method === transactionOnStack()) return Promise.resolve(join(method, send));
  const operation = labelOf(send.receivers.definition.type, send.key, send.method);
  const error = actorError('actor_send_unowned', 'not-applied', { operation, call: method.label });
  // A method need not await its sends, so only a throw can keep it from committing without one.
  if (method.isRunning) throw error;
  return refuseNextTurn(currentEnv(), error);
}

function join(call: Transaction, send: Send): SentMessage | undefined {
  const { sender, outgoing } = prepare(send);
  const { to, message } = outgoing;
  sender.backlogs.assertRoom(to.key, backlogMaxOf(send.receivers, call));
  const { method, args, idempotencyKey = '' } = message;
  call.write(to.type.length + to.key.length + method.length + args.length + idempotencyKey.length).sends.push(outgoing);
  return message.isFollowed && sentMessageOf(to.key, message);
}

function storeAlone(send: Send): Promise<unknown> {
  const { key, receivers, options } = send;
  const backlogMax = backlogMaxOf(receivers, transactionInContext());
  try {
    const { at, label, sender, outgoing } = prepare(send);
    const store = (): Promise<void> =>
      admit((held) => (held.holds(key.length + outgoing.message.args.length), sender.send(outgoing, backlogMax)), at);
    const stored =
      options.transaction === undefined
        ? (closedGate()?.then(store) ?? store())
        : sender.sendWith(outgoing, backlogMax, inserter(at, label, options.transaction));
    return options.follow === true ? stored.then(() => sentMessageOf(key, outgoing.message)) : stored;
  } catch (error) {
    return refuseNextTurn(currentEnv(), error);
  }
}

/** An actor that works off a full backlog may have to send to itself, or to an actor that sends to it. */
function backlogMaxOf({ definition }: Receivers, sender: Transaction | undefined): number {
  return sender?.isRunning === true && sender.isStored ? Infinity : definition.backlogMax;
}

function prepare(send: Send): { at: Scheduler; label: string; sender: Sender; outgoing: Outgoing } {
  const { receivers, key, method, args, trace } = send;
  const { delayMs = 0, idempotencyKey, follow = false } = send.options;
  const { type } = receivers.definition;
  const at = currentScheduler();
  if (!isServiceExpected(at)) throw noServiceError(at);
  receivers.prepare(at);
  const label = labelOf(type, key, method);
  const { sender } = channelAt(at, type);
  const [id, nowMs] = [sender.nextId(), at.env.systemTime()];
  const message: Message = {
    id,
    method,
    args: assertItemSize(label, 'message', unwrapChecked(label, encodeValue(args, 'args'))),
    sentMs: delayMs > 0 ? Math.ceil(nowMs + delayMs) : nowMs,
    idempotencyKey: idempotencyKey ?? (follow ? id : undefined),
    isFollowed: follow || undefined,
    keyedMs: delayMs > 0 && idempotencyKey !== undefined ? Math.floor(nowMs) : undefined,
    trace,
  };
  return { at, label, sender, outgoing: { to: { type, key }, message, isDelayed: delayMs > 0 } };
}
