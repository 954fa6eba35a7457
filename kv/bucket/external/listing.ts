/** Lists the keys of a bucket in Postgres or Redis mode, from any thread. */
import { nameAtom, type Scheduler } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { proposerName } from '../../server/bucket-names.ts';
import type { Selector } from '../../server/selector.ts';
import type { Cells } from '../disputes.ts';
import { tryCall } from '../readiness.ts';
import { ExternalProposerServer, type Heads, type PageRequest } from './proposer-server.ts';

/** Longer than the backend takes to time out. */
const PAGE_MS = 30_000;

/** As `streamCells`. */
export async function* streamPages(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
): AsyncGenerator<Cells | null> {
  const proposer = nameAtom(proposerName(bucket));
  const listed = new KeyMap<true>();
  for (let cursor: string | null = ''; cursor !== null;) {
    const call: PageRequest = { kind: 'page', selector, cursor };
    const page: Heads | null = await tryCall(at, (self) =>
      ExternalProposerServer.call(proposer, call, { self, timeoutMs: PAGE_MS }),
    );
    if (page === null) return yield null;
    yield page.cells.filter(([key]) => !listed.has(key) && listed.set(key, true));
    cursor = page.cursor;
  }
}
