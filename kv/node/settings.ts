/**
 * Reads the options of `startQuorate` from environment variables. An option in code takes precedence, and an empty
 * variable counts as unset. Each variable can also be read from a file, which suits secrets that are mounted into
 * containers: `QUORATE_COOKIE_FILE=/run/secrets/cookie`.
 */
import { readFileSync, statSync } from 'node:fs';
import { withoutUndefined, runtimeError, showFileError } from '../../runtime/internal.ts';
import { nodeError } from './error-messages.ts';
import type { Discovery } from './discovery.ts';
import type { QuorateOptions } from './quorate-options.ts';
import type { NodeLogEvent } from './log-messages.ts';

type Settings = Partial<QuorateOptions>;

/** The parser of each variable, by its name without the prefix `QUORATE_`. */
const VARIABLES: Readonly<Record<string, (text: string, variable: string) => Settings>> = {
  LOCAL: (text, variable) => ({ local: flagOf(text, variable) }),
  POSTGRES: (postgres) => ({ postgres }),
  REDIS: (text) => ({ redis: listOf(text) }),
  NAMESPACE: (namespace) => ({ namespace }),
  NAME: (name) => ({ name }),
  COOKIE: (cookie) => ({ cookie }),
  CLUSTER_SIZE: (text, variable) => ({ clusterSize: integerOf(text, variable) }),
  PEERS: (text) => ({ peers: peersOf(text) }),
  BOOTSTRAP: (bootstrap) => ({ bootstrap: bootstrap as 'new' | 'join' }),
  LISTEN: (text, variable) => ({ listen: addressOf(text, variable) }),
  DATA_DIR: (dataDir) => ({ dataDir }),
  STORAGE: (storage) => ({ storage: storage as QuorateOptions['storage'] & string }),
};
const TLS = ['CERT', 'KEY', 'CA'] as const;
const KNOWN: readonly string[] = [...Object.keys(VARIABLES), ...TLS.map((name) => `TLS_${name}`)];
/**
 * Variables that are not options. `quorate lock` sets the token, and Kubernetes sets the others for a service named
 * `quorate`.
 */
const SET_BY_OTHERS = /^QUORATE_LOCK_TOKEN$|_SERVICE_(?:HOST|PORT)|_PORT(?:_\d+_|$)/;

const MODES = ['local', 'peers', 'postgres', 'redis'] as const;
type Mode = (typeof MODES)[number];

/** The deployment modes that the options select explicitly. */
export function modesIn(options: Settings): Mode[] {
  return MODES.filter((mode) => options[mode] !== undefined && options[mode] !== false);
}

/**
 * Returns the options, with the missing ones filled in from the environment.
 *
 * @throws `badarg`, with the name of the variable
 */
export function withEnvironment(options: Settings, variables: NodeJS.ProcessEnv): Settings {
  // A simulated node ignores the environment, so that a test behaves the same on every machine.
  const environment = options.env === undefined ? variables : {};
  const given = withoutUndefined(options);
  // A mode in code overrides the mode of the environment, except for `local: true`. A fleet that ignored
  // QUORATE_POSTGRES would run every job on every machine, so both are kept and `planDeployment` refuses them.
  const overridden: readonly string[] = modesIn(given).some((mode) => mode !== 'local') ? MODES : [];
  const found: Settings[] = [];
  for (const [name, toSettings] of Object.entries(VARIABLES)) {
    // An overridden variable is not read, because its file may be missing or may be a pipe that was already consumed.
    if (optionOf(name) in given || overridden.includes(optionOf(name))) continue;
    const text = readVariable(`QUORATE_${name}`, environment);
    if (text !== null) found.push(toSettings(text, `QUORATE_${name}`));
  }
  return { ...Object.assign({}, ...found), ...('tls' in given ? {} : tlsOf(environment)), ...given };
}

/** Converts a variable name such as `DATA_DIR` to an option name such as `dataDir`. */
function optionOf(name: string): string {
  return name.toLowerCase().replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** Returns a warning for each unknown `QUORATE_` variable, with the most similar known name. */
export function explainUnknownVariables(environment: NodeJS.ProcessEnv): NodeLogEvent[] {
  const names = Object.keys(environment).filter((name) => name.startsWith('QUORATE_') && !SET_BY_OTHERS.test(name));
  return names.flatMap((variable): NodeLogEvent[] => {
    const name = variable.slice('QUORATE_'.length).replace(/_FILE$/, '');
    if (KNOWN.includes(name)) return [];
    const [nearest] = [...KNOWN].sort((one, other) => distance(name, one) - distance(name, other));
    return [{ code: 'unknown_variable', variable, suggestion: `QUORATE_${nearest}` }];
  });
}

/** The Levenshtein distance between two strings. */
function distance(one: string, other: string): number {
  let row = Array.from({ length: other.length + 1 }, (_, i) => i);
  for (const [i, letter] of [...one].entries()) {
    const next = [i + 1];
    for (const [j, wanted] of [...other].entries()) {
      const [above, before, left] = [row[j + 1], row[j], next[j]] as [number, number, number];
      next.push(Math.min(above + 1, left + 1, before + (letter === wanted ? 0 : 1)));
    }
    row = next;
  }
  return row[other.length] as number;
}

/**
 * Returns warnings about the cookie. It is not trimmed or refused, because that would shut out nodes that already use
 * it.
 */
export function explainCookie(cookie: unknown): NodeLogEvent[] {
  if (typeof cookie !== 'string') return [];
  const events: NodeLogEvent[] = [];
  if (cookie !== cookie.trim()) events.push({ code: 'cookie_has_whitespace' });
  if (cookie.includes('\uFFFD')) events.push({ code: 'cookie_not_utf8' });
  return events;
}

export function tlsOf(environment: NodeJS.ProcessEnv): Pick<Settings, 'tls'> {
  const [cert, key, ca] = TLS.map((name) => readVariable(`QUORATE_TLS_${name}`, environment)) as (string | null)[];
  if (cert && key && ca) return { tls: { cert, key, ca } };
  if (cert || key || ca) throw nodeError('incomplete_tls_variables', {});
  return {};
}

/**
 * Returns the value of the variable or the contents of its `_FILE`, or null if neither is set.
 *
 * @throws `badarg`
 */
export function readVariable(name: string, environment: NodeJS.ProcessEnv): string | null {
  const text = environment[name] ?? '';
  const file = environment[`${name}_FILE`] ?? '';
  if (text !== '' && file !== '') throw nodeError('variable_and_file', { variable: name });
  if (file === '') return text === '' ? null : text;
  try {
    // A user who can write the cookie file can gain access to the cluster.
    if (name === 'QUORATE_COOKIE' && process.platform !== 'win32' && (statSync(file).mode & 0o022) !== 0)
      throw new Error(`${file} is writable by other users. Run chmod go-w on it.`);
    const content = readFileSync(file, 'utf8').trim();
    // An empty file must not count as unset. The node would start without TLS, or with another cookie.
    if (!/[^\0]/.test(content)) throw new Error(`${file} is empty`);
    return content;
  } catch (error) {
    throw nodeError('variable_file_unusable', { variable: name, why: showFileError(error, file) });
  }
}

function flagOf(text: string, variable: string): boolean {
  if (['true', '1', 'false', '0'].includes(text)) return text === 'true' || text === '1';
  throw runtimeError('invalid_variable', { variable, expected: 'true or false', received: text });
}

function integerOf(text: string, variable: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw runtimeError('invalid_variable', { variable, expected: 'a whole number', received: text });
}

/** Parses `dns:...`, `srv:...` or a comma-separated list. */
export function peersOf(text: string): readonly string[] | Discovery {
  return /^(?:dns|srv):/.test(text) ? (text as Discovery) : listOf(text);
}

function listOf(text: string): readonly string[] {
  return text.split(',').flatMap((one) => one.trim() || []);
}

/** Parses `HOST`, `HOST:PORT` or `:PORT`. An IPv6 address needs brackets if a port follows. */
function addressOf(text: string, variable: string): NonNullable<QuorateOptions['listen']> {
  const [, bracketed, plain, port] =
    /^(?:\[([\da-f:.]+)\]|([^:[\]]*|[\da-f:.]*:[\da-f.]*:[\da-f:.]*))(?::(\d{1,5}))?$/i.exec(text) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || /^[1-9]\d*$/.test(host) || Number(port ?? 0) > 65_535)
    throw runtimeError('invalid_variable', { variable, expected: 'HOST, HOST:PORT or :PORT', received: text });
  return { ...(host === '' ? {} : { host }), ...(port === undefined ? {} : { port: Number(port) }) };
}
