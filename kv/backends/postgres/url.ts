/** Reads a Postgres URL as people paste it. No error repeats a part of the URL, because it may contain a password. */
import { postgresError } from './error-messages.ts';

const SCHEME = /^postgres(?:ql)?:\/\//i;
const ENCODE = 'Percent-encode the password, for example with encodeURIComponent()';

/** Returns the URL without surrounding whitespace and quotes, and with its scheme in lower case. @throws `badarg` */
export function readUrl(given: string): string {
  const url = given
    .trim()
    .replace(/^(["'])(.*)\1$/s, '$2')
    .trim()
    .replace(SCHEME, (scheme) => scheme.toLowerCase());
  const problem = SCHEME.test(url) ? problemAfterScheme(url.replace(SCHEME, '')) : problemOfScheme(url);
  if (problem !== null) throw postgresError('postgres_invalid_option', { problem });
  return url;
}

function problemOfScheme(url: string): string {
  if (url === '') return 'is empty. Check that its variable is set';
  if (/^["'`“‘]/.test(url)) return 'begins with a quotation mark. Remove the quotes';
  if (/^jdbc:/i.test(url)) return 'is a JDBC URL. Remove jdbc: from its beginning';
  if (/^postgres(?:ql)?\+/i.test(url)) return 'names a driver after a plus sign. Begin it with postgres://';
  if (url.startsWith('$')) return 'is a reference to a variable that was not expanded';
  if (/postgres(?:ql)?:\/\//i.test(url)) return 'has other text before postgres://. Pass only the URL';
  return 'must be a URL such as postgres://user:password@host/database';
}

function problemAfterScheme(text: string): string | null {
  const [authority = ''] = text.split(/[/?#]/);
  const rest = text.slice(authority.length);
  const hosts = authority.slice(authority.lastIndexOf('@') + 1);
  if (text.includes('#')) return `contains #, which ends a URL. ${ENCODE}`;
  // An @ is also valid in the name of a database and in the value of a parameter.
  if (authority.includes('@') ? /^[^=]*@[^/=]*[:/]/.test(rest) : /^[^?]*(?:\?[^=]*)?@/.test(rest))
    return `has / or ? in its user name or password. ${ENCODE}`;
  if (hosts.includes(',')) return 'lists several hosts, which pg does not support. Use one address of the primary';
  if (/["']$/.test(text)) return 'ends with a quotation mark. Remove the quotes';
  if (/[\r\n]/.test(text)) return 'has a line break in it';
  return URL.canParse(`postgres://${hosts}`) ? null : 'has an invalid host or port';
}

export function parameterOf(url: string, name: string): string | undefined {
  return new URLSearchParams(/\?.*/.exec(url)?.[0]).get(name) ?? undefined;
}
