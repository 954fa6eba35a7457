/** Parses and validates the arguments, before anything is started. */
import { parseArgs } from 'node:util';
import { peerName } from '../../membership/peer-names.ts';
import { VOTERS_MAX } from '../../paxos/quorum.ts';
import type {
  ClusterCommand,
  Command,
  DataCommand,
  ListCommand,
  LockCommand,
  NodeCommand,
  SchedulesCommand,
  TargetNode,
} from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import {
  ACTIONS,
  COMMANDS,
  integerBetween,
  NODE_NUMBER_MAX,
  nodeName,
  nodeOrAddress,
  OPTIONS,
  peersOf,
  readServe,
  type CommandName,
} from './option-table.ts';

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
    return refuse(first.replace(/\.$/, '') + (/'-\d/.test(first) ? '; put -- before a negative number' : ''));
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
  if (values['force'] === true && values['release'] === undefined && command !== 'actors')
    refuse('--force requires --release');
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
  const scheme =
    command === 'lock' || rest.length !== 1 ? undefined : /^(postgres|redis)\w*:\/\//i.exec(rest[0] ?? '')?.[1];
  if (scheme !== undefined) refuse(`write --${scheme.toLowerCase()} before the URL`);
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
    case 'keys':
    case 'actors':
    case 'parked':
      return parseData(command, rest, values);
    case 'doctor':
      refuseExtraArguments(command, rest);
      return { command, ...targetWithOutput(values) };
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
  isLocal: values['local'] === true,
  postgres: text(values, 'postgres'),
  redis: text(values, 'redis'),
  namespace: text(values, 'namespace'),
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
    leaseMs: values['lease'] === undefined ? undefined : Number(values['lease']),
    busyCode: Number(values['conflict-exit-code'] ?? EXIT_CODES.notFree.code),
  };
}

function parseList(command: ListCommand['command'], values: Values): ListCommand {
  const [release, isForced] = [text(values, 'release'), values['force'] === true];
  return { command, ...targetWithOutput(values), release, isForced };
}

function parseData(command: DataCommand['command'], rest: readonly string[], values: Values): DataCommand {
  const names = Object.keys(ACTIONS[command]);
  const [action = names[0] as string, ...args] = rest;
  const { form, options = [] } =
    (names.includes(action) ? ACTIONS[command][action] : undefined) ??
    refuse(`unknown action ${action} for ${command}; the actions are ${names.join(', ')}`);
  const words = form.split(' ').filter(Boolean);
  const isTooMany = args.length > words.length && !form.endsWith('...]');
  if (isTooMany || args.length < words.filter((word) => !word.startsWith('[')).length)
    refuse(`the form is quorate ${command} ${action} ${form}`.trimEnd());
  for (const name of ['after', 'limit', 'ttl', 'etag', 'force']) {
    const isGiven = values[name] !== undefined;
    if (isGiven && !options.includes(name)) refuse(`--${name} is not an option of ${command} ${action}`);
    if (!isGiven && options.includes(name) && (name === 'etag' || name === 'force'))
      refuse(`${command} ${action} requires --${name}`);
  }
  return {
    command,
    ...targetWithOutput(values),
    action,
    args,
    bucket: text(values, 'bucket'),
    after: text(values, 'after'),
    limit: Number(values['limit'] ?? Infinity),
    ttlMs: values['ttl'] === undefined ? undefined : Number(values['ttl']),
    etag: text(values, 'etag'),
  };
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
