/** Searches everything that has a name, and tells where the results are incomplete. */
import type {
  ClusterResponse,
  CoordinationResponse,
  ListedActor,
  ListedKey,
  ObservedActorType,
  Paged,
  ProcessesResponse,
} from '../api-types.ts';
import { get, pathOf } from './client.ts';
import { linkTo, type Params, type View } from './route.ts';

interface Found {
  readonly what: string;
  readonly name: string;
  readonly to: string;
  /** It leads to the view that has the remaining results. */
  readonly isMore?: true;
}

export interface Results {
  readonly found: readonly Found[];
  /** What could not be searched, and why. */
  readonly problems: readonly string[];
}

const EACH_MAX = 5;
export const LOCK_BUCKET = 'Paxtor';

/** Returns the first results, and a link to the view that has the rest. */
function firstOf(
  find: string,
  all: readonly Found[],
  isComplete: boolean,
  where: string,
  view: View,
  chosen: Params = {},
): Found[] {
  const more: Found = {
    what: 'more',
    name: `Continue in ${where}`,
    to: linkTo(view, { ...chosen, find }),
    isMore: true,
  };
  return [...all.slice(0, EACH_MAX), ...(isComplete && all.length <= EACH_MAX ? [] : [more])];
}

export async function searchAll(
  find: string,
  { nodes, status }: ClusterResponse,
  signal: AbortSignal,
): Promise<Results> {
  const ask = <T>(name: string, parameters: Params = {}): Promise<T> =>
    get<T>(pathOf(name, { ...parameters, find }), signal).then(({ value }) => value);
  const some = firstOf.bind(null, find);
  const searches: Readonly<Record<string, () => Promise<Found[]>>> = {
    async locks() {
      const work = await ask<CoordinationResponse>('work');
      return (['lock', 'singleton', 'leader', 'schedule'] as const).flatMap((what) => {
        const view = what === 'leader' ? 'singletons' : (`${what}s` as const);
        return some(
          work[`${what}s`].shown.map(({ name }) => ({ what, name, to: linkTo(view, { find: name }) })),
          true,
          `${what}s`,
          view,
        );
      });
    },
    async actors() {
      const ofType = async ({ type }: ObservedActorType): Promise<Found[]> => {
        const { shown, next } = await ask<Paged<ListedActor>>('actors', { type });
        return some(
          shown.map(({ id, key }) => ({ what: type, name: key, to: linkTo('actors', { type, actor: id }) })),
          next === null,
          `the actors of ${type}`,
          'actors',
          { type },
        );
      };
      return (await Promise.all((await get<ObservedActorType[]>('actor-types', signal)).value.map(ofType))).flat();
    },
    async keys() {
      const ofBucket = async ({ bucket }: { readonly bucket: string }): Promise<Found[]> => {
        const { shown, next } = await ask<Paged<ListedKey>>('keys', { bucket });
        return some(
          shown.map(({ id, name }) => ({ what: 'key', name, to: linkTo('store', { bucket, key: id }) })),
          next === null,
          `the keys of ${bucket}`,
          'store',
          { bucket },
        );
      };
      return (
        await Promise.all((status?.buckets ?? []).filter(({ bucket }) => bucket !== LOCK_BUCKET).map(ofBucket))
      ).flat();
    },
    async processes() {
      const { shown, unresponsive } = await ask<ProcessesResponse>('processes');
      const all = shown.map(({ node, id, name, runs }) => ({
        what: 'process',
        name: name ?? runs,
        to: linkTo('processes', { node, process: id }),
      }));
      return some(all, unresponsive.length === 0, 'processes', 'processes');
    },
  };
  const problems: string[] = [];
  const results = Object.entries(searches).map(([what, search]) =>
    search().catch((error: Error) => (problems.push(`Cannot search the ${what}. ${error.message}`), [])),
  );
  const found = (await Promise.all(results)).flat();
  for (const { node } of nodes)
    if (node.includes(find)) found.push({ what: 'node', name: node, to: linkTo('metrics', { node }) });
  const rankOf = ({ name, isMore }: Found): number => (isMore ? 2 : name === find ? 0 : 1);
  return { found: found.sort((a, b) => rankOf(a) - rankOf(b)), problems };
}
