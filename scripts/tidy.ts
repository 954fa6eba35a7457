/**
 * The repository rules that can be checked on plain text, as a pure function from a file to its problems. Rules that
 * need a parser, such as function length, banned calls and import cycles, are in oxlint.json.
 */
import { dirname, join } from 'node:path/posix';

export const LINE_CHARACTERS_MAX = 160;
/** Prettier does not wrap comments. Tables in comments are exempt from this limit. */
export const COMMENT_CHARACTERS_MAX = 120;

interface Rule {
  readonly name: string;
  readonly applies: (path: string) => boolean;
  /** Returns the problem with a line, or undefined if there is none. */
  readonly check: (line: string, path: string) => string | undefined;
}

const isCode = (path: string): boolean => /\.(?:ts|mjs)$/.test(path);
export const isLayer = (path: string): boolean => /^(?:runtime|supervisors|kv)\/.*\.ts$/.test(path);

/** Returns a rule that reports each line that matches the pattern. */
function forbid(name: string, pattern: RegExp, applies: (path: string) => boolean, instead: string): Rule {
  return {
    name,
    applies,
    check: (line) => {
      const found = pattern.exec(line)?.[0];
      return found === undefined ? undefined : `${JSON.stringify(found)}: ${instead}`;
    },
  };
}

/** The directories of each layer, lowest first. Each may import the directories before it. */
const LAYERS: Readonly<Record<string, string>> = {
  runtime: 'io term erlang codec transport dist process thread node',
  supervisors: 'start server registry state-machine supervisor task application',
  kv: 'paxos servers calls storage membership bucket backends store coordination shards actors node tools index.ts',
};
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(
    Object.entries(LAYERS).flatMap(([layer, names]) => {
      const directories = names.split(' ').map((name) => `${layer}/${name}`);
      return directories.map((directory, i) => [directory, directories.slice(0, i)]);
    }),
  ),
  // These directories have stricter rules than their position implies.
  'runtime/transport': ['runtime/term'],
  'runtime/process': ['runtime/term', 'runtime/codec'],
  'runtime/thread': ['runtime/term', 'runtime/codec', 'runtime/process', 'runtime/transport'],
  'kv/servers': [],
  'kv/calls': ['kv/servers'],
};
const SHARED_MODULES =
  /^runtime\/(?!index\.|internal\.)[\w-]+\.ts$|^supervisors\/(?:atoms|errors|log-messages)\.ts$|^kv\/(?!index\.)[\w-]+\.ts$/;

/** Returns the first two segments of a path, such as `kv/bucket`. */
const directoryOf = (path: string): string => path.split('/', 2).join('/');

/** The repository path of the file that a line imports, if the import is relative. */
function importedPath(line: string, path: string): string | undefined {
  const specifier = /\b(?:from|import) ?\(?'(\.[^']+)'/.exec(line)?.[1];
  return specifier === undefined ? undefined : join(dirname(path), specifier);
}

function checkRuntimeImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  if (target === undefined || !/^runtime\/(?!(?:index|erlang\/index|internal|environment)\.ts$)/.test(target))
    return undefined;
  return `${target}: import public names from runtime/index.ts and all others from runtime/internal.ts`;
}

/** Coordination must run on every backend, so it knows the `Registers` interface and nothing behind it. */
function checkCoordinationImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  const allowed = [
    /^(?:runtime|supervisors|kv\/(?:coordination|shards|actors|servers|calls))\//,
    /^kv\/(?:backends\/(?:registers|thread-registers|follower)|bucket\/names|store\/fence)\.ts$/,
    SHARED_MODULES,
  ];
  if (target === undefined || allowed.some((pattern) => pattern.test(target))) return undefined;
  return `${target}: coordination and actors may use only the Registers interface of kv/backends/registers.ts`;
}

/** The REPL of the CLI offers the whole public API. The entry point does not import the CLI, so this is no cycle. */
export function isReplImport(path: string, target: string): boolean {
  return path === 'kv/tools/cli/session.ts' && target === 'kv/index.ts';
}

/** Checks the order of directories within a layer. The compiler checks the order of the layers. */
function checkImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  if (target === undefined || isReplImport(path, target)) return undefined;
  const [from, to] = [directoryOf(path), directoryOf(target)];
  const isInOtherLayer = dirname(from) !== dirname(to);
  if (isInOtherLayer || to === from || SHARED_MODULES.test(target) || MAY_IMPORT[from]?.includes(to) === true)
    return undefined;
  return `${from} may not import ${target}; see ARCHITECTURE.md`;
}

// The words are split, so that this file does not match its own rule.
const MARKERS = new RegExp(`\\b(?:${['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX', 'HA' + 'CK'].join('|')})\\b`);

const RULES: readonly Rule[] = [
  forbid('leftover', MARKERS, () => true, 'do it now, or open an issue'),
  forbid('only', /\.only\(|\bonly: true/, isCode, 'it would hide all other tests'),
  forbid(
    'machine-path',
    /(?<![\w.~-])\/(?:home|Users|root|work)\/[\w.]/,
    () => true,
    'use a path that does not depend on the machine',
  ),
  forbid(
    'registry',
    /https?:\/\/(?!registry\.npmjs\.org\/)[^/\s"']*registry[^/\s"']*/,
    () => true,
    'use the public registry',
  ),
  forbid('clock', /\bnew Date\(\)/, (path) => isLayer(path) && path !== 'runtime/env.ts', 'use env.systemTime()'),
  forbid(
    'instanceof',
    /\binstanceof (?:Pid|Ref|Atom)\b/,
    (path) => isLayer(path) && !/^runtime\/term\/(?:pid|ref|atom)\.ts$/.test(path),
    'instanceof also accepts derived objects; use isPid, isRef or isAtom',
  ),
  forbid(
    'export-star',
    /^export \* from/,
    (path) => /(?:index|internal)\.ts$/.test(path),
    'list the exported names explicitly',
  ),
  { name: 'import-order', applies: (path) => directoryOf(path) in MAY_IMPORT, check: checkImport },
  {
    name: 'backend',
    applies: (path) => /^kv\/(?:coordination|shards|actors)\//.test(path),
    check: checkCoordinationImport,
  },
  { name: 'runtime-import', applies: (path) => /^(?:supervisors|kv)\/.*\.tsx?$/.test(path), check: checkRuntimeImport },
  {
    name: 'line-length',
    // A message stays on one line, so that a search for its text finds it.
    applies: (path) => isCode(path) && !/\/(?:error|log)-messages\.ts$/.test(path),
    check: (line) => (line.length > LINE_CHARACTERS_MAX ? `${line.length} characters` : undefined),
  },
  {
    name: 'comment-length',
    applies: isCode,
    check: (line) =>
      line.length > COMMENT_CHARACTERS_MAX && /^\s*(?:\/\/|\/\*\*?|\*) (?!\|)/.test(line)
        ? `${line.length} characters`
        : undefined,
  },
];

/** Returns the problems of one file, each as `path:line: rule: message`. */
export function findProblems(path: string, text: string): string[] {
  const lines = text.split('\n');
  const problems: string[] = [];
  for (const rule of RULES) {
    if (!rule.applies(path)) continue;
    lines.forEach((line, index) => {
      const problem = rule.check(line, path);
      if (problem !== undefined) problems.push(`${path}:${index + 1}: ${rule.name}: ${problem}`);
    });
  }
  const isEmptyModule = text.trim() === 'export {};';
  if (isLayer(path) && !isEmptyModule && !/^(?:#!.*\n)?\/\*\*/.test(text)) {
    problems.push(`${path}:1: header: begin with a comment that states the purpose of the file`);
  }
  return problems;
}
