/** Changes of an actor that need no class: an operator's repairs, and the decisions about parked messages. */
import { createHash } from 'node:crypto';
import { decodeValue } from '../key.ts';
import { deletedFields } from './fields.ts';
import { findParked } from './delivery/failures.ts';
import { exists, type ActorRecord, type StoredActor } from './record.ts';
import type { StoredRows } from './rows/rows.ts';

export type Repair = (
  | { readonly kind: 'replace'; readonly state: string; readonly etag: string }
  | { readonly kind: 'destroy'; readonly etag?: string }
  | { readonly kind: 'retry' | 'discard'; readonly id: string }
) & {
  /** The operator, for the log. */
  readonly by?: string;
};

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

/** Identifies a stored state. */
export function etagOf({ state, layout }: Pick<StoredActor, 'state' | 'layout'>): string {
  return hashOf(`${layout?.version} ${state}`);
}

/** Identifies all that `destroy` deletes. */
export function contentsEtagOf(
  actor: Pick<StoredActor, 'state' | 'layout' | 'timers'>,
  rows: StoredRows | undefined | null,
): string {
  return hashOf(JSON.stringify([etagOf(actor), actor.timers.map(({ name, dueMs }) => [name, dueMs]), rows]));
}

/**
 * Resolves to a function that changes the record, or to null if the repair does not apply. Nothing else may change the
 * record meanwhile.
 */
export async function planRepair(record: ActorRecord, repair: Repair): Promise<(() => void) | null> {
  switch (repair.kind) {
    case 'replace':
      return record.state !== null && etagOf(record) === repair.etag ? () => replaceState(record, repair.state) : null;
    case 'destroy': {
      const etag = contentsEtagOf(record, record.rows.toStored());
      return exists(record) && (repair.etag ?? etag) === etag ? () => record.erase() : null;
    }
    case 'retry':
    case 'discard': {
      const unpark = await findParked(record, repair.id);
      return unpark && (() => unpark(repair.kind === 'retry'));
    }
  }
}

/** A field that the operator has removed must not come back as a field that the class has added. */
function replaceState(record: ActorRecord, state: string): void {
  const { layout } = record;
  record.layout = layout && {
    ...layout,
    deleted: deletedFields(decodeValue(record.state), decodeValue(state), layout.deleted),
  };
  record.state = state;
}
