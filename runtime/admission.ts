/**
 * What has to be proved under which name. It is plain data: the thread that started the node keeps a copy, with which
 * a new system thread begins before it listens or dials.
 *
 * Only nodes of our kind may use the names that the store above declares as its cluster's, and, for dialling, those of
 * nodes that were connected before. A name that is dialled while nobody holds it is open to whoever registers it first,
 * and an Erlang node's proof, given to the wrong one, opens other nodes (dist/handshake.ts).
 */

/** Of nodes that were connected; the oldest is forgotten for one more. */
const REMEMBERED_MAX = 10_000;

export interface Admission {
  /** Of nodes that have one of their own. */
  readonly cookies: Map<string, string>;
  declared: ReadonlySet<string>;
  readonly seen: Set<string>;
}

export function createAdmission(): Admission {
  return { cookies: new Map(), declared: new Set(), seen: new Set() };
}

/** Null: that of the node. */
export function noteCookie({ cookies }: Admission, name: string, cookie: string | null): void {
  if (cookie === null) cookies.delete(name);
  else cookies.set(name, cookie);
}

/** An Erlang node may come under a name that a node of ours had, and is dialled from then on. */
export function noteProved({ seen }: Admission, name: string, isOurKind: boolean): void {
  seen.delete(name);
  if (isOurKind) seen.add(name);
  if (seen.size <= REMEMBERED_MAX) return;
  for (const oldest of seen) return void seen.delete(oldest);
}

export function isReserved({ declared, seen }: Admission, name: string, side: 'dials' | 'isDialled'): boolean {
  return declared.has(name) || (side === 'isDialled' && seen.has(name));
}
