/**
 * The options of all commands. One table drives parsing, validation and the help text. Arguments are validated before
 * anything is started.
 */
import { parseArgs } from 'node:util';
import { LEASE_MS_DEFAULT, LEASE_MS_MIN } from '../../coordination/leases/lease.ts';
import { peerName } from '../../membership/peer-names.ts';
import { readPeers } from '../../node/modes/peers.ts';
import { peersOf } from '../../node/settings.ts';
import { VOTERS_MAX } from '../../paxos/quorum.ts';
import type {
  ClusterCommand,
  TargetNode,
  Command,
  ListCommand,
  LockCommand,
  NodeCommand,
  SchedulesCommand,
  ServeAddress,
} from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';

const NODE_NAME = /^[\w.-]+@(?:[\w.-]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i;

/** Parses `PORT` or `HOST:PORT`, with an IPv6 address in brackets. Returns null for anything else. */
function readServe(value: string): ServeAddress | null {
  const [, bracketed, plain, port] = /^(?:(?:\[([\da-f:]+)\]|([\w.-]+)):)?(\d{1,5})$/i.exec(value) ?? [];
  if (port === undefined || Number(port) > 65_535) return null;
  const host = bracketed ?? plain;
  return { port: Number(port), ...(host === undefined ? {} : { host }) };
}

/** Returns a validator for integers in an inclusive range. */
function integerBetween(least: number, most: number): (value: string) => string | undefined {
  return (value) => {
    const fits = /^\d{1,9}$/.test(value) && Number(value) >= least && Number(value) <= most;
    return fits ? undefined : `must be an integer from ${least} to ${most}`;
  };
}

const nonEmptyPath = (value: string): string | undefined => (value === '' ? 'must be a path' : undefined);

const nodeName = (value: string): string | undefined =>
  NODE_NAME.test(value) ? undefined : 'must be a node name like n1@127.0.0.1';

const nodeOrAddress = (value: string): string | undefined =>
  peerName(value) === null ? 'must be a node name like n1@127.0.0.1, or HOST:PORT' : undefined;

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
  'observe',
  'reset',
  'status',
  'resize',
  'replace',
  'force-reset',
  'backup',
  'restore',
] as const;
type CommandName = (typeof COMMANDS)[number];

const LIST: readonly CommandName[] = ['locks', 'singletons'];
const WITH_JSON: readonly CommandName[] = [
  ...LIST,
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

const NODE_NUMBER_MAX = 999;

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
  { name: 'skip-stopped', help: 'leave out buckets that no node runs, instead of failing', commands: ['backup'] },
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
    help: `lease duration; the lock expires this long after a failure (default: ${LEASE_MS_DEFAULT})`,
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
  { name: 'force', help: 'confirm --release, which takes as long as one lease of the holder', commands: LIST },
  {
    name: 'serve',
    value: '[HOST:]PORT',
    help: 'address of the dashboard (default: a free port on 127.0.0.1)',
    commands: ['observe'],
    check: (value) => (readServe(value) === null ? 'must be a port, or HOST:PORT' : undefined),
  },
  {
    name: 'actions',
    help: 'let the dashboard stop processes, release locks, move singletons and run schedules',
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

type Values = Readonly<Record<string, string | boolean | undefined>>;

const refuse = (message: string): never => {
  throw new CommandError('usage', `${message} (see --help)`);
};

function parseValues(args: readonly string[]): { values: Values; positionals: readonly string[] } {
  const options = Object.fromEntries(
    OPTIONS.map(({ name, value }) => [name, { type: value === undefined ? 'boolean' : 'string' } as const]),
  );
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true, strict: true }) as ReturnType<
      typeof parseValues
    >;
  } catch (error) {
    // The first sentence of Node's message names the argument. The rest does not apply to this command.
    const [first = ''] = (error as Error).message.split(/(?<=')\. |\n/);
    return refuse(first.replace(/\.$/, ''));
  }
}

/** Rejects invalid values, and options that do not belong to the command. */
function checkValues(command: CommandName, values: Values): void {
  for (const { name, commands, check } of OPTIONS) {
    const value = values[name];
    if (value === undefined) continue;
    if (!commands.includes(command)) refuse(`--${name} is not an option of ${command}`);
    const problem = typeof value === 'string' ? check?.(value) : undefined;
    if (problem !== undefined) refuse(`--${name} ${problem}, not ${JSON.stringify(value)}`);
  }
  if (values['repl'] === true && values['no-repl'] === true) refuse('--repl and --no-repl cannot be used together');
  if (values['cookie'] !== undefined && values['cookie-file'] !== undefined)
    refuse('--cookie and --cookie-file cannot be used together');
  if (values['repl'] === true && values['eval'] !== undefined) refuse('--repl and --eval cannot be used together');
  if (values['shared'] === true && values['permits'] !== undefined)
    refuse('--shared and --permits cannot be used together');
  if (values['no-epmd'] === true && values['port'] === undefined)
    refuse('--no-epmd requires --port, with the same value on all nodes');
  if (values['force'] === true && values['release'] === undefined) refuse('--force requires --release');
}

const text = (values: Values, name: string): string | undefined => values[name] as string | undefined;

function parseNumber(given: readonly string[]): number | 'next' {
  if (given.length > 1) refuse(`node takes one number, not ${given.join(' ')}`);
  const number = given[0] ?? refuse('node needs a number, or _ for the next free number');
  if (number === '_') return 'next';
  const problem = integerBetween(1, NODE_NUMBER_MAX)(number);
  return problem === undefined
    ? Number(number)
    : refuse(`the node number ${problem}, or _, not ${JSON.stringify(number)}`);
}

const parsePeers = ({ peers }: Values): TargetNode['peers'] => (typeof peers === 'string' ? peersOf(peers) : undefined);

const replChoice = (values: Values): boolean | undefined =>
  values['repl'] === true ? true : values['no-repl'] === true ? false : undefined;

/** @throws `usage` */
export function parseCommand(args: readonly string[]): Command {
  const { values, positionals } = parseValues(args);
  if (values['help'] === true || positionals[0] === 'help') return { command: 'help' };
  if (values['version'] === true) return { command: 'version' };
  const [command = 'tour', ...rest] = positionals;
  if (!isCommand(command)) return refuse(`unknown command ${command}; the commands are ${COMMANDS.join(', ')}`);
  checkValues(command, values);
  switch (command) {
    case 'tour':
      refuseExtraArguments(command, rest);
      return { command, json: values['json'] === true, repl: replChoice(values) };
    case 'reset':
      refuseExtraArguments(command, rest);
      return { command, dataDir: text(values, 'data-dir') };
    case 'status':
    case 'resize':
    case 'replace':
    case 'force-reset':
      return parseClusterCommand(command, rest, values);
    case 'lock':
      return parseLock(rest, values, args);
    case 'locks':
    case 'singletons':
      refuseExtraArguments(command, rest);
      return parseList(command, values);
    case 'schedules':
      return { command, act: parseAct(rest), ...targetWithOutput(values) };
    case 'backup':
    case 'restore': {
      const [file = '', ...more] = rest;
      if (file === '' || more.length > 0) refuse(`${command} takes one file name`);
      return { command, file, skipsStopped: values['skip-stopped'] === true, ...targetWithOutput(values) };
    }
    case 'observe': {
      refuseExtraArguments(command, rest);
      const serve = readServe(text(values, 'serve') ?? '');
      return { command, ...targetWithOutput(values), serve, mayAct: values['actions'] === true };
    }
    case 'node':
      return parseNode(rest, values);
  }
}

function isCommand(word: string): word is CommandName {
  return (COMMANDS as readonly string[]).includes(word);
}

function refuseExtraArguments(command: CommandName, rest: readonly string[]): void {
  if (rest.length > 0) refuse(`unexpected argument for ${command}: ${rest.join(' ')}`);
}

const targetNode = (values: Values): TargetNode => ({
  port: values['port'] === undefined ? undefined : Number(values['port']),
  name: peerName(values['name']) ?? undefined,
  peers: parsePeers(values),
  cookie: text(values, 'cookie'),
  cookieFile: text(values, 'cookie-file'),
  dataDir: text(values, 'data-dir'),
});

const targetWithOutput = (values: Values): TargetNode & { readonly json: boolean } => ({
  ...targetNode(values),
  json: values['json'] === true,
});

function parseLock([key = '', ...run]: readonly string[], values: Values, args: readonly string[]): LockCommand {
  // Without `--`, the options of the child would be parsed as options of quorate.
  const isSeparate = run.length > 0 && args.indexOf('--') === args.length - run.length - 1;
  if (key === '' || !isSeparate) refuse('lock takes a name and a command: quorate lock NAME -- COMMAND ...');
  const [permits, wait] = [text(values, 'permits'), text(values, 'wait')];
  return {
    command: 'lock',
    ...targetNode(values),
    key,
    run,
    permits: permits === undefined ? undefined : Number(permits),
    isShared: values['shared'] === true,
    ifAvailable: values['if-available'] === true || Number(wait) === 0,
    waitMs: wait === undefined ? undefined : Number(wait),
    leaseMs: Number(values['lease'] ?? LEASE_MS_DEFAULT),
    busyCode: Number(values['conflict-exit-code'] ?? EXIT_CODES.notFree.code),
  };
}

function parseList(command: ListCommand['command'], values: Values): ListCommand {
  const [release, isForced] = [text(values, 'release'), values['force'] === true];
  return { command, ...targetWithOutput(values), release, isForced };
}

const ACTS = ['run', 'pause', 'resume'] as const;

function parseAct([act, name = '', ...more]: readonly string[]): SchedulesCommand['act'] {
  if (act === undefined) return undefined;
  const kind =
    ACTS.find((one) => one === act) ??
    refuse(`unknown action ${act} for schedules; the actions are ${ACTS.join(', ')}`);
  if (name === '' || more.length > 0) refuse(`schedules ${kind} takes one schedule name`);
  return { kind, name };
}

function parseClusterCommand(
  command: ClusterCommand['command'],
  rest: readonly string[],
  values: Values,
): ClusterCommand {
  const target = targetWithOutput(values);
  const waitMs = Number(values['wait'] ?? 60_000);
  const [first = '', second = '', ...more] = rest;
  switch (command) {
    case 'status': {
      refuseExtraArguments(command, rest.slice(1));
      const problem = rest.length === 0 ? undefined : nodeOrAddress(first);
      if (problem !== undefined) refuse(`the node for status ${problem}, not ${JSON.stringify(first)}`);
      return { command, ...target, name: peerName(first) ?? target.name };
    }
    case 'resize': {
      const problem = integerBetween(1, VOTERS_MAX)(first);
      if (problem !== undefined) return refuse(`the size for resize ${problem}, not ${JSON.stringify(first)}`);
      refuseExtraArguments(command, rest.slice(1));
      return { command, ...target, clusterSize: Number(first), waitMs };
    }
    case 'replace': {
      if (more.length > 0 || [first, second].some((name) => nodeName(name) !== undefined))
        return refuse('replace takes two node names: the current voter and its replacement');
      return { command, ...target, leaving: first, joining: second, waitMs };
    }
    case 'force-reset': {
      refuseExtraArguments(command, rest);
      const cluster =
        text(values, 'cluster') ?? refuse('force-reset requires --cluster with the cluster id from quorate status');
      const members = text(values, 'members') ?? refuse('force-reset requires --members with the surviving nodes');
      return { command, ...target, cluster, members: members.split(',') };
    }
  }
}

function parseNode(rest: readonly string[], values: Values): NodeCommand {
  if (rest[0] === '_' && values['name'] !== undefined)
    refuse('_ picks a free name and cannot be used with --name; pass a number');
  return {
    command: 'node',
    number: rest.length === 0 && values['peers'] !== undefined ? 'next' : parseNumber(rest),
    repl: replChoice(values),
    code: text(values, 'eval'),
    name: peerName(values['name']) ?? undefined,
    cookie: text(values, 'cookie'),
    cookieFile: text(values, 'cookie-file'),
    clusterSize: Number(values['cluster-size'] ?? 3),
    peers: parsePeers(values),
    listen: text(values, 'listen'),
    port: Number(values['port'] ?? 0),
    hasEpmd: values['no-epmd'] !== true,
    dataDir: text(values, 'data-dir'),
    storage: values['storage'] === 'memory' ? 'memory' : 'disk',
    waitMs: Number(values['wait'] ?? 5000),
    json: values['json'] === true,
  };
}
