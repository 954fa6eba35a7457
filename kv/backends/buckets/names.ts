/** Finds the buckets that have keys in a backend. */
import { rangeOfPrefix, type KeyRange } from '../../order.ts';
import { bucketOfRegister, bucketSortPrefix } from '../register-order.ts';
import { listGroups, rangeOf, selectorOf, type Registers } from '../registers.ts';

export const BUCKET_REGISTERS: KeyRange = rangeOf(selectorOf('$bucket'));

export function rangeOfBucket(bucket: string): KeyRange {
  return rangeOfPrefix(bucketSortPrefix(bucket));
}

export function listBuckets(registers: Pick<Registers, 'page'>): Promise<string[]> {
  return listGroups(registers, BUCKET_REGISTERS, bucketOfRegister, rangeOfBucket);
}
