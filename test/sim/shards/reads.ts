/** Reads rows, and turns each result into what it says about single rows. */
import { isDeepStrictEqual } from 'node:util';
import { isInRange, type Query, type RowPage, type RowSource } from '../../../kv/shards/pages.ts';
import { Violation } from '../invariants.ts';
import { show, type Change } from './history.ts';
import type { ShardWorld } from './world.ts';

/** Reads one row or one page. The source is called at once. */
export async function readAny(world: ShardWorld, shard: number | null, source: RowSource): Promise<Change[]> {
  if (shard !== null && world.random.chance(0.5)) {
    const key = world.random.pick(world.keys[shard] as readonly string[]);
    return [[key, await source.get(key)]];
  }
  const query = world.drawQuery(shard);
  return valuesIn(await source.page(query), query, world.keys.flat());
}

/** A page also says that the other rows up to its end do not exist. */
export function valuesIn({ rows, last }: RowPage, { range, isReverse }: Query, keys: readonly string[]): Change[] {
  const isCovered = (key: string): boolean => last === null || (isReverse === true ? key >= last : key <= last);
  const covered = keys.filter((key) => isInRange(key, range) && isCovered(key));
  if (isReverse === true) covered.reverse();
  const [found, listed] = [new Map(rows), rows.map(([key]) => key)];
  const expected = covered.filter((key) => found.has(key));
  if (!isDeepStrictEqual(listed, expected))
    throw new Violation(`a wrong page: it has ${show(listed)} up to ${show(last)} for ${show(range)}`);
  return covered.map((key) => [key, found.get(key) ?? null]);
}
