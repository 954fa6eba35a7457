/**
 * The types, defaults and validation of child specs. The checks run in OTP's order and produce OTP's reasons. An error
 * names the child, the field, the invalid value and the expected value.
 */
import {
  withoutUndefined,
  describeTerm,
  hasFields,
  isSendable,
  kindOf,
  nameAtom,
  termKey,
  tuple2,
  type OptionNames,
} from '../../runtime/internal.ts';
import { isAtom, isTuple, tuple, type Atom, type Pid, type Placement, type Self } from '../../runtime/index.ts';
import { isStruct, struct } from '../../runtime/erlang/index.ts';
import { INFINITY } from '../atoms.ts';
import { ChildSpecError, renderOtpError } from '../errors.ts';
import type { ModuleStart } from './load.ts';
import type { ServerName } from './names.ts';
import type { RunnableClass } from './start-class.ts';
import type { StartResult } from './start.ts';

/**
 * When a child is restarted.
 *
 * - `permanent`: always.
 * - `transient`: unless it exited with `normal`, `shutdown` or `{shutdown, _}`.
 * - `temporary`: never.
 */
export type Restart = 'permanent' | 'transient' | 'temporary';
/**
 * How a supervisor stops a child.
 *
 * - A number: send the exit signal `shutdown`, and kill the child after this many milliseconds.
 * - `infinity`: send `shutdown` and wait without a limit.
 * - `brutalKill`: kill the child immediately.
 */
export type Shutdown = 'brutalKill' | 'infinity' | number;
/** Whether a child is a worker or another supervisor. This determines the default of `shutdown`. */
export type ChildType = 'worker' | 'supervisor';
/**
 * Whether a supervisor shuts down when significant children exit and are not restarted: `never`, after any of them
 * (`anySignificant`), or after the last of them (`allSignificant`).
 */
export type AutoShutdown = 'never' | 'anySignificant' | 'allSignificant';

/**
 * The result of a start function: the pid of a process that is linked to the supervisor, a `StartResult`, or an OTP
 * term such as `{ok, Pid}`.
 */
export type StartReturn = Pid | StartResult | Atom | readonly unknown[];
/**
 * Starts a child. It runs in the supervisor, whose process is `self`. `extra` holds the arguments of
 * `startDynamicChild`, or the `extraArguments` of a `DynamicSupervisor`.
 */
export type StartFunction = {
  // The method syntax is bivariant, so an implementation may declare specific parameter types.
  /** Starts the child, linked to the supervisor. */
  start(self: Self, ...extra: readonly unknown[]): StartReturn | Promise<StartReturn>;
}['start'];

/** Names an exported start function or class. The `StartPlace` fields apply only to a class. */
export interface ExportedStart extends ModuleStart, StartPlace {}

/** The name, thread and node of a child that is started from a class. */
export interface StartPlace {
  /** The name to register before `init` runs: a local name, a `{ via, name }` or a `{ global }` name. */
  readonly name?: ServerName;
  /**
   * The thread to run on, or a way to choose it. The class needs `static module = import.meta.url`. Default: the
   * supervisor's thread.
   */
  readonly thread?: Placement;
  /** The node to run on, which must have registered the class with `startable`. Default: the supervisor's node. */
  readonly node?: string | Atom;
}

/** A class and the argument of its `init`, as produced by `Counter.childSpec(args)`. */
export interface ClassStart extends StartPlace {
  /** The class to start, such as a subclass of `GenServer` or `Supervisor`. */
  readonly server: RunnableClass;
  /** The argument of `init`. */
  readonly args?: unknown;
}

/** How a child is started: by a function, by a module export or from a class. */
export type Start = StartFunction | ExportedStart | ClassStart;

/**
 * Describes how a supervisor starts, restarts and stops a child.
 *
 * Source: OTP 25, `supervisor:child_spec()`.
 */
export interface ChildSpec {
  /** Identifies the child within its supervisor. It can be any term. */
  readonly id: unknown;
  /** How to start the child. */
  readonly start: Start;
  /** When to restart the child. Default: `permanent`. */
  readonly restart?: Restart;
  /** How to stop the child. Default: 5000 ms for a worker, and `infinity` for a supervisor. */
  readonly shutdown?: Shutdown;
  /** Default: `worker`. */
  readonly type?: ChildType;
  /** Whether the child's exit counts for the supervisor's `autoShutdown`. Default: false. */
  readonly significant?: boolean;
  /**
   * A list of module names or the atom `dynamic`, for OTP's release tools. Default: the module of `start`, or `dynamic`
   * for a function.
   */
  readonly modules?: unknown;
}

/**
 * The options of `childSpec(args, options)`: the fields of the spec, such as `id` and `restart`, and the child's
 * `name`, `thread` or `node`.
 */
export interface ChildOptions extends Partial<Omit<ChildSpec, 'start'>>, StartPlace {}

/** Returns the child spec for a class. The default id is the name of the class. */
export function classChild(server: RunnableClass, args: unknown, options: ChildOptions): ChildSpec {
  const { name: _name, thread: _thread, node: _node, ...spec } = options;
  return { id: server.name, start: { server, args, ...placeOf(options) }, ...withoutUndefined(spec) };
}

/** Returns the `StartPlace` fields that are defined. */
export function placeOf({ name, thread, node }: StartPlace): StartPlace {
  return {
    ...(name === undefined ? {} : { name }),
    ...(thread === undefined ? {} : { thread }),
    ...(node === undefined ? {} : { node }),
  };
}

/** A validated child spec with all defaults applied. */
export interface CheckedSpec {
  readonly id: unknown;
  readonly start: Start;
  readonly restart: Restart;
  readonly shutdown: Shutdown;
  readonly type: ChildType;
  readonly significant: boolean;
  readonly modules: unknown;
}

const SHUTDOWN_MS_DEFAULT = 5000;

export const RESTARTS: EnumTable<Restart> = createEnumTable(['permanent', 'transient', 'temporary']);
export const CHILD_TYPES: EnumTable<ChildType> = createEnumTable(['worker', 'supervisor']);
const SHUTDOWNS: EnumTable<'brutalKill' | 'infinity'> = createEnumTable(['brutalKill', 'infinity']);
export const AUTO_SHUTDOWNS: EnumTable<AutoShutdown> = createEnumTable(['never', 'anySignificant', 'allSignificant']);

const FUN: Atom = nameAtom('fun');
const DYNAMIC: Atom = nameAtom('dynamic');

/**
 * Validates a child spec and applies its defaults. If `autoShutdown` is null, `significant` is not checked against it.
 *
 * @throws ChildSpecError `bad_child_spec`
 */
export function checkChildSpec(given: unknown, autoShutdown: AutoShutdown | null): CheckedSpec {
  const fields = readFields(given);
  if (fields === null) {
    throw specError('spec', given, 'an object with id and start', tagged('invalid_child_spec', given), undefined);
  }
  const id = fields['id'];
  // As in OTP, unknown fields of an Erlang map are ignored.
  const unknown = given instanceof Map || isStruct(given) ? null : explainUnknown(fields, SPEC);
  if (unknown !== null)
    throw new ChildSpecError(
      renderOtpError('unknown_child_spec_field', {
        subject: `Child spec ${describeTerm(id)}`,
        field: unknown.name,
        known: unknown.known,
      }),
      unknown.reason,
    );
  if (!('id' in fields))
    throw specError('id', undefined, 'a term that identifies the child', nameAtom('missing_id'), undefined);
  // An id that is not a term, such as a class, is compared by identity. That is impossible if it is nested in a term.
  if (typeof id === 'object' && id !== null && kindOf(id) !== 'refused' && !isSendable(id))
    throw specError('id', id, 'a term that can be sent', tagged('invalid_child_spec', describeTerm(id)), undefined);
  if (fields['start'] === undefined) {
    throw specError('start', undefined, 'a function, a class start or a module start', nameAtom('missing_start'), id);
  }
  const start = readStart(fields['start']);
  if (start === undefined) {
    const right =
      'a function (not a class), { module, exported, args }, or { server, args } with a class that extends GenServer';
    throw specError('start', fields['start'], right, tagged('invalid_mfa', fields['start']), id);
  }
  const restart = readEnum(RESTARTS, 'restart', fields, 'permanent', 'invalid_restart_type', id);
  const { significant: isSignificant = false, modules: named = modulesOf(start) } = fields;
  const significant = readSignificant(isSignificant, restart, autoShutdown, id);
  const type = readEnum(CHILD_TYPES, 'type', fields, 'worker', 'invalid_child_type', id);
  const shutdown = readShutdown(fields['shutdown'], type, id);
  const modules = readModules(named, id);
  return { id, start, restart, significant, type, shutdown, modules };
}

const SPEC: Readonly<Record<keyof ChildSpec, true>> = {
  id: true,
  start: true,
  restart: true,
  shutdown: true,
  type: true,
  significant: true,
  modules: true,
};

interface Unknown {
  readonly name: string;
  readonly known: readonly string[];
  /** Repeats the explanation, because a failed start passes on only the reason and not the message. */
  readonly reason: unknown;
}

/** Finds the first unknown field. Ignoring a misspelled field would silently apply the default. */
export function explainUnknown(fields: object, names: OptionNames): Unknown | null {
  const name = Object.keys(fields).find((one) => names[one] !== true);
  if (name === undefined) return null;
  const known = Object.keys(names);
  const text = `there is no field ${name}; the fields are ${known.join(', ')}`;
  return { name, known, reason: tagged('unknown_field', text) };
}

/** Returns the Map key of a child id. An id that is not a term, such as a function, is its own key. */
export function keyOfId(id: unknown): unknown {
  if (typeof id === 'function' || typeof id === 'symbol') return id;
  return typeof id === 'object' && id !== null && kindOf(id) === 'refused' ? id : termKey(id);
}

/** Validates the specs of a supervisor and checks that their ids are unique. @throws ChildSpecError `bad_child_spec` */
export function checkChildSpecs(given: readonly unknown[], autoShutdown: AutoShutdown | null): CheckedSpec[] {
  if (!Array.isArray(given) || isTuple(given as unknown))
    throw specError('children', given, 'a list', tagged('badarg', given), undefined);
  const checked: CheckedSpec[] = [];
  const ids = new Set<unknown>();
  for (const one of given) {
    const spec = checkChildSpec(one, autoShutdown);
    const key = keyOfId(spec.id);
    if (ids.has(key)) {
      throw specError('id', spec.id, 'unique in its supervisor', tagged('duplicate_child_name', spec.id), spec.id);
    }
    ids.add(key);
    checked.push(spec);
  }
  return checked;
}

/** Returns the spec as the map that OTP's `get_childspec` returns. A function is replaced by its name. */
export function specTerm(spec: CheckedSpec): object {
  return struct({
    id: spec.id,
    start: startTermOf(spec.start),
    restart: RESTARTS.term(spec.restart),
    significant: spec.significant,
    shutdown: shutdownTerm(spec.shutdown),
    type: CHILD_TYPES.term(spec.type),
    modules: spec.modules,
  });
}

export function shutdownTerm(shutdown: Shutdown): unknown {
  return typeof shutdown === 'number' ? shutdown : SHUTDOWNS.term(shutdown);
}

/** Returns a start as OTP's `{Module, Function, Args}`. */
export function startTermOf(start: Start): unknown {
  if (typeof start === 'function') return tuple(FUN, start.name, []);
  if ('server' in start)
    return tuple(start.server.module ?? start.server.name, start.server.name, [describeTerm(start.args)]);
  return tuple(start.module, start.exported, [...(start.args ?? [])]);
}

/** Converts a possibly invalid spec to a term. Start functions and classes are replaced by descriptions. */
export function describeSpec(given: unknown): unknown {
  const fields = readFields(given);
  if (fields === null) return typeof given === 'function' ? describeFound(given) : given;
  const start = fields['start'] === undefined ? undefined : readStart(fields['start']);
  return struct({ ...fields, ...(start === undefined ? {} : { start: startTermOf(start) }) });
}

function readFields(given: unknown): Record<string, unknown> | null {
  if (!hasFields(given) || isAtom(given)) return null;
  if (!(given instanceof Map)) return { ...given };
  return Object.fromEntries([...given].flatMap(([key, value]) => (isAtom(key) ? [[key.name, value]] : [])));
}

function readStart(value: unknown): Start | undefined {
  if (typeof value === 'function') return /^class\b/.test(String(value)) ? undefined : (value as StartFunction);
  if (isTuple(value) && value.length === 3 && Array.isArray(value[2]) && !isTuple(value[2])) {
    const [module, exported] = [nameOf(value[0]), nameOf(value[1])];
    return module === undefined || exported === undefined ? undefined : { module, exported, args: value[2] };
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  if ('server' in value && typeof value.server === 'function') return value as ClassStart;
  const { module, exported, args } = value as { module?: unknown; exported?: unknown; args?: unknown };
  if (typeof module !== 'string' || typeof exported !== 'string') return undefined;
  return args === undefined || Array.isArray(args) ? (value as ExportedStart) : undefined;
}

function nameOf(value: unknown): string | undefined {
  return isAtom(value) ? value.name : typeof value === 'string' ? value : undefined;
}

function readEnum<W extends string>(
  table: EnumTable<W>,
  field: string,
  fields: Record<string, unknown>,
  otherwise: W,
  reason: string,
  id: unknown,
): W {
  const value = fields[field];
  if (value === undefined) return otherwise;
  const option = table.read(value);
  if (option === undefined) throw specError(field, value, table.describe(), tagged(reason, value), id);
  return option;
}

function readSignificant(value: unknown, restart: Restart, autoShutdown: AutoShutdown | null, id: unknown): boolean {
  if (typeof value !== 'boolean') {
    throw specError('significant', value, 'true or false', tagged('invalid_significant', value), id);
  }
  if (!value) return false;
  const clash = (field: string, term: Atom, right: string): ChildSpecError => {
    const pair = [tuple2(nameAtom(field), term), tuple2(nameAtom('significant'), true)];
    return specError('significant', true, right, tuple2(nameAtom('bad_combination'), pair), id);
  };
  if (autoShutdown === 'never') {
    throw clash('auto_shutdown', AUTO_SHUTDOWNS.term(autoShutdown), "false when autoShutdown is 'never'");
  }
  if (restart === 'permanent') {
    throw clash('restart', RESTARTS.term(restart), 'false for a permanent child, because it is always restarted');
  }
  return true;
}

function readShutdown(value: unknown, type: ChildType, id: unknown): Shutdown {
  if (value === undefined) return type === 'worker' ? SHUTDOWN_MS_DEFAULT : 'infinity';
  if (value === Infinity || value === INFINITY) return 'infinity';
  const shutdown = Number.isInteger(value) && (value as number) >= 0 ? (value as number) : SHUTDOWNS.read(value);
  if (shutdown !== undefined) return shutdown;
  throw specError(
    'shutdown',
    value,
    'milliseconds >= 0, ' + SHUTDOWNS.describe(),
    tagged('invalid_shutdown', value),
    id,
  );
}

function modulesOf(start: Start): unknown {
  if (typeof start === 'function') return DYNAMIC;
  if ('server' in start) return [start.server.module ?? start.server.name];
  return [start.module];
}

function readModules(value: unknown, id: unknown): unknown {
  if (value === DYNAMIC || value === 'dynamic') return DYNAMIC;
  if (!Array.isArray(value) || isTuple(value)) {
    throw specError('modules', value, "a list of module names, or 'dynamic'", tagged('invalid_modules', value), id);
  }
  for (const module of value as unknown[]) {
    if (nameOf(module) !== undefined) continue;
    throw specError('modules', module, 'a list of strings or atoms', tagged('invalid_module', module), id);
  }
  return value;
}

function tagged(reason: string, value: unknown): unknown {
  return tuple2(nameAtom(reason), value);
}

function specError(field: string, found: unknown, right: string, reason: unknown, id: unknown): ChildSpecError {
  const subject = id === undefined ? 'Child spec' : `Child spec ${describeTerm(id)}`;
  return new ChildSpecError(
    renderOtpError('invalid_child_spec', { subject, field, expected: right, received: describeFound(found) }),
    reason,
  );
}

function describeFound(value: unknown): string {
  if (value === undefined) return 'missing';
  return typeof value === 'function' ? `function ${value.name}` : describeTerm(value);
}

export interface EnumTable<W extends string> {
  readonly all: readonly W[];
  /** Accepts `'oneForOne'`, `'one_for_one'` or the atom. Returns undefined for any other value. */
  read(value: unknown): W | undefined;
  term(option: W): Atom;
  /** Lists the values for an error message: `'a', 'b' or 'c'`. */
  describe(): string;
}

/** Creates a table that maps option strings ('oneForOne') to OTP's atoms (`one_for_one`) and back. */
export function createEnumTable<const W extends string>(all: readonly W[]): EnumTable<W> {
  const known = new Map<string, W>();
  const terms = new Map<W, Atom>();
  for (const option of all) {
    const snake = option.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    known.set(option, option);
    known.set(snake, option);
    terms.set(option, nameAtom(snake));
  }
  const quoted = all.map((option) => `'${option}'`);
  return {
    all,
    read: (value) => known.get(isAtom(value) ? value.name : typeof value === 'string' ? value : ''),
    term: (option) => terms.get(option) as Atom,
    describe: () => `${quoted.slice(0, -1).join(', ')} or ${quoted.at(-1) ?? ''}`,
  };
}
