/** The URLs of the `redis` option. An address is a URL without its credentials, so it can be stored and logged. */
import { invalidType } from '../../../runtime/internal.ts';
import { SERVERS_MAX } from './config.ts';
import { redisError } from './error-messages.ts';

/** What surrounds a URL that was copied from a file or a shell: white space, invisible characters, quotes, commas. */
const PADDING = /^[\s\p{Cf}"'`,;]+|[\s\p{Cf}"'`,;]+$/gu;
/** A password may contain these characters too, so they separate only where another URL follows. */
const SEPARATOR = /[\s,;](?=["'`]?[a-z]+:\/\/)/i;

/**
 * Reads the `redis` option: an array of URLs, or one string that lists them. Returns the URLs in canonical form.
 *
 * @throws `badarg`
 */
export function readRedisUrls(value: unknown): string[] {
  const texts = [value].flat().map((item: unknown) => {
    if (typeof item === 'string' || item instanceof URL) return String(item);
    throw invalidType('startQuorate', 'redis', 'a list of URLs such as redis://host:6379', item);
  });
  const entries = texts
    .flatMap((text) =>
      text
        .replace(PADDING, '')
        .replace(/^\[(.*)\]$/s, '$1')
        .split(SEPARATOR),
    )
    .filter((entry) => entry.replace(PADDING, '') !== '');
  if (entries.length === 0) throw redisError('redis_too_few_urls', { count: 0, limit: SERVERS_MAX });
  return entries.map((entry, i) => parseUrl(entry, `redis[${i}]`).href);
}

export class ServerUrls {
  readonly addresses: readonly string[];
  readonly #urls: readonly URL[];

  /** @throws `badarg` */
  constructor(urls: readonly string[]) {
    this.#urls = urls.map((url, i) => parseUrl(url, `redis[${i}]`));
    this.addresses = [...new Set(this.#urls.map(addressOf))];
    const count = this.addresses.length;
    if (count < 3 || count > SERVERS_MAX) throw redisError('redis_too_few_urls', { count, limit: SERVERS_MAX });
  }

  /** A server that was added later gets the credentials of the first URL. */
  withCredentials(address: string): URL {
    const { username, password } = this.#urls.find((url) => addressOf(url) === address) ?? (this.#urls[0] as URL);
    return Object.assign(new URL(address), { username, password });
  }

  /** The address in a URL that an operator has given. @throws `badarg` */
  addressIn(given: string, isNewServer: boolean): string {
    const url = parseUrl(given, 'url');
    const address = addressOf(url);
    const { username, password } = this.withCredentials(address);
    if (isNewServer && url.password !== '' && (url.username !== username || url.password !== password))
      throw redisError('redis_other_credentials', { address });
    return address;
  }
}

function parseUrl(given: string, argument: string): URL {
  const text = given.replace(PADDING, '');
  const problem = problemOf(text);
  if (problem !== null) throw redisError('redis_malformed_url', { argument, received: withoutSecrets(text), problem });
  return Object.assign(new URL(text), { search: '' });
}

function problemOf(text: string): string | null {
  const [, login = '', host, path = '', query = ''] = /^rediss?:\/\/(?:(.*)@)?([^/?#]*)([^?]*)(.*)$/is.exec(text) ?? [];
  if (host === undefined) return 'it must start with redis:// or rediss://';
  if (/[/?#]/.test(login)) return 'in a password, encode / as %2F, ? as %3F and # as %23';
  if (!isDecodable(login)) return 'in a password, encode % as %25';
  if (/[,;]/.test(host)) return 'each server needs a URL of its own, and a comma in a password must be encoded as %2C';
  if (/[\s\p{C}]/u.test(host + path)) return 'it contains a space or an invisible character';
  if (/[${}<>]/.test(host + path)) return 'it contains a variable or a placeholder that was not replaced';
  if (host === '' || !URL.canParse(text)) return 'it needs a host, and its port must be a number up to 65535';
  if (!/^(\/\d*)?$/.test(path)) return 'only the number of a database may follow the port';
  // Hosting platforms recommend `family` for ioredis. The connections always try both IPv4 and IPv6.
  if (!/^(\?(family=[046])?)?$/.test(query))
    return 'the only query parameter is family. Write the other settings as in rediss://user:password@host:6380/2';
  return null;
}

function isDecodable(text: string): boolean {
  try {
    decodeURIComponent(text);
    return true;
  } catch {
    return false;
  }
}

/** A malformed URL can have a password anywhere, so this keeps only a scheme, and a host with a port or after an @. */
function withoutSecrets(text: string): string {
  const [, scheme = '', login, rest = ''] = /^([a-z]+:\/\/)?(.*@)?(.*)$/is.exec(text) ?? [];
  const isHostCertain = login !== undefined && !/[?&]\w+=/.test(login);
  const [host = ''] = (isHostCertain ? /^[^?#]*/ : /^[^:?#=]+:\d{1,5}(?=$|[/?#,;\s])/).exec(rest) ?? [];
  const shown = `${scheme}${login === undefined ? '' : '***@'}${host}${host === rest ? '' : '***'}`;
  return shown.replace(/[^ -~]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function addressOf({ protocol, hostname, port, pathname }: URL): string {
  const database = Number(pathname.slice(1));
  return `${protocol}//${hostname.toLowerCase()}:${port || 6379}${database === 0 ? '' : `/${database}`}`;
}
