/**
 * What the repository asks of every text in it, as a pure function from path and text to complaints. Rules that need to
 * understand the code (functions over 70 lines, banned calls, import cycles) are the linter's, see oxlint.json; here
 * are those that plain text tells.
 */
import { dirname, join } from 'node:path/posix';

export const LINE_CHARACTERS_MAX = 160;
/** Of prose, which nobody formats but people; tables may be wider. */
export const COMMENT_CHARACTERS_MAX = 120;

interface Rule {
  readonly name: string;
  readonly applies: (path: string) => boolean;
  /** What is wrong with a line of that file, or undefined. */
  readonly check: (line: string, path: string) => string | undefined;
}

const isCode = (path: string): boolean => /\.(?:ts|mjs)$/.test(path);
export const isLayer = (path: string): boolean => /^(?:runtime|supervisors|kv)\/.*\.ts$/.test(path);

/** A rule that complains about each line in which the pattern is found. */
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

/** The folders of a floor from below: each may know those before it. */
const FLOORS: Readonly<Record<string, string>> = {
  runtime: 'io term erlang codec transport dist process thread node',
  supervisors: 'start server registry state-machine supervisor task application',
  kv: 'paxos common storage membership bucket store backends coordination node index.ts tools',
};
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(
    Object.entries(FLOORS).flatMap(([floor, names]) => {
      const folders = names.split(' ').map((name) => `${floor}/${name}`);
      return folders.map((folder, i) => [folder, folders.slice(0, i)]);
    }),
  ),
  // These know less than they might.
  'runtime/transport': ['runtime/term'],
  'runtime/process': ['runtime/term', 'runtime/codec'],
  'runtime/thread': ['runtime/term', 'runtime/codec', 'runtime/process', 'runtime/transport'],
  'kv/common': [],
};
const FOR_ALL =
  /^runtime\/(?!index\.|internal\.)[\w-]+\.ts$|^supervisors\/(?:atoms|errors|log-messages)\.ts$|^kv\/(?:errors|hash|key|key-map|sets)\.ts$/;

/** `kv/bucket` of whatever lies in it. */
const folderOf = (path: string): string => path.split('/', 2).join('/');

/** The repository path of the file that a line imports, if the import is relative. */
function importedPath(line: string, path: string): string | undefined {
  const specifier = /\b(?:from|import) ?\(?'(\.[^']+)'/.exec(line)?.[1];
  return specifier === undefined ? undefined : join(dirname(path), specifier);
}

function checkRuntimeImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  if (target === undefined || !/^runtime\/(?!(?:index|erlang\/index|internal)\.ts$)/.test(target)) return undefined;
  return `${target}: import public names from runtime/index.ts and all others from runtime/internal.ts`;
}

/** Coordination must run on every backend, so it knows the `Registers` interface and nothing behind it. */
function checkCoordinationImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  const allowed =
    /^(?:runtime|supervisors|kv\/(?:coordination|common))\/|^kv\/(?:backends\/registers|store\/fence)\.ts$/;
  if (target === undefined || allowed.test(target) || FOR_ALL.test(target)) return undefined;
  return `${target}: kv/coordination may use only the Registers interface of kv/backends/registers.ts`;
}

/** Checks the order of directories within a layer. The compiler checks the order of the layers. */
function checkImport(line: string, path: string): string | undefined {
  const target = importedPath(line, path);
  if (target === undefined) return undefined;
  const [from, to] = [folderOf(path), folderOf(target)];
  const isOfOtherFloor = dirname(from) !== dirname(to);
  if (isOfOtherFloor || to === from || FOR_ALL.test(target) || MAY_IMPORT[from]?.includes(to) === true)
    return undefined;
  return `${from} may not know ${target}, see ARCHITECTURE.md`;
}

// Spelled in halves, so that this file does not complain about itself.
const MARKERS = new RegExp(`\\b(?:${['TO' + 'DO', 'FIX' + 'ME', 'X' + 'XX', 'HA' + 'CK'].join('|')})\\b`);

const RULES: readonly Rule[] = [
  forbid('leftover', MARKERS, () => true, 'do it now, or open an issue'),
  forbid('only', /\.only\(|\bonly: true/, isCode, 'it would hide all other tests'),
  forbid('machine-path', /(?<![\w.~-])\/(?:home|Users|root|work)\/[\w.]/, () => true, 'the path of one machine'),
  forbid('registry', /https?:\/\/(?!registry\.npmjs\.org\/)[^/\s"']*registry[^/\s"']*/, () => true, 'a private host'),
  forbid('clock', /\bnew Date\(\)/, (path) => isLayer(path) && path !== 'runtime/env.ts', 'use env.systemTime()'),
  forbid(
    'heirs',
    /\binstanceof (?:Pid|Ref|Atom)\b/,
    (path) => isLayer(path) && !/^runtime\/term\/(?:pid|ref|atom)\.ts$/.test(path),
    'what only inherits from one passes too: use isPid, isRef or isAtom',
  ),
  forbid(
    'export-star',
    /^export \* from/,
    (path) => /(?:index|internal)\.ts$/.test(path),
    'list the names, each is a decision',
  ),
  { name: 'arrow', applies: (path) => folderOf(path) in MAY_IMPORT, check: checkImport },
  { name: 'backend', applies: (path) => folderOf(path) === 'kv/coordination', check: checkCoordinationImport },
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

/** Complaints about one file, each as `path:line: rule: what`. */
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
    problems.push(`${path}:1: header: begin with a comment that says what the file is for`);
  }
  return problems;
}
