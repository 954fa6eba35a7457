/**
 * Negative controls of Postgres mode. They work like those of whole clusters (../cluster/controls.ts). A number refers
 * to a rule in kv/backends/postgres/exchange.ts. A rule of the SQL is disabled in its model, tables.ts.
 */
import type { ClusterControl } from '../cluster/controls.ts';

type Patch = readonly [module: string, from: string, to: string];

function control(name: string, rule: string, scenario: string, [module, from, to]: Patch): ClusterControl {
  return { name: `postgres-${name}`, rule, scenario: `postgres/${scenario}`, replacements: [{ module, from, to }] };
}

const SQL = 'test/sim/postgres/tables';
const BACKEND = 'kv/backends/postgres';

export const POSTGRES_CONTROLS: readonly ClusterControl[] = [
  control('locks-unordered', '1: a batch locks its rows in the order of their ids', 'batches', [
    `${BACKEND}/requests`,
    'a.input.id < b.input.id ? -1 : 1',
    '0',
  ]),
  control('checks-before-lock', '2: a condition is checked again when its row is locked', 'batches', [
    SQL,
    'isAsExpected(current, expected)',
    'isAsExpected(snapshot[i] ?? current, expected)',
  ]),
  control('version-before-lock', '3: a write takes its version after it has locked the row', 'batches', [
    SQL,
    'row.version = Math.max(nextVersion(), current.version + 1);',
    '',
  ]),
  control('purges-at-once', '3: a deleted register keeps its row for longer than a batch can run', 'batches', [
    SQL,
    'deletion.written >= clock - RETENTION',
    'false',
  ]),
  control('batch-unlimited', '3: a batch that has run for too long is rolled back', 'batches', [
    SQL,
    '!isNext || isLate',
    '!isNext',
  ]),
  control('batch-out-of-turn', '4: a batch commits only if it directly follows the last of its writer', 'batches', [
    SQL,
    '!isNext || isLate',
    'isLate',
  ]),
  control('trusts-sequence', '5: a version is above that of its row, whatever the sequence says', 'tampering', [
    SQL,
    'current.version + 1',
    '0',
  ]),
  control('batch-unresolved', 'a batch whose reply was lost is resolved before its writes are answered', 'batches', [
    `${BACKEND}/lane`,
    'const isResolution =',
    `for (const request of this.#unresolved ?? []) if (this.requests.writes.delete(request)) request.resolve(null);
     const isResolution =`,
  ]),
  control('reads-join-late', 'a read is answered only by an exchange that was sent after it', 'batches', [
    `${BACKEND}/lane`,
    'this.#resolveReads(reads,',
    'this.#resolveReads([...this.requests.reads].filter(({ input }) => exchange.reads.includes(input.id)),',
  ]),
  control('follows-once', 'an instance follows its registers again when the database has forgotten it', 'batches', [
    `${BACKEND}/follows`,
    'hints?.isFollowing === false',
    'false',
  ]),
  control('purges-when-busy', 'an idle instance purges tombstones', 'batches', [
    `${BACKEND}/duties`,
    'purgeAfter: this.#after',
    'purgeAfter: exchange.batch.writes.length > 0 ? this.#after : null',
  ]),
  control('versions-continue', 'after a failover, versions jump ahead of those that were lost', 'failovers', [
    SQL,
    'clock + CLOCK_SKEW',
    '0',
  ]),
  control('loss-unnoticed', 'an instance notices that the database has lost its last batch', 'failovers', [
    `${BACKEND}/witness`,
    '(batches[i] ?? 0) < writer.batch',
    'false',
  ]),
];
