/** A session store that all instances share. A session expires when it has not been used for `idleMs`. */
import { randomUUID } from 'node:crypto';
import { kv, PaxosKV } from 'quorate';

interface Session {
  readonly user: string;
  readonly usedAt: number;
}

export class Sessions {
  readonly #idleMs: number;

  constructor(idleMs: number) {
    this.#idleMs = idleMs;
  }

  /** Resolves to the session id for the cookie. */
  async open(user: string): Promise<string> {
    const id = randomUUID();
    const usedAt = PaxosKV.now();
    await kv.set<Session>(['session', id], { user, usedAt }, { until: usedAt + this.#idleMs });
    return id;
  }

  /** Resolves to the user of the session, or to null if the session has ended. */
  async use(id: string): Promise<string | null> {
    const session = await kv.get<Session>(['session', id]);
    const now = PaxosKV.now();
    // A session is renewed only after a tenth of its TTL, so most requests only read.
    if (session === null || now - session.usedAt < this.#idleMs / 10) return session?.user ?? null;
    // A session that was closed in the meantime stays closed.
    const renew = (present: Session | null): Session | null => present && { ...present, usedAt: now };
    const renewed = await kv.update(['session', id], renew, { until: now + this.#idleMs });
    return renewed?.user ?? null;
  }

  close(id: string): Promise<boolean> {
    return kv.delete(['session', id]);
  }
}
