/**
 * Access control for the dashboard. Any website can make a browser send requests to a local port. So every request for
 * data must have a secret token in its path, and an unknown `Host` header is refused to prevent DNS rebinding.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

export interface AccessRules {
  /** Null disables the token check. */
  readonly token: string | null;
  /** The allowed host names, in addition to IP addresses and `localhost`. */
  readonly hosts: readonly string[];
  readonly mayAct: boolean;
}

export interface AccessRequest {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

export type Access =
  /** `path` is null if the URL lacks the slash after the token. */
  | { readonly ok: true; readonly path: string | null; readonly query: URLSearchParams }
  | { readonly ok: false; readonly status: number; readonly text: string };

/** The page itself is no secret. A browser that has seen the token can thus open a link without it. */
const PUBLIC_PATH = /^\/(?:page\.\w+|licenses\.text)?$/;

const refuse = (status: number, text: string): Access => ({ ok: false, status, text });

/** Returns the requested path without the token, or the HTTP status and the reason of a refusal. */
export function checkAccess({ method, url = '/', headers }: AccessRequest, rules: AccessRules): Access {
  const host = headers.host ?? '';
  if (!isKnownHost(host, rules.hosts))
    return refuse(421, `Unknown host ${JSON.stringify(host)}. Add it to the hosts option of quorate.observe().`);
  const [pathname = '/', query = ''] = url.split('?', 2);
  const isOpen = rules.token === null || (method === 'GET' && PUBLIC_PATH.test(pathname));
  const [, first = '', ...rest] = pathname.split('/');
  if (!isOpen && !isSameToken(first, rules.token as string))
    return refuse(403, 'The token is missing or wrong. Open the complete URL of the dashboard once in this browser.');
  const path = isOpen ? pathname.slice(1) : rest.length === 0 ? null : rest.join('/');
  if (method === 'POST') {
    if (!rules.mayAct) return refuse(403, 'The dashboard is read-only. Start it with actions: true or --actions.');
    if (isCrossSite(headers, host)) return refuse(403, 'Actions must be JSON requests from the same origin.');
  } else if (method !== 'GET') return refuse(405, 'Only GET and POST are supported.');
  return { ok: true, path, query: new URLSearchParams(query) };
}

/** IP addresses are always allowed, because DNS rebinding needs a host name. */
function isKnownHost(host: string, hosts: readonly string[]): boolean {
  const name = host.replace(/:\d+$/, '').toLowerCase();
  return name === 'localhost' || isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0 || hosts.includes(name);
}

/** Compares in constant time, so that the response time does not reveal how much of the token is correct. */
function isSameToken(given: string, token: string): boolean {
  const [a, b] = [given, token].map((text) => createHash('sha256').update(text).digest());
  return timingSafeEqual(a as Buffer, b as Buffer);
}

/**
 * Prevents cross-site request forgery: browsers send the `Origin` of a script, and an HTML form cannot send JSON.
 * Behind a proxy that replaces `Host`, only the browser knows that the origin is the same.
 */
function isCrossSite(headers: IncomingHttpHeaders, host: string): boolean {
  const { origin, 'content-type': type, 'sec-fetch-site': site } = headers;
  return (
    type !== 'application/json' || !(origin === undefined || origin.endsWith(`://${host}`) || site === 'same-origin')
  );
}
