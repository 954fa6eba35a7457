/** The errors of buckets in Postgres and Redis mode, in the format of runtime/error-messages.ts. */
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';

export const EXTERNAL_BUCKET_ERRORS = {
  lifetime_key_unsupported: [
    'invalid_value',
    'The lifetime key is not available in Postgres and Redis mode. Use ttlMs, or pid or node of this instance.',
  ],
  lifetime_on_other_node: [
    'invalid_value',
    'In Postgres and Redis mode, the lifetimes pid and node must belong to the instance that writes the key, not to <node>.',
  ],
  ephemeral_unsupported: [
    'invalid_value',
    'Bucket <bucket> cannot be ephemeral in Postgres and Redis mode. Give its keys a lifetime instead.',
  ],
} as const;

export const bucketError: StoreErrorFactory<typeof EXTERNAL_BUCKET_ERRORS> = storeErrorFactory(EXTERNAL_BUCKET_ERRORS);
