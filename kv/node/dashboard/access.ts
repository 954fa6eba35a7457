/**
 * Who may see the page. It is served to a browser, which asks whatever any page of the web tells it to: so the address
 * has a secret in it, which goes with each request, and a name that somebody else's DNS leads here is refused.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

export interface AccessRules {
  /** Null: whoever reaches the port may see it. */
  readonly token: string | null;
  /** Names by which the page is reached, besides addresses and `localhost`. */
  readonly hosts: readonly string[];
  readonly mayAct: boolean;
}

export interface Asked {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

export type Access =
  | { readonly ok: true; readonly path: string; readonly query: URLSearchParams }
  | { readonly ok: false; readonly status: number; readonly text: string };

const refuse = (status: number, text: string): Access => ({ ok: false, status, text });

/** What is asked for, below the token; or why not. */
export function judge({ method, url = '/', headers }: Asked, rules: AccessRules): Access {
  const host = headers.host ?? '';
  if (!isKnownHost(host, rules.hosts))
    return refuse(421, `this page is not called ${JSON.stringify(host)}: name it in the option hosts of observe`);
  const [pathname = '/', query = ''] = url.split('?', 2);
  const path = rules.token === null ? pathname.slice(1) : pathBelow(pathname, rules.token);
  if (path === null) return refuse(403, 'the address of this page has a token in it: take the whole of it');
  if (method === 'POST') {
    if (!rules.mayAct) return refuse(403, 'this page only reads: start it with actions: true, or --actions');
    if (isForeign(headers, host)) return refuse(403, 'that was asked for by another page');
  } else if (method !== 'GET') return refuse(405, 'there are GET and POST');
  return { ok: true, path, query: new URLSearchParams(query) };
}

/** An address cannot be somebody else's name. */
function isKnownHost(host: string, hosts: readonly string[]): boolean {
  const name = host.replace(/:\d+$/, '').toLowerCase();
  return name === 'localhost' || isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0 || hosts.includes(name);
}

/** Null without the token. */
function pathBelow(pathname: string, token: string): string | null {
  const [, given = '', ...rest] = pathname.split('/');
  return isSame(given, token) && rest.length > 0 ? rest.join('/') : null;
}

/** In a time that does not tell how much of it is right. */
function isSame(given: string, token: string): boolean {
  const [a, b] = [given, token].map((text) => createHash('sha256').update(text).digest());
  return timingSafeEqual(a as Buffer, b as Buffer);
}

/** Browsers say which page asks; and no form can send JSON. */
function isForeign({ origin, 'content-type': type }: IncomingHttpHeaders, host: string): boolean {
  return type !== 'application/json' || !(origin === undefined || origin.endsWith(`://${host}`));
}
