/** Sessions that every instance knows, and that end when nobody has used them for `idleMs`. */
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

  /** Resolves to what goes into the cookie. */
  async open(user: string): Promise<string> {
    const id = randomUUID();
    const usedAt = PaxosKV.now();
    await kv.set<Session>(['session', id], { user, usedAt }, { until: usedAt + this.#idleMs });
    return id;
  }

  /** Whose session it is; null when it has ended. */
  async use(id: string): Promise<string | null> {
    const session = await kv.get<Session>(['session', id]);
    const now = PaxosKV.now();
    // most requests only read: a session is renewed when a tenth of its time is over
    if (session === null || now - session.usedAt < this.#idleMs / 10) return session?.user ?? null;
    // one that was closed meanwhile is not opened again
    const renew = (present: Session | null): Session | null => present && { ...present, usedAt: now };
    const renewed = await kv.update(['session', id], renew, { until: now + this.#idleMs });
    return renewed?.user ?? null;
  }

  close(id: string): Promise<boolean> {
    return kv.delete(['session', id]);
  }
}
