/** Changes of an actor that need no class: an operator's repairs, and the decisions about its messages. */
import { createHash } from 'node:crypto';
import { decodeValue } from '../../key.ts';
import { findMessage, planCancel } from '../messages/decisions.ts';
import { deletedFields } from '../state/fields.ts';
import { exists, type Head } from '../storage/head.ts';
import { keyRowIn } from '../storage/idempotency.ts';
import type { ActorRecord } from '../storage/record.ts';

export type Repair = (
  | { readonly kind: 'replace'; readonly state: string; readonly etag: string }
  | { readonly kind: 'destroy'; readonly etag?: string }
  | { readonly kind: 'retry' | 'discard'; readonly id: string }
  /** Discards the message that owns the row of an idempotency key, unless it is running in the actor's turn. */
  | { readonly kind: 'cancel'; readonly row: string; readonly args: string }
  | { readonly kind: 'erase' }
) & {
  /** The operator, for the log. */
  readonly by?: string;
};

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16);

/** Identifies a stored state. */
export function etagOf({ state, layout }: Pick<Head, 'state' | 'layout'>): string {
  return hashOf(`${layout?.version} ${state}`);
}

/** Identifies all that `destroy` deletes. */
export function contentsEtagOf(actor: Pick<Head, 'state' | 'layout' | 'timers' | 'notes'>): string {
  const { generation, rowWrites } = actor.notes;
  const timers = actor.timers.map(({ name, dueMs }) => [name, dueMs]);
  return hashOf(JSON.stringify([etagOf(actor), timers, generation, rowWrites]));
}

/**
 * Resolves to a function that changes the record, or to null if the repair does not apply. No turn may begin or end
 * before that function is called, and `touch` must follow.
 */
export async function planRepair(
  record: ActorRecord,
  repair: Exclude<Repair, { kind: 'erase' }>,
  runningId: string | null = null,
): Promise<(() => void) | null> {
  switch (repair.kind) {
    case 'replace':
      return record.state !== null && etagOf(record) === repair.etag ? () => replaceState(record, repair.state) : null;
    case 'destroy': {
      const etag = contentsEtagOf(record);
      return exists(record) && (repair.etag ?? etag) === etag ? () => record.destroy() : null;
    }
    case 'retry':
    case 'discard':
      return (await findMessage(record, repair.id))?.[repair.kind] ?? null;
    case 'cancel': {
      const row = await record.rows.get(repair.row);
      const { owner = null, args } = row === null ? {} : keyRowIn(row);
      if (owner === null || args !== repair.args) return null;
      return planCancel(record, owner.id, runningId);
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
