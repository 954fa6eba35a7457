/** The options of `actors` and of its stubs. An invalid option causes an `invalid_value` error that names it. */
import { hasFields } from '../../runtime/internal.ts';
import {
  assertValidOptions,
  BOOLEAN,
  findInvalidOption,
  invalidOption,
  isPositive,
  POSITIVE_INTEGER,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../calls/options.ts';
import { isName } from '../key.ts';
import { isString } from '../servers/shape.ts';
import type { Actor, ActorMessageOptions } from './actor.ts';
import { CALL_MS_MAX } from './call.ts';
import { isSqlRunner, type SqlRunner } from './transactions/sql-transaction.ts';

/** At most `limit` starts within any `perMs` milliseconds. */
export interface ActorRate {
  readonly limit: number;
  readonly perMs: number;
}

/** What the option `retry` learns about a failure besides its error. */
export interface ActorFailure {
  /** The key of the actor. */
  readonly key: string;
  readonly method: string;
  /** The number of the attempt that has failed, starting at 1. */
  readonly attempt: number;
}

/** The options of `actors`. Give every instance of the application the same limits and groups. */
export interface ActorsOptions<Method = never, A extends Actor = never> {
  /** Creates the object of an actor, as in `() => new Mailer(smtp)`. It may be called several times for one actor. */
  readonly create?: () => A;
  /** The name that the type had when it first stored data. Its data stays under that name. */
  readonly formerType?: string;
  /** For each method that has been renamed, its first name. Messages, timers and idempotency keys keep that name. */
  readonly formerMethods?: { readonly [Name in Method & string]?: string };
  /** An actor sleeps after this many milliseconds without a call, which frees its memory. Default: 60,000. */
  readonly idleMs?: number;
  /** The timeout of each call in milliseconds, up to 300,000. Default: 30,000, which is longer than a failover. */
  readonly timeoutMs?: number;
  /** The most calls that may wait for one actor. Further calls reject with `overloaded`. Default: 1,000. */
  readonly queueMax?: number;
  /** The most actors that one instance wakes for their timers per second. Default: 1,000. */
  readonly wakeupsPerSecond?: number;
  /** With false, this instance only calls the actors and runs none of them. Default: true. */
  readonly host?: boolean;
  /**
   * The methods that change nothing. They see the committed state and rows, and do not wait for other calls. A message
   * to such a method runs outside the actor's turn, so it suits slow work such as sending a mail.
   */
  readonly readOnly?: readonly Method[];
  /** The most messages of this type that run at once on this instance, and likewise the most tasks. Default: 256. */
  readonly concurrency?: number;
  /** The most messages and tasks of this type that run at once on all instances together. */
  readonly globalConcurrency?: number;
  /** How often messages and tasks of this type start on all instances together. Every attempt counts. */
  readonly rate?: ActorRate;
  /** Returns the group of an actor, such as its tenant. The groups take turns with their messages and tasks. */
  readonly group?: (key: string) => string;
  /** Like `globalConcurrency`, for each group. */
  readonly groupConcurrency?: number;
  /** Like `rate`, for each group. */
  readonly groupRate?: ActorRate;
  /** The methods to which the four limits above apply. Default: all except the method `onParked`. */
  readonly limited?: readonly Method[];
  /** How long one attempt of a task may take, in milliseconds, up to 7 days. Default: 300,000. */
  readonly taskTimeoutMs?: number;
  /**
   * Decides what follows the failure of a message, a task or a timer: a pause in milliseconds, `'park'` for no further
   * attempt, or undefined for the usual backoff. `attemptsMax` still applies.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- As in Promise.catch, the application knows its errors.
  readonly retry?: (error: any, failure: ActorFailure) => number | 'park' | null | undefined;
  /** A method that runs once with the `ParkedMessage` whenever a message, a task or a timer of its actor is parked. */
  readonly onParked?: Method;
  /** How often a message runs before it is parked. Default: 10. */
  readonly attemptsMax?: number;
  /**
   * The pause after the first failure of a message. It doubles up to ten minutes, less a random part of up to a
   * quarter. Default: 1,000.
   */
  readonly retryMs?: number;
  /** Whether the later messages of an actor `wait` for a parked message, or `continue`. Default: `wait`. */
  readonly afterParking?: 'wait' | 'continue';
  /** `send` rejects with `overloaded` when about this many messages wait for one actor. Default: 10,000. */
  readonly backlogMax?: number;
  /** How long an actor keeps an idempotency key or an event, in milliseconds. Default: 7 days. */
  readonly retentionMs?: number;
  /** The most events that an actor keeps. Default: 10,000. */
  readonly eventsMax?: number;
}

/** The options of `Actors.get`. They apply to every call through the stub. */
export interface ActorCallOptions {
  /** The timeout of each call in milliseconds, up to 300,000. Default: the `timeoutMs` that was passed to `actors`. */
  readonly timeoutMs?: number;
  /** Ends the wait for a reply with `aborted`. The method may still run. */
  readonly signal?: AbortSignal;
  /**
   * Makes a method run once per idempotency key; later calls get the stored result. A call with the same key and other
   * arguments rejects with `key_reused`. A call that throws does not use up the key.
   * An actor remembers every key for `retentionMs`.
   */
  readonly idempotencyKey?: string;
  /**
   * When `idempotencyKey` was first used, in milliseconds since 1970. With it, a retry after `retentionMs` rejects
   * with `too_old` instead of running again.
   */
  readonly firstSentAt?: number;
}

/** The options of `Actors.send`. They apply to every message through the stub. */
export interface ActorSendOptions extends ActorMessageOptions {
  /** Stores the message on its own, also in a method of an actor or in its async context. Await the send. */
  readonly detached?: boolean;
  /** In Postgres mode, stores the message in this open transaction, so that it commits with the application's rows. */
  readonly transaction?: SqlRunner;
}

const TIMEOUT: OptionRule = [
  (ms) => isPositive(ms) && ms <= CALL_MS_MAX,
  `a positive number of milliseconds up to ${CALL_MS_MAX}`,
];
const DURATION: OptionRule = [
  (ms) => isPositive(ms) && Number.isFinite(ms),
  'a positive, finite number of milliseconds',
];
const IDEMPOTENCY_KEY: OptionRule = [
  (value) => typeof value === 'string' && value !== '' && value.length <= 4096,
  'a string of 1 to 4,096 characters',
];
const FUNCTION: OptionRule = [(value) => typeof value === 'function', 'a function'];
const METHODS: OptionRule = [(names) => Array.isArray(names) && names.every(isString), 'an array of method names'];
const RATE_RULES: OptionRules = { limit: POSITIVE_INTEGER, perMs: DURATION };
const RATE: OptionRule = [
  (rate) =>
    findInvalidOption(rate, RATE_RULES) === null &&
    Object.keys(RATE_RULES).every((name) => Reflect.get(rate as object, name) !== undefined),
  'a positive integer and a time in milliseconds, as in { limit: 10, perMs: 1000 }',
];
const TASK_MS_MAX: number = 7 * 24 * 3_600_000;
export const TYPE_RULES: OptionRules = {
  create: FUNCTION,
  formerType: [isName, 'a string of 1 to 255 characters'],
  formerMethods: [
    (names) => hasFields(names) && Object.values(names).every(isName),
    "an object such as { newName: 'oldName' }",
  ],
  idleMs: [isPositive, 'a positive number of milliseconds'],
  timeoutMs: TIMEOUT,
  queueMax: [isPositive, 'a positive number'],
  wakeupsPerSecond: [isPositive, 'a positive number'],
  host: BOOLEAN,
  readOnly: METHODS,
  concurrency: POSITIVE_INTEGER,
  globalConcurrency: POSITIVE_INTEGER,
  rate: RATE,
  group: FUNCTION,
  groupConcurrency: POSITIVE_INTEGER,
  groupRate: RATE,
  limited: METHODS,
  taskTimeoutMs: [
    (ms) => isPositive(ms) && ms <= TASK_MS_MAX,
    `a positive number of milliseconds up to ${TASK_MS_MAX}`,
  ],
  retry: FUNCTION,
  onParked: [isString, 'the name of a method'],
  attemptsMax: POSITIVE_INTEGER,
  retryMs: DURATION,
  afterParking: [(choice) => choice === 'wait' || choice === 'continue', "'wait' or 'continue'"],
  backlogMax: POSITIVE_INTEGER,
  retentionMs: DURATION,
  eventsMax: POSITIVE_INTEGER,
};
export const DELAY: OptionRule = [
  (ms) => Number.isFinite(ms) && Number(ms) < 1e12,
  'a number of milliseconds from now, not a timestamp',
];
export const MESSAGE_RULES: OptionRules = { delayMs: DELAY, idempotencyKey: IDEMPOTENCY_KEY, follow: BOOLEAN };
export const SEND_RULES: OptionRules = {
  ...MESSAGE_RULES,
  detached: BOOLEAN,
  transaction: [
    isSqlRunner,
    'a pg client in a transaction (not its pool), or for an ORM a function (sql, values) as in docs/guides/transactions.md',
  ],
};
const CALL_RULES: OptionRules = {
  timeoutMs: TIMEOUT,
  signal: SIGNAL,
  idempotencyKey: [(value) => isString(value) && value !== '', 'a string that is not empty'],
  firstSentAt: [Number.isFinite, 'a time in milliseconds since 1970'],
};

/** @throws `invalid_value` */
export function assertCallOptions(operation: string, options: ActorCallOptions): void {
  assertValidOptions(operation, options, CALL_RULES);
  if (options.firstSentAt !== undefined && options.idempotencyKey === undefined)
    throw invalidOption(operation, 'options.firstSentAt', 'firstSentAt needs an idempotencyKey');
}
