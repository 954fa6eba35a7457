/** Finds import cycles between directories at any depth. The linter finds cycles between files. */
import { dirname, join } from 'node:path/posix';
import { isReplImport } from './tidy.ts';

interface Text {
  readonly path: string;
  readonly text: string;
}

/** Truncates both paths after the first segment in which they differ, which gives two siblings. */
function siblings(from: string, to: string): readonly [string, string] {
  const depth = from.split('/').findIndex((part, i) => part !== to.split('/')[i]) + 1;
  return [from.split('/', depth).join('/'), to.split('/', depth).join('/')];
}

/** Returns every dependency that is part of a cycle, as `a -> b`. */
export function findCycles(texts: readonly Text[]): string[] {
  const dependencies = new Map<string, Set<string>>();
  for (const { path, text } of texts) {
    for (const [, specifier = ''] of text.matchAll(/^(?:import|export|\}).* from '(\.[^']+)'/gm)) {
      const target = join(dirname(path), specifier);
      if (isReplImport(path, target)) continue;
      const [from, to] = siblings(path, target);
      dependencies.set(from, (dependencies.get(from) ?? new Set<string>()).add(to));
    }
  }
  const reaches = (start: string, goal: string): boolean => {
    const reached = new Set([start]);
    for (const one of reached) for (const next of dependencies.get(one) ?? []) reached.add(next);
    return reached.has(goal);
  };
  return [...dependencies].flatMap(([from, all]) =>
    [...all].filter((to) => reaches(to, from)).map((to) => `${from} -> ${to}`),
  );
}
