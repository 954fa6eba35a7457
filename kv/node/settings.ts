/**
 * Combines the options of `startQuorate` with the `QUORATE_*` variables. An option in code takes precedence. Each
 * variable can also be read from a file, which suits secrets that are mounted into containers:
 * `QUORATE_COOKIE_FILE=/run/secrets/cookie`.
 *
 * A setting that is empty or misspelled is a _gap_: it was meant to have a value. A gap is an error where the default
 * would select another store or weaken its protection.
 */
import { savedVariables, unwrap } from '../../runtime/environment.ts';
import { runtimeError, showFileError, withoutUndefined } from '../../runtime/internal.ts';
import { nodeError } from './error-messages.ts';
import type { NodeLogEvent } from './log-messages.ts';
import { findMisspellings } from './misspellings.ts';
import type { QuorateOptions } from './quorate-options.ts';
import { readCookieFile, readSettingFile } from './setting-files.ts';
import { clean, integerOf, PARSERS, peerListOf, type Refuse } from './setting-values.ts';

type Option = keyof QuorateOptions;
type Variables = ReadonlyMap<string, string>;

export const MODES = ['local', 'peers', 'postgres', 'redis'] as const;
export type Mode = (typeof MODES)[number];

const WITH_VARIABLE: readonly Option[] = [
  ...MODES,
  ...(['namespace', 'name', 'cookie', 'clusterSize', 'bootstrap', 'listen', 'dataDir', 'storage'] as const),
];
const TLS = ['QUORATE_TLS_CERT', 'QUORATE_TLS_KEY', 'QUORATE_TLS_CA'];
export const VARIABLES: readonly string[] = [...WITH_VARIABLE.map(variableOf), ...TLS];

/** The settings that must have no gap, by mode. */
const GUARDED: Readonly<Record<Mode, readonly Option[]>> = {
  local: ['dataDir'],
  peers: ['dataDir', 'cookie', 'tls'],
  postgres: ['namespace', 'cookie', 'tls'],
  redis: ['namespace', 'cookie', 'tls'],
};

export interface Settings {
  readonly options: QuorateOptions;
  readonly warnings: readonly NodeLogEvent[];
}

/** The deployment modes that the options select explicitly. */
export function modesIn(options: QuorateOptions): Mode[] {
  return MODES.filter((mode) => options[mode] !== undefined && options[mode] !== false);
}

/**
 * Returns the options, with the missing ones filled in from the environment.
 *
 * @throws `badarg`, with the name of the option or variable
 */
export function readSettings(code: QuorateOptions, environment: NodeJS.ProcessEnv): Settings {
  // A simulated node ignores the environment, so that a test behaves the same on every machine.
  const variables = savedVariables(code.env === undefined ? environment : {});
  const given: QuorateOptions = Object.fromEntries(Object.entries(code).filter((entry) => !isEmpty(...entry)));
  // A mode in code overrides the mode of the environment, except for `local: true`. A fleet that ignored
  // QUORATE_POSTGRES would run every job on every machine, so both are kept and `planDeployment` refuses them.
  const overridden: readonly string[] = modesIn(given).some((mode) => mode !== 'local') ? MODES : [];
  // An overridden variable is not read, because its file may be missing or may be a pipe that was already consumed.
  const texts = WITH_VARIABLE.filter((option) => !(option in given) && !overridden.includes(option))
    .map((option) => [option, textOf(variableOf(option), variables)] as const)
    .filter(([, text]) => text !== undefined);
  const options: QuorateOptions = Object.fromEntries([
    ...texts.map(([option, text]) => [option, parseVariable(option, text)] as const),
    ...Object.entries('tls' in given ? {} : tlsOf(environment, variables)),
    ...Object.entries(given).map(([option, value]) => [option, parseOption(option as Option, value)] as const),
  ]);
  assertNoGap(options, code.env === undefined ? code : withoutUndefined(code), variables);
  const unknown = findMisspellings(variables, VARIABLES).map(
    ({ variable, suggestion }) => ({ code: 'unknown_variable', variable, suggestion }) as const,
  );
  return { options, warnings: [...unknown, ...explainCookie(given.cookie ?? new Map(texts).get('cookie'))] };
}

/** Returns the value of one option's variable. @throws `badarg` */
export function readSetting<Name extends Option>(
  option: Name,
  environment?: NodeJS.ProcessEnv,
): QuorateOptions[Name] | undefined {
  return parseVariable(option, textOf(variableOf(option), savedVariables(environment))) as QuorateOptions[Name];
}

/** Returns the names of the variables that give these options a value, without reading their files. */
export function variablesSetFor(options: readonly Option[], environment?: NodeJS.ProcessEnv): string[] {
  const variables = savedVariables(environment);
  const isSet = (name: string): boolean => clean(variables.get(name) ?? '') !== '';
  return options.map(variableOf).filter((name) => isSet(name) || isSet(`${name}_FILE`));
}

export function tlsOf(
  environment: NodeJS.ProcessEnv,
  variables: Variables = savedVariables(environment),
): Pick<QuorateOptions, 'tls'> {
  // An env file of Docker has one line for each variable, so the line breaks of PEM text are written as \n.
  const pemOf = (text: string): string => (text.includes('-----BEGIN') ? text.replaceAll('\\n', '\n') : text);
  const [cert, key, ca] = TLS.map((name) => pemOf(clean(textOf(name, variables) ?? '')));
  if (cert && key && ca) return { tls: { cert, key, ca } };
  if (cert || key || ca) throw nodeError('incomplete_tls_variables', {});
  return {};
}

/** Converts an option name such as `dataDir` to a variable name such as `QUORATE_DATA_DIR`. */
function variableOf(option: Option): string {
  return `QUORATE_${option.replace(/[A-Z]/g, '_$&').toUpperCase()}`;
}

/** Returns the value of the variable as it was saved, or the contents of its `_FILE`. @throws `badarg` */
function textOf(variable: string, variables: Variables): string | undefined {
  const text = variables.get(variable) ?? '';
  const file = clean(variables.get(`${variable}_FILE`) ?? '');
  if (file === '') return clean(text) === '' ? undefined : text;
  if (clean(text) !== '') throw nodeError('variable_and_file', { variable });
  try {
    return variable === 'QUORATE_COOKIE' ? readCookieFile(file) : readSettingFile(file);
  } catch (error) {
    throw nodeError('variable_file_unusable', { variable, why: showFileError(error, file) });
  }
}

function parseVariable(option: Option, text: string | undefined): unknown {
  const variable = variableOf(option);
  const refuse: Refuse = (expected, received) => runtimeError('invalid_variable', { variable, expected, received });
  return text === undefined ? undefined : PARSERS[option]?.(text, refuse);
}

/** Text in an option has usually come from `process.env`, so it is read like a variable. Other values are kept. */
export function parseOption(option: Option, value: unknown): unknown {
  const refuser = (argument: string): Refuse => {
    return (expected, received) =>
      runtimeError('invalid_argument', { operation: 'startQuorate', argument, expected, received });
  };
  const parse = PARSERS[option];
  if (parse !== undefined && (typeof value === 'string' || value instanceof URL))
    return parse(String(value), refuser(option));
  if (option === 'peers' && Array.isArray(value) && value.every((entry) => typeof entry === 'string'))
    return peerListOf(value, refuser(option));
  const { port } = Object(value) as { port?: unknown };
  if ((option === 'listen' || option === 'health') && typeof port === 'string')
    return { ...(value as object), port: integerOf(port, refuser(`${option}.port`)) };
  return value;
}

function isEmpty(option: string, value: unknown): boolean {
  if (value === undefined) return true;
  if (!(MODES as readonly string[]).includes(option)) return isGuarded(option) && isBlank(value);
  // This is what `(process.env.PEERS ?? '').split(',')` returns for a missing variable.
  return value === null || [value].flat().every(isBlank);
}

const isGuarded = (option: string): boolean => Object.values<readonly string[]>(GUARDED).flat().includes(option);
const isBlank = (value: unknown): boolean => typeof value === 'string' && clean(value) === '';

function assertNoGap(options: QuorateOptions, code: QuorateOptions, variables: Variables): void {
  const misspellings = findMisspellings(variables, VARIABLES).filter(({ isEvident }) => isEvident);
  const assertSpelled = (names: readonly string[]): void => {
    const found = misspellings.find(({ suggestion }) => names.includes(suggestion));
    if (found) throw nodeError('misspelled_variable', { variable: found.variable, expected: found.suggestion });
  };
  const [named] = modesIn(options);
  // With the right spelling, the variable would conflict with `local: true`.
  if (named === 'local') assertSpelled(MODES.slice(1).map(variableOf));
  const guarded = GUARDED[named ?? (options.name === undefined ? 'local' : 'peers')];
  for (const option of [...(named === undefined ? MODES : []), ...guarded]) {
    if (options[option] !== undefined) continue;
    const names = option === 'tls' ? TLS : [variableOf(option)];
    assertSpelled(names);
    const variable = names.flatMap((name) => [name, `${name}_FILE`]).find((name) => variables.has(name));
    // `tls: isProduction ? { ... } : undefined` is a choice, because the option is no single variable.
    const argument = option in code && option !== 'tls' ? option : variable;
    if (argument !== undefined)
      throw nodeError(guarded.includes(option) ? 'empty_setting' : 'empty_mode', { argument });
  }
}

function explainCookie(saved: unknown): NodeLogEvent[] {
  if (typeof saved !== 'string') return [];
  const events: NodeLogEvent[] = [];
  // An Erlang node or `LocalNode.start` takes the same text literally.
  if (saved !== unwrap(saved)) events.push({ code: 'cookie_has_whitespace' });
  if (saved.includes('\uFFFD')) events.push({ code: 'cookie_not_utf8' });
  return events;
}
