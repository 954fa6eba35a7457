/** Judges whether a failover of Postgres can lose acknowledged writes. */
import { error, ok, warning, type Finding } from './finding.ts';

/** A receiver of the write-ahead log. */
export interface Receiver {
  readonly name: string;
  /** False for change data capture and for backups, which cannot be promoted. */
  readonly isStandby: boolean;
}

/** A JSON list of `Receiver`. It uses only the columns that every role may read. */
export const RECEIVERS = `SELECT coalesce(json_agg(json_build_object('name', application_name, 'isStandby',
    application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical'))), '[]')::text
  FROM pg_stat_replication`;

/** `setting` is the value of `synchronous_standby_names`. */
export function checkReplication(setting: string, receivers: readonly Receiver[]): Finding {
  if (setting.trim() === '')
    return receivers.some(({ isStandby }) => isStandby)
      ? warning(
          'replication',
          'The replicas are asynchronous, so a failover can lose acknowledged writes. Set synchronous_standby_names.',
        )
      : ok('replication', 'No replica is connected.');
  const [, count = '1', list = setting] = /^\s*(?:(?:any|first)\s+)?(\d+)\s*\((.*)\)\s*$/is.exec(setting) ?? [];
  const names = Array.from(list.matchAll(/"((?:[^"]|"")*)"|[^\s,]+/g), ([whole, quoted]) =>
    (quoted?.replaceAll('""', '"') ?? whole).toLowerCase(),
  );
  const named = receivers.filter(({ name }) => names.includes('*') || names.includes(name.toLowerCase()));
  if (named.length < Number(count))
    return error(
      'replication',
      `Commits wait for synchronous standbys (${setting}), and ${named.length} of the required ${count} are connected. ` +
        'Start them, or change synchronous_standby_names.',
    );
  if (named.every(({ isStandby }) => isStandby)) return ok('replication', 'Commits wait for a synchronous standby.');
  return warning(
    'replication',
    'Change data capture or a backup can confirm commits, so a failover can lose acknowledged writes. List only standbys in synchronous_standby_names.',
  );
}
