/**
 * The only test of the wording of log lines and health reasons. It also checks docs/reference/log-codes.md against the
 * tables.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { COORDINATION_LOG, type CoordinationLogFields } from '../../../kv/coordination/log-messages.ts';
import { STORE_LOG_CODES, type StoreLogCode } from '../../../kv/servers/casts.ts';
import {
  HEALTH_REASONS,
  NODE_LOG,
  type HealthReasonFields,
  type NodeLogFields,
} from '../../../kv/node/log-messages.ts';
import { EXTERNAL_LOG, type ExternalLogFields } from '../../../kv/node/instances/log-messages.ts';
import { DIAL_HINTS, type ConditionFields } from '../../../kv/membership/log-messages.ts';
import { RUNTIME_LOG, type RuntimeLogFields } from '../../../runtime/log-messages.ts';
import type { LogTable } from '../../../runtime/log-table.ts';
import { APPLICATION_LOG, type ApplicationLogFields } from '../../../supervisors/log-messages.ts';
import { assertSnapshot } from '../../kit/snapshot.ts';
import { repositoryRoot } from '../../../scripts/repository.ts';

type Samples<Fields> = { readonly [Code in keyof Fields]: readonly Fields[Code][] };

const detail = { detail: '<detail>' };
const peer = { peer: 'n2@db2', remote: '10.0.0.2:4370' };
const child = { supervisor: 'shop #Pid<0.9.0>', child: 'orders #Pid<0.12.0>', reason: '<reason>' };
const process = 'orders #Pid<0.12.0>';
const epmd = { epmd: '10.0.0.1:4369' };
const stack = { stack: '<stack>' };
const expiry = { validTo: 'Mar 1 12:00:00 2030 GMT', ca: null, file: '/etc/tls/node.pem' };
const crash = {
  process,
  initialCall: 'Orders',
  reason: 'TypeError: boom',
  mailboxSize: 0,
  mailbox: [],
  links: [],
  monitors: [],
  monitoredBy: [],
  stack: [],
};

const RUNTIME: Samples<RuntimeLogFields> = {
  process_crashed: [
    crash,
    {
      ...crash,
      lastMessage: 'cast "add"',
      state: '{ count: 7 }',
      mailboxSize: 12,
      mailbox: ['1', '2'],
      links: ['#Pid<0.9.0>'],
      monitors: ['#Pid<0.3.0>'],
      monitoredBy: ['#Pid<0.4.0>'],
      stack: ['at Orders.handleCast (orders.js:8:5)'],
    },
  ],
  child_exited: [child],
  child_shutdown_failed: [child],
  child_start_failed: [child],
  child_stopped: [child],
  restart_limit_reached: [child],
  trace_in: [{ process, term: 'call "count"' }],
  trace_out: [{ process, term: '7', to: '#Pid<0.3.0>', state: '{ count: 7 }' }],
  trace_state: [{ process, state: '{ count: 7 }' }],
  event_loop_blocked: [null, '#Pid<0.12.0>'].map((blockedBy) => ({ thread: 2, durationMs: 1200, blockedBy })),
  event_loop_resumed: [{ thread: 2, durationMs: 1600 }],
  exit_listener_failed: [detail],
  thread_ended: [{ thread: 2, ...detail }],
  thread_restart_failed: [{ thread: 2, ...detail }],
  thread_stuck: [{ timeoutMs: 10_000 }],
  network_restart_failed: [detail],
  signal_failed: [stack],
  epmd_name_refused: [epmd],
  epmd_name_taken: [epmd],
  epmd_unreachable: [epmd],
  listening_on_loopback: [{ listenHost: '127.0.0.1' }],
  bad_address: [{ ...peer, ...detail }],
  bad_cookie: [
    { ...peer, rejectedBy: 'us' },
    { ...peer, rejectedBy: 'peer' },
  ],
  bad_frame: [{ ...peer, ...detail }],
  bad_handshake: [{ ...peer, peer: peer.remote, expected: 'name' }],
  bad_name: [null, 'n3@db2'].map((actual) => ({ ...peer, actual })),
  internal_error: [{ ...peer, ...stack }],
  missing_flags: [{ ...peer, flags: ['UTF8_ATOMS'] }],
  name_twice: [{ ...peer, otherRemote: '10.0.0.3:4370' }],
  no_proof: [{ ...peer, count: 200 }],
  not_allowed: [
    { ...peer, cause: 'own_name' },
    { ...peer, cause: 'no_name' },
  ],
  other_version: [peer],
  reflected_challenge: [peer],
  refused_by_peer: [peer],
  reserved_name: [peer],
  tls_bad_certificate: ['CERT_HAS_EXPIRED', 'INVALID_PURPOSE'].map((verifyError) => ({ ...peer, verifyError })),
  tls_expired: [expiry, { ...expiry, ca: 'CN=root' }],
  tls_expires: [{ ...expiry, file: null }],
  tls_failed: [{ ...peer, ...detail }],
  tls_no_certificate: [peer],
  tls_refused: [null, 'tlsv1 alert unknown ca'].map((alert) => ({ ...peer, alert })),
  tls_unexpected: [peer],
  tls_unreadable: [detail],
  tls_wrong_host: [peer],
  copies: [{ places: ['/app/one', '/app/two'], remedy: '<remedy>' }],
  logger_failed: [{ ...detail, line: '<line>' }],
  report_lost: [{ channel: 'quorate:crash', ...detail }],
  slow_start: [{ node: 'n1@db1', thread: 1, elapsedMs: 10_000, modules: ['worker.js'] }],
};

const APPLICATION: Samples<ApplicationLogFields> = {
  shutdown_requested: [{ signal: 'SIGTERM' }],
  shutdown_forced: [{ signal: 'SIGINT' }],
  shutdown_step_failed: [detail],
  shutdown_timed_out: [{ killed: ['web', 'jobs'] }],
  tree_exited: [{ tree: 'web', reason: 'shutdown' }],
  uncaught_during_shutdown: [detail],
};

const quorum = {
  hasQuorum: true,
  connected: 2,
  clusterSize: 3,
  joined: [],
  left: [],
  promoted: [],
  demoted: [],
};
const blocked = { thread: 1, blockedBy: '#Pid<1.7.0>' };
const failures = {
  store_exited: [true, false].map((willRestart) => ({ reason: 'killed', willRestart })),
  store_restart_failed: [detail],
};

const nodes = { nodes: ['n2@db2', 'n3@db3'] };
const one = { nodes: ['n3@db3'] };
const member = { peer: 'n2@db2' };
const steps = ['bootstrap', 'replace', 'remove', 'resize', 'destroy', 'restart'] as const;

const CONDITIONS: Samples<ConditionFields> = {
  restore_incomplete: [{}],
  bootstrap_waiting: [nodes, { nodes: [] }].map((absent) => ({ ...absent, needed: 2 })),
  cluster_not_found: [nodes, { nodes: [] }],
  no_quorum: [{ joining: [] }, { joining: ['n4@db4'] }, { joining: [], failed: ['n2@db2'] }].map((more) => ({
    ...nodes,
    available: 1,
    needed: 2,
    ...more,
  })),
  voter_unavailable: [{}],
  state_unavailable: [one],
  state_lost: (['disk', 'memory'] as const).map((storage) => ({ ...nodes, storage })),
  catching_up: [{ ...one, copiedKeys: 5000 }],
  new_node_needed: [{ nodes: [] }],
  stop_needed: [nodes],
  members_needed: [one],
  replacement_unavailable: [one],
  step_pending: [{ ...one, step: 'add', copiedKeys: 5000 }, ...steps.map((step) => ({ ...one, step, copiedKeys: 0 }))],
  bucket_without_quorum: ['jobs', 'PaxosKV', 'Paxtor'].map((bucket) => ({ ...nodes, bucket })),
  ephemeral_bucket_waiting: [{ ...one, bucket: 'jobs' }],
  disk_failed: [{ ...member, ...detail }],
  data_damaged: [{ ...member, ...detail }],
  directory_copied: [{ ...member, original: 'n3@db3' }],
  directory_outdated: [member],
  cluster_mismatch: [member],
  bootstrap_mismatch: [{ ...member, initialMembers: nodes.nodes, clusterSize: 3, storage: 'disk' }],
  duplicate_member_id: [member],
  peer_unreachable: Object.keys(DIAL_HINTS).map((reason) => ({ ...member, reason })),
  discovery_empty: [detail],
  cluster_size_differs: [{ configuredSize: 3, clusterSize: 5 }],
  backend_unavailable: [{ backend: 'postgres', detail: 'connect ECONNREFUSED 10.0.0.9:5432' }],
  storage_differs: [one],
};

const EXTERNAL: Samples<ExternalLogFields> = {
  postgres_schema: [{ schema: 'public' }],
  backend_recovered: [{ waitMs: 15_000 }],
};

const NODE: Samples<NodeLogFields> = {
  ...(Object.fromEntries(STORE_LOG_CODES.map((code) => [code, [detail]])) as Record<StoreLogCode, (typeof detail)[]>),
  ...CONDITIONS,
  ...failures,
  node_started: [
    { node: 'n1@db1', memory: [], disk: [], backend: 'postgres', namespace: 'default' },
    { node: 'n1@db1', memory: ['Paxtor', 'PaxosKV'], disk: [] },
    { node: 'n1@db1', memory: [], disk: ['PaxosKV'] },
    {
      node: 'quorate-41001-9f3a@127.0.0.1',
      memory: [],
      disk: ['PaxosKV'],
      isLocal: true,
      dataDir: '/srv/app/.quorate',
    },
    { node: 'quorate-41001-9f3a@127.0.0.1', memory: ['PaxosKV'], disk: [], isLocal: true },
  ],
  local_in_container: [{}],
  quorum_reached: [quorum, { ...quorum, isLocal: true }],
  quorum_lost: [
    { ...quorum, hasQuorum: false, connected: 1, left: ['n2@db2'] },
    { ...quorum, hasQuorum: false, isLocal: true },
  ],
  cluster_changed: [
    { ...quorum, promoted: ['quorate-41001-9f3a@127.0.0.1'], isLocal: true },
    { ...quorum, joined: ['n4@db4'], promoted: ['n4@db4'], demoted: ['n3@db3'] },
  ],
  data_lost: [{ epoch: 1_200_000 }],
  memory_reset: [{ ...nodes, epoch: 2 }],
  disk_recovered: [{}],
  transfer_failed: [detail],
  backend_available: [{ backend: 'postgres' }],
  backend_degraded: [{ detail: 'A sample problem.' }],
  backend_data_lost: [{ backend: 'postgres', leaseMs: 15_000 }],
  handover_timed_out: [detail],
  store_start_slow: [{ elapsedMs: 10_200, step: '<step>' }],
  store_thread_killed: [blocked],
  handoff_skipped: [{}],
  handoff_interrupted: [{}],
  shutdown_skipped: [{}],
  discovery_failed: [detail],
  unknown_variable: [{ variable: 'QUORATE_COOKY', suggestion: 'QUORATE_COOKIE' }],
  cookie_has_whitespace: [{}],
  cookie_not_utf8: [{}],
  node_ready: [{ node: 'n1@db1' }],
  ready_timed_out: [detail],
  shell_restarted: [{ reason: 'killed' }],
  variables_ignored: [{ variables: ['QUORATE_NAME'] }],
};

const key = { key: '"orders"' };
const since = { since: '2030-03-01T12:00:00.000Z' };
const schedule = { schedule: 'report' };
const tick = 'report 2030-03-01T12:00:00.000Z';

const COORDINATION: Samples<CoordinationLogFields> = {
  lease_lost: [{ locks: 3, silentMs: 4400 }],
  lease_expired: [
    { peer: 'n2@db2', host: 'db2', osPid: 4711 },
    { peer: 'n2@db2', host: null, osPid: null },
  ],
  lock_wait_stuck: [{ ...key, ...since, callSite: 'pay (orders.js:8:5)' }],
  lock_function_failed: [{ ...key, ...detail }],
  lock_holder_killed: [{ process }],
  once_stuck: [{ ...key, ...since }],
  singleton_stuck: [null, '"add"'].map((message) => ({ ...key, ...since, process, message })),
  singleton_killed: [key],
  singleton_cast_lost: [{ ...key, ...detail }],
  singleton_class_unregistered: [{ classId: 'Room' }],
  locks_in_use: [{ locks: 1, names: ['lock "import"'] }],
  actor_host_blocked: [{ types: ['"cart"'], limitMs: 10_000 }],
  actor_late_change: [false, true].map((isKept) => ({ actor: 'cart("anna")', isKept })),
  actor_message_failed: [
    {
      call: 'cart("anna").add',
      id: '5f3a',
      retryMs: 1000,
      detail: 'no stock',
      stack: ['at Order.pack (order.ts:7:11)'],
    },
  ],
  actor_message_waits: [{ call: 'cart("anna").add', id: '5f3a', detail: 'no method' }],
  actor_message_parked: [true, false].map((isBlocking) => ({
    call: 'cart("anna").add',
    id: '5f3a',
    attempts: 10,
    isBlocking,
    detail: 'no stock',
    stack: ['at Order.pack (order.ts:7:11)'],
  })),
  actor_stuck: [{ call: 'cart("anna").add', limitMs: 300_000 }],
  actors_migrating: [{ types: ['cart', 'order'] }],
  actors_migration_progress: [{ actors: 1200, rows: 90_000, messages: 0, deleted: 0 }],
  actors_migrated: [{ actors: 5000, rows: 120_000, messages: 30, deleted: 7400 }],
  actors_migration_failed: [{ detail: 'boom' }],
  actor_option_failed: [{ option: 'retry', actor: 'webhook("acme")', detail: 'headers is undefined' }],
  actors_unhosted: [{ type: 'postcard' }],
  actor_repaired: [{ actor: 'cart("anna")', action: 'destroy', by: 'admin@ops' }],
  actor_timer_failed: [
    {
      call: 'cart("anna").clear',
      timer: 'abandon',
      retryMs: 1000,
      detail: 'no stock',
      stack: ['at Order.pack (order.ts:7:11)'],
    },
  ],
  actor_timer_parked: [true, false].map((isSuspended) => ({
    call: 'cart("anna").clear',
    timer: 'abandon',
    id: '5f3a',
    attempts: 10,
    isSuspended,
    detail: 'no stock',
    stack: ['at Order.pack (order.ts:7:11)'],
  })),
  cron_job_stuck: [{ ...schedule, ...since, tick, runner: 'n2@db2' }],
  cron_run_died: [{ ...schedule, tick, runner: 'n2@db2' }],
  cron_ticks_missed: [tick, null].map((last) => ({ ...schedule, first: tick, last })),
  cron_no_instance: [schedule],
  cron_job_replaced: [schedule],
  cron_plan_overridden: [{ ...schedule, differences: ['<difference>'] }],
  cron_clock_behind: [{ ...schedule, until: since.since }],
  cron_record_reset: [schedule],
  cron_record_unusable: [{ ...schedule, ...detail }],
};

const HEALTH: Samples<HealthReasonFields> = {
  ...CONDITIONS,
  ...failures,
  node_starting: [{}],
  node_stopping: [{}],
  store_down: [{}],
  store_restarting: [{ waits: [] }, { waits: ['<wait>'] }],
  store_thread_down: [detail],
  store_thread_blocked: [{ thread: 1, blockedBy: null }],
  bucket_restarting: ['jobs', 'PaxosKV', 'Paxtor'].map((bucket) => ({ bucket })),
  actors_unhosted: [{ type: 'postcard' }],
  actors_paused: [{ type: 'webhook' }],
  actors_blocked: [{ type: 'account', count: 2 }],
};

interface Rendered {
  readonly code: string;
  readonly level: string;
  readonly fields: readonly string[];
  readonly texts: readonly string[];
}

function render<Fields>(table: LogTable<Fields>, samples: Samples<Fields>): Rendered[] {
  return (Object.keys(table) as (keyof Fields & string)[]).map((code) => {
    const all = samples[code] ?? [];
    assert.ok(all.length > 0, `${code} has no sample`);
    const fields = [...new Set(all.flatMap((sample) => Object.keys(sample as object)))].filter(
      (name) => name !== 'node',
    );
    return { code, level: table[code].level, fields, texts: all.map((sample) => table[code].text(sample)) };
  });
}

const lines = [
  ...render(RUNTIME_LOG, RUNTIME),
  ...render(APPLICATION_LOG, APPLICATION),
  ...render(NODE_LOG, NODE),
  ...render(EXTERNAL_LOG, EXTERNAL),
  ...render(COORDINATION_LOG, COORDINATION),
];
// The conditions are health reasons too, with the same texts as in the log.
const reasons = render(HEALTH_REASONS, HEALTH).filter(({ code }) => !(code in CONDITIONS));

test('log lines and health reasons match the snapshot', () => {
  const ofLines = lines.flatMap(({ code, level, texts }) => texts.map((text) => `${level} ${code}: ${text}`));
  const ofReasons = reasons.flatMap(({ code, texts }) => texts.map((text) => `health ${code}: ${text}`));
  assertSnapshot('log-messages', [...ofLines, '', ...ofReasons].join('\n'));
});

test('a table entry without a sample is detected', () => {
  assert.throws(() => render(APPLICATION_LOG, { ...APPLICATION, tree_exited: [] }), /tree_exited/);
});

test('log codes are snake_case and unique, and no field shadows one of pino or of the CLI', () => {
  assert.equal(new Set(lines.map(({ code }) => code)).size, lines.length);
  for (const { code, fields } of lines) {
    assert.match(code, /^[a-z][a-z\d]*(?:_[a-z\d]+)*$/);
    for (const field of fields) assert.doesNotMatch(field, /^(?:level|time|pid|hostname|msg|name|event|text)$/);
  }
});

/** One entry for each code in the tables of a section: the code, its level if the table has one, and its fields. */
function documented(section: string): string[] {
  const tables = section.split('\n\n').filter((part) => part.startsWith('| Code '));
  const words = (cell = ''): string[] => cell.match(/\w+/g) ?? [];
  return tables
    .flatMap((table) => {
      const [header = '', , ...rows] = table.trimEnd().split('\n');
      const end = header.includes('| Meaning ') ? -2 : -1;
      return rows.flatMap((row) => {
        const [codes, ...cells] = row.split('|').slice(1, end);
        return words(codes).map((code) => [code, ...cells.flatMap(words).sort()].join(' '));
      });
    })
    .sort();
}

test('docs/reference/log-codes.md lists every code with its level and fields', () => {
  const page = readFileSync(join(repositoryRoot, 'docs/reference/log-codes.md'), 'utf8');
  const [ofLines = '', ofReasons = ''] = page.split('## Health reasons');
  const entry = (code: string, words: readonly string[]): string => [code, ...words.toSorted()].join(' ');
  assert.deepEqual(documented(ofLines), lines.map(({ code, level, fields }) => entry(code, [level, ...fields])).sort());
  assert.deepEqual(documented(ofReasons), reasons.map(({ code, fields }) => entry(code, fields)).sort());
});
