/** The commands and their options. These tables drive parsing, validation and the help text. */
import { LEASE_MS_DEFAULT, LEASE_MS_MIN } from '../../coordination/leases/lease.ts';
import { peerName } from '../../membership/peer-names.ts';
import { readPeers } from '../../node/modes/peers.ts';
import { parseOption } from '../../node/settings.ts';
import { VOTERS_MAX } from '../../paxos/quorum.ts';
import type { DataCommand, ServeAddress, TargetNode } from './commands.ts';
import { EXIT_CODES } from './exit-codes.ts';

const NODE_NAME = /^[\w.-]+@(?:[\w.-]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i;

/** Parses `PORT` or `HOST:PORT`, with an IPv6 address in brackets. Returns null for anything else. */
export function readServe(value: string): ServeAddress | null {
  const [, bracketed, plain, port] = /^(?:(?:\[([\da-f:]+)\]|([\w.-]+)):)?(\d{1,5})$/i.exec(value) ?? [];
  if (port === undefined || Number(port) > 65_535) return null;
  const host = bracketed ?? plain;
  return { port: Number(port), ...(host === undefined ? {} : { host }) };
}

/** Returns a validator for integers in an inclusive range. */
export function integerBetween(least: number, most: number): (value: string) => string | undefined {
  return (value) => {
    const fits = /^\d{1,9}$/.test(value) && Number(value) >= least && Number(value) <= most;
    return fits ? undefined : `must be an integer from ${least} to ${most}`;
  };
}

const nonEmptyPath = (value: string): string | undefined => (value === '' ? 'must be a path' : undefined);

export const nodeName = (value: string): string | undefined =>
  NODE_NAME.test(value) ? undefined : 'must be a node name like n1@127.0.0.1';

export const nodeOrAddress = (value: string): string | undefined =>
  peerName(value) === null ? 'must be a node name like n1@127.0.0.1, or HOST:PORT' : undefined;

export const peersOf = (value: string): TargetNode['peers'] => parseOption('peers', value) as TargetNode['peers'];

function peerList(value: string): string | undefined {
  try {
    return void readPeers({ peers: peersOf(value) });
  } catch {
    return 'must be addresses or node names separated by commas, dns:NAME[:PORT] or srv:NAME';
  }
}

const nodeNames = (value: string): string | undefined => value.split(',').map(nodeName).find(Boolean);

export const COMMANDS = [
  'tour',
  'node',
  'lock',
  'locks',
  'singletons',
  'schedules',
  'keys',
  'actors',
  'parked',
  'doctor',
  'observe',
  'reset',
  'status',
  'resize',
  'replace',
  'force-reset',
  'backup',
  'restore',
] as const;
export type CommandName = (typeof COMMANDS)[number];

const LIST: readonly CommandName[] = ['locks', 'singletons'];
const DATA: readonly CommandName[] = ['keys', 'actors', 'parked'];
const WITH_JSON: readonly CommandName[] = [
  ...LIST,
  ...DATA,
  'doctor',
  'schedules',
  'observe',
  'status',
  'resize',
  'replace',
  'force-reset',
  'backup',
  'restore',
];
const CLIENT_COMMANDS: readonly CommandName[] = ['lock', ...WITH_JSON];

export interface OptionRow {
  readonly name: string;
  /** The placeholder for its value in the help text. An option without it is a flag. */
  readonly value?: string;
  readonly help: string;
  readonly commands: readonly CommandName[];
  /** Returns a description of the problem, or undefined if the value is valid. */
  readonly check?: (value: string) => string | undefined;
}

export const NODE_NUMBER_MAX = 999;

export const OPTIONS: readonly OptionRow[] = [
  { name: 'repl', help: 'open a REPL (the default on a terminal)', commands: ['tour', 'node'] },
  { name: 'no-repl', help: 'do not open a REPL; a node then runs until it is stopped', commands: ['tour', 'node'] },
  { name: 'eval', value: 'CODE', help: 'run CODE, print its result and stop the node', commands: ['node'] },
  {
    name: 'name',
    value: 'NAME',
    help: 'name or HOST:PORT of the node to start or contact (default: a local node)',
    commands: ['node', ...CLIENT_COMMANDS],
    check: nodeOrAddress,
  },
  { name: 'postgres', value: 'URL', help: 'use Postgres mode; or set QUORATE_POSTGRES', commands: CLIENT_COMMANDS },
  { name: 'redis', value: 'URLS', help: 'use Redis mode; or set QUORATE_REDIS', commands: CLIENT_COMMANDS },
  {
    name: 'namespace',
    value: 'NAME',
    help: 'namespace in Postgres or Redis; or set QUORATE_NAMESPACE',
    commands: CLIENT_COMMANDS,
  },
  { name: 'local', help: 'use local mode; restore then creates the data directory', commands: CLIENT_COMMANDS },
  {
    name: 'cookie',
    value: 'TEXT',
    help: 'shared secret of the cluster (default: generated at the first start)',
    commands: ['node', ...CLIENT_COMMANDS],
    check: (value) => (value === '' ? 'must be a non-empty string' : undefined),
  },
  {
    name: 'cookie-file',
    value: 'FILE',
    help: 'file with the cookie; or set QUORATE_COOKIE or QUORATE_COOKIE_FILE',
    commands: ['node', ...CLIENT_COMMANDS],
    check: nonEmptyPath,
  },
  {
    name: 'cluster-size',
    value: 'N',
    help: 'number of voters (default: 3)',
    commands: ['node'],
    check: integerBetween(1, VOTERS_MAX),
  },
  {
    name: 'peers',
    value: 'LIST',
    help: 'HOST:PORT,..., dns:NAME or srv:NAME (default: n1 to n<cluster size>)',
    commands: ['node', ...CLIENT_COMMANDS],
    check: peerList,
  },
  {
    name: 'listen',
    value: 'HOST',
    help: 'address to listen on, such as 0.0.0.0 (default: the host in the node name)',
    commands: ['node'],
    check: (value) => (/^[\w.:-]+$/.test(value) ? undefined : 'must be an address or a host, without a port'),
  },
  {
    name: 'port',
    value: 'PORT',
    help: 'port of the node to start (default: a free port) or to contact',
    commands: ['node', ...CLIENT_COMMANDS],
    check: integerBetween(1, 65_535),
  },
  { name: 'no-epmd', help: 'do not use EPMD; all nodes listen on the same --port', commands: ['node'] },
  {
    name: 'data-dir',
    value: 'DIR',
    help: 'directory in which nodes store their keys and cluster membership',
    commands: ['node', 'reset', ...CLIENT_COMMANDS],
    check: nonEmptyPath,
  },
  {
    name: 'storage',
    value: 'KIND',
    help: 'disk (default), or memory, which loses its keys when a majority restarts',
    commands: ['node'],
    check: (value) => (value === 'disk' || value === 'memory' ? undefined : 'must be disk or memory'),
  },
  {
    name: 'wait',
    value: 'MS',
    help: 'timeout for a quorum (5000), a change (60000) or a lock (none)',
    commands: ['node', 'resize', 'replace', 'lock'],
    check: integerBetween(0, 3_600_000),
  },
  { name: 'skip-stopped', help: 'leave out buckets that no node runs', commands: ['backup'] },
  { name: 'if-available', help: 'do not wait for the lock', commands: ['lock'] },
  { name: 'shared', help: 'take a shared lock, which excludes only exclusive holders', commands: ['lock'] },
  {
    name: 'permits',
    value: 'N',
    help: 'use the lock as a semaphore with N permits',
    commands: ['lock'],
    check: integerBetween(1, 999_999_999),
  },
  {
    name: 'lease',
    value: 'MS',
    help: `time until the lock expires after a failure (default: ${LEASE_MS_DEFAULT}, on Postgres 15000)`,
    commands: ['lock'],
    check: integerBetween(LEASE_MS_MIN, 3_600_000),
  },
  {
    name: 'conflict-exit-code',
    value: 'N',
    help: `exit code if the lock is not available (default: ${EXIT_CODES.notFree.code})`,
    commands: ['lock'],
    check: integerBetween(0, 255),
  },
  {
    name: 'release',
    value: 'NAME',
    help: 'revoke NAME from its holder; needs --force, because it interrupts work',
    commands: LIST,
  },
  {
    name: 'force',
    help: 'confirm destroy, erase or --release',
    commands: [...LIST, 'actors'],
  },
  { name: 'bucket', value: 'NAME', help: 'bucket of the keys (default: PaxosKV)', commands: ['keys'] },
  { name: 'after', value: 'KEY', help: 'list only what follows KEY', commands: ['keys', 'actors'] },
  { name: 'limit', value: 'N', help: 'list at most N items', commands: DATA, check: integerBetween(1, 999_999_999) },
  {
    name: 'ttl',
    value: 'MS',
    help: 'delete the key after this time',
    commands: ['keys'],
    check: integerBetween(1, 999_999_999),
  },
  {
    name: 'etag',
    value: 'ETAG',
    help: 'replace the state only if it still has this etag, from show',
    commands: ['actors'],
  },
  {
    name: 'serve',
    value: '[HOST:]PORT',
    help: 'address of the dashboard (default: a free port on 127.0.0.1)',
    commands: ['observe'],
    check: (value) => (readServe(value) === null ? 'must be a port, or HOST:PORT' : undefined),
  },
  {
    name: 'actions',
    help: 'let dashboard users overwrite or destroy actors, and control all running work',
    commands: ['observe'],
  },
  {
    name: 'cluster',
    value: 'ID',
    help: 'id of the cluster, from quorate status',
    commands: ['force-reset'],
  },
  {
    name: 'members',
    value: 'NAMES',
    help: 'the nodes that continue with their data, separated by commas',
    commands: ['force-reset'],
    check: nodeNames,
  },
  { name: 'json', help: 'print events and results as JSON lines', commands: ['tour', 'node', ...WITH_JSON] },
  { name: 'help', help: 'print this help', commands: COMMANDS },
  { name: 'version', help: 'print the version', commands: COMMANDS },
];

export interface ActionRow {
  /** The arguments. Those in brackets are optional. */
  readonly form: string;
  readonly help: string;
  /** Those of the command's own options that the action takes. */
  readonly options?: readonly string[];
}

/** The first action of a command is its default. */
export const ACTIONS: Readonly<Record<DataCommand['command'], Readonly<Record<string, ActionRow>>>> = {
  keys: {
    list: {
      form: '[PREFIX]',
      help: 'lists the keys in order; with --json, also their values',
      options: ['after', 'limit'],
    },
    get: { form: 'KEY', help: 'prints the value of a key; with --json, also its lifetimes' },
    set: { form: 'KEY VALUE', help: 'writes a key', options: ['ttl'] },
    delete: { form: 'KEY', help: 'deletes a key' },
  },
  actors: {
    types: { form: '', help: 'lists the actor types with their shards, backlogs and failures' },
    groups: { form: 'TYPE', help: 'lists the backlogs by group, largest first', options: ['limit'] },
    tasks: { form: 'TYPE', help: 'lists the running tasks with their progress' },
    failing: { form: '[TYPE] [KEY]', help: 'lists the messages and timers that wait for a retry', options: ['limit'] },
    list: { form: 'TYPE [PREFIX]', help: 'lists the keys of the actors', options: ['after', 'limit'] },
    waiting: {
      form: 'TYPE [PREFIX]',
      help: 'lists the keys of those with messages or tasks',
      options: ['after', 'limit'],
    },
    export: {
      form: 'TYPE [PREFIX]',
      help: 'prints the states of the actors as JSON lines',
      options: ['after', 'limit'],
    },
    show: { form: 'TYPE KEY', help: 'prints the state, etag, timers and inbox of an actor' },
    rows: { form: 'TYPE KEY', help: 'prints the rows of its storage', options: ['limit'] },
    call: { form: 'TYPE KEY METHOD [ARGUMENT...]', help: 'calls a method' },
    replace: { form: 'TYPE KEY JSON', help: 'replaces the state; - reads it from stdin', options: ['etag'] },
    cancel: { form: 'TYPE KEY ID', help: 'deletes a message, a task or a failing timer, and aborts its run' },
    destroy: { form: 'TYPE KEY', help: 'deletes the state, rows and timers', options: ['force'] },
    erase: { form: 'TYPE KEY', help: 'also deletes its messages, events and results', options: ['force'] },
    pause: { form: 'TYPE', help: 'starts no further messages, tasks and timers' },
    resume: { form: 'TYPE', help: 'ends a pause' },
  },
  parked: {
    list: { form: '[TYPE] [KEY]', help: 'lists the parked messages with their errors', options: ['limit'] },
    retry: { form: 'TYPE KEY ID', help: 'gives a parked message all its attempts again' },
    discard: { form: 'TYPE KEY ID', help: 'deletes a parked message' },
  },
};
