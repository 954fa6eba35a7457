/** The errors of shards, in the format of runtime/error-messages.ts. */
import { storeErrorFactory, type StoreErrorFactory } from '../errors.ts';

export const SHARD_ERRORS = {
  shards_taken: ['lock_lost', 'Another instance has taken over the shards of <type>.'],
} as const;

export const shardError: StoreErrorFactory<typeof SHARD_ERRORS> = storeErrorFactory(SHARD_ERRORS);
