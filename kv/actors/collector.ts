/** Deletes the pages that no committed tree of an actor uses. */
import { listRegisters } from '../backends/registers.ts';
import { registersAt } from '../coordination/registers.ts';
import type { ActorParts } from './actor-parts.ts';
import { pagesBetween, parkedMarkKey, parkedMarksBefore, type Serial } from './addresses.ts';
import type { Unswept } from './record.ts';
import { inBatches, remove } from './side-registers.ts';
import { GARBAGE } from './rows/ledger.ts';
import { isPageMissing, type Pages } from './rows/pages.ts';
import type { Subtree } from './rows/tree.ts';

const ROWS_AT_ONCE = 16;
/** A former owner that resumes later than this deletes its pages itself, when its write of the head fails. */
const LATE_WRITE_MS = 60_000;

export class Collector {
  readonly #actor: ActorParts;
  #isDue = false;
  #isRunning = false;

  constructor(actor: ActorParts) {
    this.#actor = actor;
  }

  /** Deletes the garbage in the background. Only garbage that is committed may be in the ledger. */
  collect(): void {
    this.#isDue = true;
    if (!this.#isRunning) this.#actor.track(this.#run());
  }

  async #run(): Promise<void> {
    const actor = this.#actor;
    const { record } = actor;
    this.#isRunning = true;
    while (this.#isDue && !actor.hasEnded) {
      this.#isDue = false;
      const rows = await GARBAGE.list(record.ledger, ROWS_AT_ONCE);
      if (rows.length === 0) continue;
      await actor.readsEnded();
      await inBatches(
        rows.flatMap(([, [pages]]) => pages),
        (id) => record.pages.remove(id),
      );
      for (const tree of rows.flatMap(([, [, trees]]) => trees)) await removeTree(record.pages, tree);
      for (const [key] of rows) record.ledger.set(key, null);
      this.#isDue ||= rows.length === ROWS_AT_ONCE;
    }
    this.#isRunning = false;
  }
}

/** A page is deleted after its children, so another activation can continue. */
async function removeTree(pages: Pages, [id, height]: Subtree): Promise<void> {
  if (height > 0) {
    const page = await Promise.resolve(pages.read(id)).catch((error: unknown) => {
      if (!isPageMissing(error)) throw error;
    });
    const children = (page?.[1] ?? []) as readonly Serial[];
    if (height === 1) await inBatches(children, (child) => pages.remove(child));
    else for (const child of children) await removeTree(pages, [child, height - 1]);
  }
  await pages.remove(id);
}

/**
 * Deletes the pages and marks that former owners have created and not committed. It must start at the claim. A write of
 * a former owner may still be in flight, so the record keeps the range for a second sweep.
 */
export function sweepUncommitted(actor: ActorParts): Promise<void> {
  const { notes } = actor.record;
  const { lastPage = null, unswept = [] } = notes;
  const range: Unswept = [lastPage, actor.ownership.epoch, Math.ceil(actor.at.env.systemTime() + LATE_WRITE_MS)];
  notes.unswept = [...unswept.filter(([after]) => String(after) !== String(lastPage)), range];
  return sweep(actor, range, notes.parkedMark?.[0]);
}

/** Repeats the oldest sweep of the record. */
export async function sweepAgain(actor: ActorParts): Promise<void> {
  const { notes } = actor.record;
  const [range, mark] = [notes.unswept?.[0] as Unswept, notes.parkedMark?.[0]];
  // The write that replaces an older mark may still fail.
  await actor.whenDurable();
  await sweep(actor, range, mark);
  notes.unswept = notes.unswept?.filter((one) => one !== range) ?? [];
  if (notes.unswept.length === 0) delete notes.unswept;
  await actor.commit();
}

async function sweep(actor: ActorParts, [after, epoch]: Unswept, keptMark: Serial | undefined): Promise<void> {
  const registers = registersAt(actor.at);
  const kept = keptMark && parkedMarkKey(actor, keptMark);
  const sweeps = [pagesBetween(actor, after ?? undefined, epoch), parkedMarksBefore(actor, epoch)].map(
    async (range) => {
      for await (const { key, version } of listRegisters(registers, range, { valueBytes: 0 }))
        if (key !== kept) await remove(registers, key, version);
    },
  );
  await Promise.all(sweeps);
}
