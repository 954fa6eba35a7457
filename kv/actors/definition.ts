/** An actor type as one call of `actors` has defined it. All names in it are those under which data is stored. */
import { assertValidOptions } from '../calls/options.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { isName } from '../key.ts';
import { Actor, methodsOf, type ActorClass, type ActorMigrations } from './actor.ts';
import { CALL_MS_MAX } from './call.ts';
import { TYPE_RULES, type ActorRate, type ActorsOptions } from './options.ts';
import { RETENTION_MS } from './storage/idempotency.ts';

type Options = ActorsOptions<string, Actor>;
type AnyClass = ActorClass<Actor, never>;

/** What may start on all instances together, in a type or in one of its groups. */
export interface Limit {
  readonly concurrency: number | undefined;
  readonly rate: ActorRate | undefined;
}

export interface Limits {
  readonly type: Limit;
  readonly group: Limit;
}

type Defaulted =
  | 'idleMs'
  | 'timeoutMs'
  | 'queueMax'
  | 'wakeupsPerSecond'
  | 'host'
  | 'concurrency'
  | 'taskTimeoutMs'
  | 'attemptsMax'
  | 'retryMs'
  | 'afterParking'
  | 'backlogMax'
  | 'retentionMs'
  | 'eventsMax';

export interface Definition
  extends Required<Pick<Options, Defaulted | 'create'>>, Pick<Options, 'group' | 'retry' | 'onParked'> {
  readonly type: string;
  readonly Class: AnyClass;
  /** The name of each method in the class, by that name and by its former one. */
  readonly methods: ReadonlyMap<string, string>;
  /** By the name of each method in the class, the name that is sent and stored. */
  readonly storedNames: ReadonlyMap<string, string>;
  readonly readOnly: ReadonlySet<string>;
  readonly limits: Limits | null;
  /** It is empty without limits. */
  readonly limited: ReadonlySet<string>;
  readonly stateVersion: number;
  readonly migrations: ActorMigrations;
}

export const DEFAULTS: Pick<Definition, Defaulted> = {
  idleMs: 60_000,
  timeoutMs: 30_000,
  queueMax: 1000,
  wakeupsPerSecond: 1000,
  host: true,
  concurrency: 256,
  taskTimeoutMs: CALL_MS_MAX,
  attemptsMax: 10,
  retryMs: 1000,
  afterParking: 'wait',
  backlogMax: 10_000,
  retentionMs: RETENTION_MS,
  eventsMax: 10_000,
};

/** @throws `invalid_value` */
export function define(type: string, Class: AnyClass, options: Options): Definition {
  assertArgument('actors', 'type', isName(type), 'a string of 1 to 255 characters');
  const isActor = typeof Class === 'function' && Class.prototype instanceof Actor;
  assertArgument('actors', 'Class', isActor, 'a class that extends Actor');
  assertValidOptions('actors', options, TYPE_RULES);
  const { formerMethods = {}, onParked, create = (): Actor => new (Class as ActorClass)() } = options;
  const own = methodsOf(Class);
  const methods = new Map(Array.from(own, (name) => [name, name]));
  const storedNames = new Map(methods);
  const namesOf = (option: string, names: readonly string[]): Set<string> => {
    for (const name of names) {
      const expected = `made of methods, and ${Class.name} has no method ${name}. Write ${name}() {}, and not ${name} = () => {}`;
      assertArgument('actors', `options.${option}`, own.has(name), expected);
    }
    return new Set(names.flatMap((name) => [name, storedNames.get(name) as string]));
  };
  namesOf('formerMethods', Object.keys(formerMethods));
  for (const [name, former] of Object.entries(formerMethods) as [string, string][]) {
    const isFree = !methods.has(former) && !former.startsWith('<');
    assertArgument('actors', `options.formerMethods.${name}`, isFree, 'a name that no other method has or had');
    methods.set(former, name);
    storedNames.set(name, former);
  }
  namesOf('onParked', onParked === undefined ? [] : [onParked]);
  const limits = limitsOf(options);
  const given = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
  return {
    ...DEFAULTS,
    ...given,
    ...versionsOf(Class),
    type: options.formerType ?? type,
    Class,
    create,
    methods,
    storedNames,
    readOnly: namesOf('readOnly', options.readOnly ?? []),
    limits,
    limited: namesOf(
      'limited',
      options.limited ?? (limits === null ? [] : [...own].filter((name) => name !== onParked)),
    ),
  };
}

function limitsOf({ globalConcurrency, rate, group, groupConcurrency, groupRate, limited }: Options): Limits | null {
  const hasGroupLimit = (groupConcurrency ?? groupRate) !== undefined;
  const hasLimit = hasGroupLimit || (globalConcurrency ?? rate) !== undefined;
  const perActor = 'given with a limit for groups. For a limit per actor, write group: (key) => key';
  assertArgument('actors', 'options.group', group !== undefined || !hasGroupLimit, perActor);
  assertArgument(
    'actors',
    'options.limited',
    limited === undefined || hasLimit,
    'given only with a limit, such as rate',
  );
  const limitOf = (concurrency?: number, given?: ActorRate): Limit => ({
    concurrency,
    rate: given && { limit: given.limit, perMs: given.perMs },
  });
  return hasLimit ? { type: limitOf(globalConcurrency, rate), group: limitOf(groupConcurrency, groupRate) } : null;
}

function versionsOf(Class: AnyClass): Pick<Definition, 'stateVersion' | 'migrations'> {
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
