/** The key that holds the checksum of a backup file while its restore is incomplete. */
import { canonicalKey, nameAtom, tuple2 } from '../runtime/internal.ts';

export const RESTORE_MARKER: string = canonicalKey(tuple2(nameAtom('$restore'), 'incomplete'));
