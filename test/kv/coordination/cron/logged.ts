/** Finds log lines in a simulation. */
import type { TestCluster } from '../../../../kv/tools/testing/index.ts';

export function logged({ story }: TestCluster, code: string): string[] {
  return story.filter((line) => line.includes(` ${code}: `));
}
