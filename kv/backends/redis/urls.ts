/** The URLs of the `redis` option. An address is a URL without its credentials, so it can be stored and logged. */
import { SERVERS_MAX } from './config.ts';
import { redisError } from './error-messages.ts';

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

/** The error does not repeat the URL, which may contain a password. */
function parseUrl(text: string, argument: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !/^rediss?:\/\/[^/]+(\/\d*)?$/.test(url.href) || url.search !== '' || url.hostname === '')
    throw redisError('redis_invalid_url', { argument });
  return url;
}

function addressOf({ protocol, hostname, port, pathname }: URL): string {
  const database = Number(pathname.slice(1));
  return `${protocol}//${hostname.toLowerCase()}:${port || 6379}${database === 0 ? '' : `/${database}`}`;
}
