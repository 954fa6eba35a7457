/** Turns the text of a setting into the value of its option. The text comes from a variable, a file or the code. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { showSetting, unwrap } from '../../runtime/environment.ts';
import { readRedisUrls } from '../backends/redis/urls.ts';
import { DEFAULT_PORT, peerName } from '../membership/peer-names.ts';
import { nodeError } from './error-messages.ts';
import type { QuorateOptions } from './quorate-options.ts';

/** Returns the error for a value that is not `expected`. `received` must be safe to show. */
export type Refuse = (expected: string, received: string) => Error;
type Parsers = { readonly [Name in keyof QuorateOptions]?: (text: string, refuse: Refuse) => QuorateOptions[Name] };

export const PARSERS: Parsers = {
  local: flagOf,
  postgres: clean,
  redis: (saved) => readRedisUrls(clean(saved)),
  peers: peersOf,
  namespace: plainOf,
  name: plainOf,
  cookie: cookieOf,
  clusterSize: integerOf,
  bootstrap: oneOf('new', 'join'),
  listen: addressOf,
  dataDir: directoryOf,
  storage: oneOf('memory', 'disk'),
  locks: flagOf,
  stopOnSignals: flagOf,
  leaseMs: integerOf,
  replaceAfterMs: integerOf,
  threads: integerOf,
};

/** A reference that Docker, Kubernetes or an env file has left in place, because the variable was missing. */
const UNEXPANDED = /\$[{(]\w+[})]|^\$[A-Z_]+(?:\/|$)/;

/** Also removes a trailing comma, which remains of a line that was copied from JSON or from an object. */
export function clean(text: string): string {
  return unwrap(unwrap(text).replace(/,+$/, ''));
}

/** Refuses what would otherwise become part of a name or a path, and so select another store. */
function plainOf(saved: string, refuse: Refuse): string {
  const text = clean(saved);
  const mistakes = [
    [/[\p{Cc}\p{Cf}]/u, 'free of invisible characters'],
    [/^["'`“‘]|["`”]$/, 'in one pair of quotes or in none'],
    [/\s#(?:\s|$)/, 'on a line without a comment'],
    [/QUORATE_\w+=/, 'on a line of its own'],
    [/:\/\//, 'a name or a path'],
    [UNEXPANDED, 'free of references to other variables'],
  ] as const;
  const mistake = mistakes.find(([pattern]) => pattern.test(text));
  if (mistake !== undefined) throw refuse(mistake[1], showSetting(text));
  return text;
}

function directoryOf(saved: string, refuse: Refuse): string {
  const path = saved.startsWith('file:///') ? fileURLToPath(saved) : plainOf(saved, refuse);
  // Version 0.1.0 took the text literally, and its data must not be left behind.
  if (resolve(saved) !== resolve(path) && existsSync(saved))
    throw nodeError('data_dir_moved', { found: showSetting(resolve(saved)), path: showSetting(resolve(path)) });
  return path;
}

/** Commas and inner characters belong to the secret. */
function cookieOf(saved: string, refuse: Refuse): string {
  const cookie = unwrap(saved);
  if (/^\$[{(]\w+[})]$/.test(cookie)) throw refuse('a secret', 'a reference to another variable');
  return cookie;
}

function flagOf(saved: string, refuse: Refuse): boolean {
  const [found, yes] = /^(?:(true|1|yes|on)|false|0|no|off)$/i.exec(clean(saved)) ?? [];
  if (found === undefined) throw refuse('true or false', showSetting(saved));
  return yes !== undefined;
}

export function integerOf(saved: string, refuse: Refuse): number {
  if (/^\d{1,9}$/.test(clean(saved))) return Number(clean(saved));
  throw refuse('a whole number', showSetting(saved));
}

function oneOf<const T extends string>(...words: readonly T[]): (saved: string, refuse: Refuse) => T {
  return (saved, refuse) => {
    const word = words.find((one) => one === clean(saved).toLowerCase());
    if (word === undefined) throw refuse(words.map((one) => `'${one}'`).join(' or '), showSetting(saved));
    return word;
  };
}

/** Parses `dns:...`, `srv:...` or a list, which may be written as a JSON array. */
function peersOf(saved: string, refuse: Refuse): readonly string[] | string {
  const text = clean(saved);
  if (/^(?:dns|srv):/i.test(text)) return plainOf(text, refuse).replace(/^\w+/, (kind) => kind.toLowerCase());
  return peerListOf(text.replace(/^\[(\s*["'].*)\]$/s, '$1').split(/[\s,;]+/), refuse);
}

export function peerListOf(saved: readonly string[], refuse: Refuse): readonly string[] {
  const entries = saved.flatMap((entry) => clean(entry) || []);
  const wrong = entries.find((entry) => /:\/\/|[^!-~]/.test(entry) || peerName(entry, DEFAULT_PORT) === null);
  if (wrong !== undefined) throw refuse('a list of HOST, HOST:PORT or NAME@HOST', `a list with ${showSetting(wrong)}`);
  return entries;
}

/** Parses `HOST`, `HOST:PORT` or `:PORT`. An IPv6 address needs brackets if a port follows. */
function addressOf(saved: string, refuse: Refuse): NonNullable<QuorateOptions['listen']> {
  const [, bracketed, plain, port] =
    /^(?:\[([\da-f:.]+)\]|([\w.-]*|[\da-f:.]*:[\da-f.]*:[\da-f:.]*))(?::(\d{1,5}))?$/i.exec(clean(saved)) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || /^[1-9]\d*$/.test(host) || Number(port ?? 0) > 65_535)
    throw refuse('HOST, HOST:PORT or :PORT', showSetting(saved));
  return { ...(host === '' ? {} : { host }), ...(port === undefined ? {} : { port: Number(port) }) };
}
