/** The heap limit of this thread. Limits that protect the heap are a share of it. */
import { getHeapStatistics } from 'node:v8';

export const HEAP_BYTES_MAX: number = getHeapStatistics().heap_size_limit;
