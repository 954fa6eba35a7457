/** The options of `actors` and of its stubs. An invalid option causes an `invalid_value` error that names it. */
import {
  assertValidOptions,
  BOOLEAN,
  invalidOption,
  isPositive,
  POSITIVE_INTEGER,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../calls/options.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { isName } from '../key.ts';
import { isString } from '../servers/shape.ts';
import { Actor, methodsOf, type ActorClass, type ActorMessageOptions, type ActorMigrations } from './actor.ts';
import { CALL_MS_MAX } from './call.ts';
import { isSqlRunner, type SqlRunner } from './transactions/sql-transaction.ts';

/** The options of `actors`. They apply to this instance of the application. */
export interface ActorsOptions<Method = never> {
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
  /** How often a message runs before it is parked. Default: 10. */
  readonly attemptsMax?: number;
  /** The pause after the first failure of a message. It doubles up to ten minutes. Default: 1,000. */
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

/** An actor type as one call of `actors` has defined it. */
export interface Definition extends Required<Omit<ActorsOptions, 'readOnly'>> {
  readonly type: string;
  readonly Class: ActorClass;
  readonly methods: ReadonlySet<string>;
  readonly readOnly: ReadonlySet<string>;
  readonly stateVersion: number;
  readonly migrations: ActorMigrations;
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
const TYPE_RULES: OptionRules = {
  idleMs: [isPositive, 'a positive number of milliseconds'],
  timeoutMs: TIMEOUT,
  queueMax: [isPositive, 'a positive number'],
  wakeupsPerSecond: [isPositive, 'a positive number'],
  host: BOOLEAN,
  readOnly: [(names) => Array.isArray(names) && names.every(isString), 'an array of method names'],
  concurrency: POSITIVE_INTEGER,
  attemptsMax: POSITIVE_INTEGER,
  retryMs: DURATION,
  afterParking: [(choice) => choice === 'wait' || choice === 'continue', "'wait' or 'continue'"],
  backlogMax: POSITIVE_INTEGER,
  retentionMs: DURATION,
  eventsMax: POSITIVE_INTEGER,
};
const DEFAULTS: Omit<Required<ActorsOptions>, 'readOnly'> = {
  idleMs: 60_000,
  timeoutMs: 30_000,
  queueMax: 1000,
  wakeupsPerSecond: 1000,
  host: true,
  concurrency: 256,
  attemptsMax: 10,
  retryMs: 1000,
  afterParking: 'wait',
  backlogMax: 10_000,
  retentionMs: 7 * 24 * 3_600_000,
  eventsMax: 10_000,
};
export const DELAY: OptionRule = [
  (ms) => Number.isFinite(ms) && Number(ms) < 1e12,
  'a number of milliseconds from now, not a timestamp',
];
export const MESSAGE_RULES: OptionRules = { delayMs: DELAY, idempotencyKey: IDEMPOTENCY_KEY };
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
export function define(type: string, Class: ActorClass, options: ActorsOptions<string>): Definition {
  assertArgument('actors', 'type', isName(type), 'a string of 1 to 255 characters');
  const isActor = typeof Class === 'function' && Class.prototype instanceof Actor;
  assertArgument('actors', 'Class', isActor, 'a class that extends Actor');
  assertValidOptions('actors', options, TYPE_RULES);
  const methods = methodsOf(Class);
  const { readOnly = [], ...settings } = options;
  for (const name of readOnly)
    assertArgument(
      'actors',
      'options.readOnly',
      methods.has(name),
      `an array of methods, and ${Class.name} has no method ${name}. Write ${name}() {}, and not ${name} = () => {}`,
    );
  const given = Object.fromEntries(Object.entries(settings).filter(([, value]) => (value as unknown) !== undefined));
  return { type, Class, methods, readOnly: new Set(readOnly), ...versionsOf(Class), ...DEFAULTS, ...given };
}

function versionsOf(Class: ActorClass): Pick<Definition, 'stateVersion' | 'migrations'> {
  const { stateVersion = 1, migrations = {} } = Class;
  const isVersion = Number.isSafeInteger(stateVersion) && stateVersion >= 1;
  assertArgument('actors', `${Class.name}.stateVersion`, isVersion, 'a whole number, starting at 1');
  const steps = Object(migrations) as ActorMigrations;
  for (let version = 2; version <= stateVersion; version++) {
    const expected = `a function that turns a state of version ${version - 1} into one of version ${version}`;
    assertArgument('actors', `${Class.name}.migrations[${version}]`, typeof steps[version] === 'function', expected);
  }
  const isLatest = typeof steps[stateVersion + 1] !== 'function';
  assertArgument('actors', `${Class.name}.stateVersion`, isLatest, 'the highest version in migrations');
  return { stateVersion, migrations: steps };
}

/** @throws `invalid_value` */
export function assertCallOptions(operation: string, options: ActorCallOptions): void {
  assertValidOptions(operation, options, CALL_RULES);
  if (options.firstSentAt !== undefined && options.idempotencyKey === undefined)
    throw invalidOption(operation, 'options.firstSentAt', 'firstSentAt needs an idempotencyKey');
}
