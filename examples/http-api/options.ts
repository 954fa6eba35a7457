/** Parses and validates the command line before anything starts. The parser and the usage text share one table. */
import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { defaultDataDir } from 'quorate';

export interface ServeOptions {
  /** The name of this node, in the form `name@host`. */
  readonly name: string;
  readonly cookie: string;
  /** The address to listen on, for HTTP clients and for the other nodes. */
  readonly host: string;
  readonly port: number;
  /** If this is undefined, quorate derives the peers n1 to n<cluster size> from the name. */
  readonly peers: readonly string[] | undefined;
  readonly clusterSize: number;
  readonly dataDir: string;
  /** The timeout of one store operation. */
  readonly timeoutMs: number;
}

export type Command = { readonly kind: 'help' } | { readonly kind: 'serve'; readonly options: ServeOptions };

/** An invalid command line. */
export class UsageError extends Error {}

const NODE_NAME = /^[\w.-]+@[\w.-]+$/;

const OPTIONS = {
  name: { type: 'string', value: 'NAME', about: 'the name of this node, such as n1@127.0.0.1 (required)' },
  cookie: {
    type: 'string',
    value: 'TEXT',
    about: 'the shared secret of the cluster (required unless QUORATE_COOKIE is set)',
  },
  port: { type: 'string', value: 'PORT', about: 'the HTTP port (default: 8080)' },
  host: { type: 'string', value: 'HOST', about: 'the address for HTTP and for the other nodes (default: 127.0.0.1)' },
  'cluster-size': { type: 'string', value: 'N', about: 'the number of voters (default: 3)' },
  peers: {
    type: 'string',
    value: 'NAMES',
    about: 'the initial members, separated by commas, the same on all nodes (default: n1 to n<cluster size>)',
  },
  'data-dir': {
    type: 'string',
    value: 'DIR',
    about: 'the data directory (default: in ~/.local/state, by name and cookie)',
  },
  'timeout-ms': { type: 'string', value: 'MS', about: 'the timeout of a store operation (default: 5000)' },
  help: { type: 'boolean', value: '', about: 'print this help' },
} as const;

/** @throws UsageError */
export function parseCommand(args: readonly string[]): Command {
  const values = parseValues(args);
  if (values.help === true) return { kind: 'help' };
  const name = nodeName('name', values.name ?? missing('name', 'n1@127.0.0.1'));
  const cookie = values.cookie ?? process.env['QUORATE_COOKIE'] ?? missing('cookie', 'SECRET');
  if (!/^[\x21-\x7e]{1,255}$/.test(cookie)) throw new UsageError('--cookie must be 1 to 255 visible ASCII characters');
  const clusterSize = wholeNumber('cluster-size', values['cluster-size'] ?? '3', 1, 31);
  return {
    kind: 'serve',
    options: {
      name,
      cookie,
      host: values.host ?? '127.0.0.1',
      port: wholeNumber('port', values.port ?? '8080', 0, 65_535),
      peers: values.peers?.split(',').map((peer) => nodeName('peers', peer.trim())),
      clusterSize,
      dataDir: values['data-dir'] ?? dataDirectory(name, cookie),
      timeoutMs: wholeNumber('timeout-ms', values['timeout-ms'] ?? '5000', 1, 600_000),
    },
  };
}

/** The path depends on the cookie, because another cookie means another cluster, which must not reuse this data. */
function dataDirectory(name: string, cookie: string): string {
  const cluster = createHash('sha256').update(cookie).digest('hex').slice(0, 12);
  return join(dirname(defaultDataDir(name)), 'http-api', cluster, encodeURIComponent(name));
}

function parseValues(args: readonly string[]): ReturnType<typeof parseTable> {
  try {
    return parseTable(args);
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

// The return type is derived from `OPTIONS`.
function parseTable(args: readonly string[]): Partial<Record<Exclude<keyof typeof OPTIONS, 'help'>, string>> & {
  readonly help?: boolean;
} {
  return parseArgs({ args: [...args], options: OPTIONS, strict: true }).values;
}

function missing(option: string, example: string): never {
  throw new UsageError(`--${option} is required, for example --${option} ${example}`);
}

function wholeNumber(option: string, text: string, least: number, most: number): number {
  const fits = /^\d{1,9}$/.test(text) && Number(text) >= least && Number(text) <= most;
  if (!fits) throw new UsageError(`--${option} must be a whole number from ${least} to ${most}, not '${text}'`);
  return Number(text);
}

function nodeName(option: string, text: string): string {
  if (!NODE_NAME.test(text)) throw new UsageError(`--${option}: '${text}' is not a node name like n1@127.0.0.1`);
  return text;
}

export function usage(): string {
  const rows = Object.entries(OPTIONS).map(([name, { value, about }]) => [`--${name} ${value}`.trim(), about] as const);
  const width = Math.max(...rows.map(([left]) => left.length));
  return [
    'Usage: npm run -s example -- http-api --name NAME --cookie TEXT [options]',
    '',
    'A node of a cluster with a web API: PUT and GET /kv/KEY, PUT and GET /cas/KEY, GET /healthz.',
    '',
    'Options:',
    ...rows.map(([left, about]) => `  ${left.padEnd(width)}  ${about}`),
    '',
  ].join('\n');
}
