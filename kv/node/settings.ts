/**
 * Options of `startQuorate` from the environment, for the same program on many machines. What is given in code wins,
 * and an empty variable counts as not set. Each variable can be had from a file instead, as secrets are mounted into
 * containers: `QUORATE_COOKIE_FILE=/run/secrets/cookie`.
 */
import { readFileSync, statSync } from 'node:fs';
import { definedOf, runtimeError, showFileError } from '../../runtime/internal.ts';
import { nodeError } from './error-messages.ts';
import type { Discovery } from './discovery.ts';
import type { QuorateOptions } from './quorate-options.ts';
import type { NodeLogEvent } from './log-messages.ts';

type Settings = Partial<QuorateOptions>;

/** By variable, without `QUORATE_`: what it sets. */
const VARIABLES: Readonly<Record<string, (text: string, variable: string) => Settings>> = {
  LOCAL: (text, variable) => ({ local: flagOf(text, variable) }),
  POSTGRES: (postgres) => ({ postgres }),
  REDIS: (text) => ({ redis: listOf(text) }),
  NAMESPACE: (namespace) => ({ namespace }),
  NAME: (name) => ({ name }),
  COOKIE: (cookie) => ({ cookie }),
  CLUSTER_SIZE: (text, variable) => ({ clusterSize: wholeOf(text, variable) }),
  PEERS: (text) => ({ peers: peersOf(text) }),
  BOOTSTRAP: (bootstrap) => ({ bootstrap: bootstrap as 'new' | 'join' }),
  LISTEN: (text, variable) => ({ listen: addressOf(text, variable) }),
  DATA_DIR: (dataDir) => ({ dataDir }),
  STORAGE: (storage) => ({ storage: storage as QuorateOptions['storage'] & string }),
};
const TLS = ['CERT', 'KEY', 'CA'] as const;
const KNOWN: readonly string[] = [...Object.keys(VARIABLES), ...TLS.map((name) => `TLS_${name}`)];
/** Set by the command `quorate lock`, and by Kubernetes for a service that is called so. */
const SET_BY_OTHERS = /^QUORATE_LOCK_TOKEN$|_SERVICE_(?:HOST|PORT)|_PORT(?:_\d+_|$)/;

const MODES = ['local', 'peers', 'postgres', 'redis'] as const;
type Mode = (typeof MODES)[number];

/** The deployment modes that the options select explicitly. */
export function modesIn(options: Settings): Mode[] {
  return MODES.filter((mode) => options[mode] !== undefined && options[mode] !== false);
}

/** The given options, and for those that are missing the environment's. @throws `badarg`, with the variable's name */
export function withEnvironment(options: Settings, variables: NodeJS.ProcessEnv): Settings {
  // simulated nodes are what their test says, wherever it runs
  const environment = options.env === undefined ? variables : {};
  const given = definedOf(options);
  // A mode in code overrides the mode of the environment, except for `local: true`. A fleet that ignored
  // QUORATE_POSTGRES would run every job on every machine, so that combination is left to be refused.
  const overridden: readonly string[] = modesIn(given).some((mode) => mode !== 'local') ? MODES : [];
  const found: Settings[] = [];
  for (const [name, toSettings] of Object.entries(VARIABLES)) {
    // what does not count is not read: its file may be missing, or a pipe that was read already
    if (optionOf(name) in given || overridden.includes(optionOf(name))) continue;
    const text = readVariable(`QUORATE_${name}`, environment);
    if (text !== null) found.push(toSettings(text, `QUORATE_${name}`));
  }
  return { ...Object.assign({}, ...found), ...('tls' in given ? {} : tlsOf(environment)), ...given };
}

/** `dataDir` of `DATA_DIR`. */
function optionOf(name: string): string {
  return name.toLowerCase().replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** A line for each variable that sets nothing, and was meant to. */
export function explainUnknownVariables(environment: NodeJS.ProcessEnv): NodeLogEvent[] {
  const names = Object.keys(environment).filter((name) => name.startsWith('QUORATE_') && !SET_BY_OTHERS.test(name));
  return names.flatMap((variable): NodeLogEvent[] => {
    const name = variable.slice('QUORATE_'.length).replace(/_FILE$/, '');
    if (KNOWN.includes(name)) return [];
    const [nearest] = [...KNOWN].sort((one, other) => distance(name, one) - distance(name, other));
    return [{ code: 'unknown_variable', variable, suggestion: `QUORATE_${nearest}` }];
  });
}

/** How many letters have to be put in, taken out or changed to make one of the other. */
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

/** It is neither trimmed nor refused: nodes that run with it would be shut out. */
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

/** Null: it is not set. @throws `badarg` */
export function readVariable(name: string, environment: NodeJS.ProcessEnv): string | null {
  const text = environment[name] ?? '';
  const file = environment[`${name}_FILE`] ?? '';
  if (text !== '' && file !== '') throw nodeError('variable_and_file', { variable: name });
  if (file === '') return text === '' ? null : text;
  try {
    // who can write it decides who gets in
    if (name === 'QUORATE_COOKIE' && process.platform !== 'win32' && (statSync(file).mode & 0o022) !== 0)
      throw new Error(`${file} is writable by other users. Run chmod go-w on it.`);
    const content = readFileSync(file, 'utf8').trim();
    // a secret that was not mounted must not leave the node without TLS, or with another cookie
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

function wholeOf(text: string, variable: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw runtimeError('invalid_variable', { variable, expected: 'a whole number', received: text });
}

/** A lookup, or a list with commas. */
export function peersOf(text: string): readonly string[] | Discovery {
  return /^(?:dns|srv):/.test(text) ? (text as Discovery) : listOf(text);
}

function listOf(text: string): readonly string[] {
  return text.split(',').flatMap((one) => one.trim() || []);
}

/** `HOST`, `HOST:PORT`, `:PORT`; an IPv6 address with a port in brackets. */
function addressOf(text: string, variable: string): NonNullable<QuorateOptions['listen']> {
  const [, bracketed, plain, port] =
    /^(?:\[([\da-f:.]+)\]|([^:[\]]*|[\da-f:.]*:[\da-f.]*:[\da-f:.]*))(?::(\d{1,5}))?$/i.exec(text) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || /^[1-9]\d*$/.test(host) || Number(port ?? 0) > 65_535)
    throw runtimeError('invalid_variable', { variable, expected: 'HOST, HOST:PORT or :PORT', received: text });
  return { ...(host === '' ? {} : { host }), ...(port === undefined ? {} : { port: Number(port) }) };
}
