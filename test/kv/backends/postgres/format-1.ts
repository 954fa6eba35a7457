/** The tables of format 1, and the statement with which version 0.1.0 changed them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLOCK } from '../../../../kv/backends/postgres/functions.ts';
import { repositoryRoot } from '../../../../scripts/repository.ts';

const DUMP = join(repositoryRoot, 'test', 'compatibility', 'fixtures', '0.1.0', 'postgres', 'dump.sql');

/** Creates the empty tables of version 0.1.0 in the current schema. */
export const FORMAT_1: string = (readFileSync(DUMP, 'utf8').match(/^(?:CREATE|ALTER) [^;]*;/gm) ?? [])
  .join('\n')
  .replaceAll('public.', '');

/** Every transaction of an old instance that changes anything also sets the counter of its namespace to the time. */
export function writeAsFormat1(namespace: string): string {
  return `UPDATE quorate_namespaces SET counter = ${CLOCK} WHERE namespace = '${namespace}'`;
}
