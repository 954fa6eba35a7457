/** Tests which changes of the cluster status are logged, and when. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus, Condition } from '../../../kv/index.ts';
import { StatusLog } from '../../../kv/membership/status-log.ts';

const AFTER_STARTUP_MS = 10_000;

/** Returns the status of n1 in a cluster of three, while it is connected to the members `others`. */
function seeing(others: readonly string[], changes: Partial<ClusterStatus> = {}): ClusterStatus {
  const names = changes.members ?? ['n1', 'n2', 'n3'];
  const members = names.map(
    (name) => ({ name, state: name === 'n1' || others.includes(name) ? 'voting' : 'missing' }) as const,
  );
  return {
    node: 'n1',
    cluster: 'cluster',
    clusterSize: 3,
    connected: others.length + 1,
    hasQuorum: others.length > 0,
    isSettled: true,
    members: names,
    nonVoters: [],
    configuration: { epoch: 1, size: 3, quorum: 2, members, resetEpoch: 0 },
    buckets: [],
    conditions: [],
    waits: [],
    warnings: [],
    ...changes,
  };
}

/** The codes and the non-empty lists that are logged for each status. The statuses are 600 ms apart. */
function linesFrom(startMs: number, ...statuses: ClusterStatus[]): string[] {
  const log = new StatusLog(0);
  return statuses.map((status, i) =>
    log
      .linesFor(status, startMs + 600 * i)
      .flatMap((event) => {
        const lists = Object.entries(event).filter(([, value]) => Array.isArray(value) && value.length > 0);
        return [event.code, ...lists.map((list) => list.join('='))];
      })
      .join(' '),
  );
}

const ALL = seeing(['n2', 'n3']);

/** Returns the lines that follow the line for a fully connected cluster. */
const linesOf = (...statuses: ClusterStatus[]): string[] => linesFrom(AFTER_STARTUP_MS, ALL, ...statuses).slice(1);

test('a line names the nodes that have joined and left', () => {
  assert.deepEqual(linesOf(seeing(['n2']), seeing(['n3']), seeing(['n3']), seeing([])), [
    'cluster_changed left=n3',
    'cluster_changed joined=n3 left=n2',
    '',
    'quorum_lost left=n3',
  ]);
});

test('a node that arrives and takes a vote within a second is reported in one line', () => {
  const joining = seeing(['n2', 'n3'], { nonVoters: ['n4'], isSettled: false });
  const replaced = seeing(['n2', 'n4'], { members: ['n1', 'n2', 'n4'], nonVoters: ['n3'] });
  assert.deepEqual(linesOf(joining, replaced), ['', 'cluster_changed joined=n4 promoted=n4 demoted=n3']);
  assert.deepEqual(linesOf(joining, joining, joining), ['', '', 'cluster_changed joined=n4']);
});

test('during startup the wait for a quorum is not logged, but a lost quorum is', () => {
  const alone = seeing([], { conditions: [{ code: 'bootstrap_waiting', nodes: ['n2', 'n3'], needed: 2 }] });
  assert.deepEqual(linesFrom(0, alone, alone, alone, ALL, seeing([])), [
    '',
    '',
    '',
    'quorum_reached joined=n2,n3',
    'quorum_lost left=n2,n3',
  ]);
});

test('local mode logs neither a start nor its steps, but it logs an outage and its end', () => {
  const up = seeing([], { isLocal: true, members: ['n1'], hasQuorum: true });
  const down = { ...up, hasQuorum: false };
  const step = {
    ...up,
    conditions: [{ code: 'step_pending', nodes: ['n1'], step: 'replace', copiedKeys: 0 }],
  } as const;
  const gap = Array.from({ length: 9 }, () => down);
  assert.deepEqual(linesFrom(0, down, up, step, ...gap, up).filter(Boolean), ['quorum_lost', 'quorum_reached']);
  assert.deepEqual(linesFrom(AFTER_STARTUP_MS, ...gap.map(() => ({ ...step, hasQuorum: false }))).filter(Boolean), [
    'cluster_changed',
  ]);
});

test('a quorum is not reported while a local bucket has none', () => {
  const idle = seeing(['n2', 'n3'], { buckets: [{ bucket: 'a', nodes: ['n1'], hasQuorum: false, isRequired: true }] });
  assert.deepEqual(linesOf(idle, idle, idle, ALL), ['', '', 'quorum_lost', 'quorum_reached']);
});

test('a condition is logged once after a second, and an error at once', () => {
  const having = (condition: Condition): ClusterStatus => seeing(['n2', 'n3'], { conditions: [condition] });
  const copying = [1, 2, 3, 4].map((copiedKeys) => having({ code: 'catching_up', nodes: ['n3'], copiedKeys }));
  assert.deepEqual(linesOf(...copying), ['', '', 'catching_up nodes=n3', '']);
  const failed = having({ code: 'disk_failed', peer: 'n3', detail: '' });
  assert.deepEqual(linesOf(failed, failed, ALL, failed), ['disk_failed', '', '', 'disk_failed']);
});
