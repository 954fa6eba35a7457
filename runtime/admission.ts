/**
 * The authentication requirements for each node name. They are plain data, so the thread that started the node can keep
 * a copy and give it to a restarted system thread before that thread listens or dials.
 *
 * Some names are reserved for quorate nodes: the names that the store declares as cluster members and, when this node
 * dials, the names of quorate nodes that were connected before. Any application can register an unused name. If this
 * node answered that application with Erlang's cookie digest, the application could replay the digest to other nodes
 * (see dist/handshake.ts).
 */

/** The limit of `Admission.seen`. The oldest name is evicted first. */
const SEEN_MAX = 10_000;

export interface Admission {
  /** Cookies by node name, for nodes that do not use the default cookie. */
  readonly cookies: Map<string, string>;
  /** The names that the store has reserved for cluster members. */
  declared: ReadonlySet<string>;
  /** The names of quorate nodes that have authenticated, oldest first. */
  readonly seen: Set<string>;
}

export function createAdmission(): Admission {
  return { cookies: new Map(), declared: new Set(), seen: new Set() };
}

/** Sets the cookie for one node name. Null restores the default cookie. */
export function setPeerCookie({ cookies }: Admission, name: string, cookie: string | null): void {
  if (cookie === null) cookies.delete(name);
  else cookies.set(name, cookie);
}

/** Records a successful handshake. If an Erlang node has taken over a quorate node's name, it may be dialed again. */
export function recordAuthenticated({ seen }: Admission, name: string, isQuorateNode: boolean): void {
  seen.delete(name);
  if (isQuorateNode) seen.add(name);
  if (seen.size <= SEEN_MAX) return;
  for (const oldest of seen) return void seen.delete(oldest);
}

export function isReserved({ declared, seen }: Admission, name: string, side: 'dials' | 'isDialled'): boolean {
  return declared.has(name) || (side === 'isDialled' && seen.has(name));
}
