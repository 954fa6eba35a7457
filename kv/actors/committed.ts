/** Reads what an actor has committed, from any node, without activating it. */
import type { Scheduler } from '../../runtime/internal.ts';
import type { RegisterState } from '../backends/registers.ts';
import { registersAt } from '../coordination/registers.ts';
import type { Address } from './addresses.ts';
import { actorIn, actorKey, type StoredActor } from './record.ts';
import { isPageMissing, Pages } from './rows/pages.ts';
import { Rows } from './rows/rows.ts';

export interface CommittedActor {
  readonly version: number;
  readonly stored: StoredActor | null;
  readonly rows: Rows;
  readonly ledger: Rows;
}

/**
 * Calls `read` again with a newer head whenever the actor has deleted a page that it needs. `known` is a state of the
 * head that is recent enough. Rejects with a `StoreError`.
 */
export async function readCommitted<T>(
  at: Scheduler,
  address: Address,
  read: (actor: CommittedActor) => Promise<T>,
  known?: RegisterState,
): Promise<T> {
  const readHead = (): Promise<RegisterState> => registersAt(at).read(actorKey(address.type, address.key));
  for (let head = known ?? (await readHead()); ;) {
    const { version } = head;
    const stored = actorIn(head);
    try {
      const pages = new Pages(at, address);
      return await read({
        version,
        stored,
        rows: new Rows(pages, stored?.rows),
        ledger: new Rows(pages, stored?.ledger),
      });
    } catch (error) {
      if (!isPageMissing(error) || (head = await readHead()).version === version) throw error;
    }
  }
}
