/** Folders that import each other, at any depth. Circles of files are the linter's. */
import { dirname, join } from 'node:path/posix';

interface Text {
  readonly path: string;
  readonly text: string;
}

/** Both paths, cut behind the first part in which they differ: two things that lie in one folder. */
function neighbours(from: string, to: string): readonly [string, string] {
  const depth = from.split('/').findIndex((part, i) => part !== to.split('/')[i]) + 1;
  return [from.split('/', depth).join('/'), to.split('/', depth).join('/')];
}

/** Every arrow that is part of a circle, as `a -> b`. */
export function findCircles(texts: readonly Text[]): string[] {
  const arrows = new Map<string, Set<string>>();
  for (const { path, text } of texts) {
    for (const [, said = ''] of text.matchAll(/^(?:import|export|\}).* from '(\.[^']+)'/gm)) {
      const [from, to] = neighbours(path, join(dirname(path), said));
      arrows.set(from, (arrows.get(from) ?? new Set<string>()).add(to));
    }
  }
  const reaches = (start: string, goal: string): boolean => {
    const reached = new Set([start]);
    for (const one of reached) for (const next of arrows.get(one) ?? []) reached.add(next);
    return reached.has(goal);
  };
  return [...arrows].flatMap(([from, all]) =>
    [...all].filter((to) => reaches(to, from)).map((to) => `${from} -> ${to}`),
  );
}
