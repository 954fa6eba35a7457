/** The options of `actors` and of its stubs. An invalid option causes an `invalid_value` error that names it. */
import { isName } from '../key.ts';
import {
  assertValidOptions,
  BOOLEAN,
  invalidOption,
  isPositive,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../calls/options.ts';
import { isString } from '../servers/shape.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { Actor, methodsOf, type ActorClass } from './actor.ts';

/** The options of `actors`. They apply to this instance of the application. */
export interface ActorsOptions {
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
}

/** The options of `Actors.get`. They apply to every call through the stub. */
export interface ActorCallOptions {
  /** The timeout of each call in milliseconds, up to 300,000. Default: the `timeoutMs` that was passed to `actors`. */
  readonly timeoutMs?: number;
  /** Ends the wait for a reply with `aborted`. The method may still run. */
  readonly signal?: AbortSignal;
  /**
   * Makes a method run once per idempotency key; later calls get the stored result. A call that throws does not use up
   * the key. An actor remembers its last 256 keys for 24 hours.
   */
  readonly idempotencyKey?: string;
  /**
   * When `idempotencyKey` was first used, in milliseconds since 1970. With it, a retry whose key may have been
   * forgotten rejects with `too_old`. Without it, such a retry runs again.
   */
  readonly firstSentAt?: number;
}

/** An actor type as one call of `actors` has defined it. */
export interface Definition extends Required<ActorsOptions> {
  readonly type: string;
  readonly Class: ActorClass;
  readonly methods: ReadonlySet<string>;
}

/** No caller waits longer, so the results of calls can be forgotten and a method that takes longer is stuck. */
export const CALL_MS_MAX = 300_000;

const TIMEOUT: OptionRule = [
  (ms) => isPositive(ms) && ms <= CALL_MS_MAX,
  `a positive number of milliseconds up to ${CALL_MS_MAX}`,
];
const TYPE_RULES: OptionRules = {
  idleMs: [isPositive, 'a positive number of milliseconds'],
  timeoutMs: TIMEOUT,
  queueMax: [isPositive, 'a positive number'],
  wakeupsPerSecond: [isPositive, 'a positive number'],
  host: BOOLEAN,
};
const CALL_RULES: OptionRules = {
  timeoutMs: TIMEOUT,
  signal: SIGNAL,
  idempotencyKey: [(value) => isString(value) && value !== '', 'a string that is not empty'],
  firstSentAt: [Number.isFinite, 'a time in milliseconds since 1970'],
};

/** @throws `invalid_value` */
export function define(type: string, Class: ActorClass, options: ActorsOptions): Definition {
  assertArgument('actors', 'type', isName(type), 'a string of 1 to 255 characters');
  const isActor = typeof Class === 'function' && Class.prototype instanceof Actor;
  assertArgument('actors', 'Class', isActor, 'a class that extends Actor');
  assertValidOptions('actors', options, TYPE_RULES);
  const { idleMs = 60_000, timeoutMs = 30_000, queueMax = 1000, wakeupsPerSecond = 1000, host = true } = options;
  return { type, Class, methods: methodsOf(Class), idleMs, timeoutMs, queueMax, wakeupsPerSecond, host };
}

/** @throws `invalid_value` */
export function assertCallOptions(operation: string, options: ActorCallOptions): void {
  assertValidOptions(operation, options, CALL_RULES);
  if (options.firstSentAt !== undefined && options.idempotencyKey === undefined)
    throw invalidOption(operation, 'options.firstSentAt', 'firstSentAt needs an idempotencyKey');
}
