/**
 * The read-only REPL helpers `help`, `ps()`, `tree()` and `info(pid)`. A supervisor that does not reply within a second
 * is shown without its children.
 */
import { isPid, type LocalNode, type Pid, type ProcessInfo } from '../../../runtime/index.ts';
import { BadArgumentError, describeTerm, pidThread, plainText } from '../../../runtime/internal.ts';
import { getStatus, Supervisor, type ChildInfo } from '../../../supervisors/index.ts';

const TIMEOUT_MS = 1000;

/** Lines of text that the REPL prints without quotes. */
class Listing {
  readonly lines: readonly string[];

  constructor(lines: readonly string[]) {
    this.lines = lines.map((line) => plainText(line, Infinity));
  }

  toString(): string {
    return this.lines.join('\n');
  }
}

// The method is added here, because `isolatedDeclarations` does not allow a method with a computed name in the class.
Object.defineProperty(Listing.prototype, Symbol.for('nodejs.util.inspect.custom'), {
  value(this: Listing) {
    return this.toString();
  },
});

export interface Inspection {
  /** Lists the processes of the node with their pid, name, initial call, kind, thread, mailbox length and status. */
  ps(): Promise<Listing>;
  /** Draws all supervision trees of the node, or only the tree below `root`. */
  tree(root?: Pid | string): Promise<Listing>;
  /**
   * Returns the details of a process, given its pid or registered name. Resolves to undefined if the process has
   * exited.
   */
  info(process: Pid | string): Promise<DetailedInfo | undefined>;
}

export interface DetailedInfo extends ProcessInfo {
  readonly thread: number;
  /** The state, if the process is a server and replied in time. */
  readonly state?: unknown;
}

export function createInspection(node: LocalNode): Inspection {
  const find = (given: Pid | string): Pid => {
    const pid = typeof given === 'string' ? node.whereis(given) : given;
    if (isPid(pid)) return pid;
    throw new BadArgumentError(
      `No process is registered as ${String(given)} on this node. Pass a pid or a name from ps().`,
    );
  };
  return {
    ps: async () => new Listing(listProcesses(await node.processes())),
    tree: async (root) => new Listing(await drawTrees(node, root === undefined ? undefined : find(root))),
    info: (given) => describeProcess(node, find(given)),
  };
}

const HEADINGS = ['pid', 'name', 'initial call', 'kind', 'thread', 'mailbox', 'status'];

function listProcesses(infos: readonly ProcessInfo[]): string[] {
  const sorted = [...infos].sort((a, b) => pidThread(a.pid) - pidThread(b.pid) || a.pid.id - b.pid.id);
  const rows = sorted.map((info) => [
    info.pid.toString(),
    info.registeredName?.name ?? '',
    info.initialCall,
    info.kind,
    String(pidThread(info.pid)),
    String(info.messageQueueLen),
    info.status,
  ]);
  const widths = HEADINGS.map((heading, i) => Math.max(heading.length, ...rows.map((row) => row[i]?.length ?? 0)));
  return [HEADINGS, ...rows].map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

interface Branch {
  readonly label: string;
  readonly children: readonly Branch[];
}

async function drawTrees(node: LocalNode, root: Pid | undefined): Promise<string[]> {
  const infos = new Map((await node.processes()).map((info) => [info.pid.key, info]));
  const children = new Map<string, readonly ChildInfo[] | null>();
  const supervisors = [...infos.values()].filter(({ kind }) => kind === 'supervisor');
  await Promise.all(supervisors.map(async ({ pid }) => children.set(pid.key, await childrenOf(node, pid))));
  const supervised = new Set([...children.values()].flatMap((list) => (list ?? []).map(({ pid }) => pid?.key)));
  const roots =
    root === undefined ? supervisors.filter(({ pid }) => !supervised.has(pid.key)).map(({ pid }) => pid) : [root];
  const branchOf = (pid: Pid, prefix = ''): Branch => {
    const info = infos.get(pid.key);
    const list = children.get(pid.key);
    const busy = list === null ? ' (busy)' : '';
    return {
      label: `${prefix}${describeInfo(pid, info)}${busy}`,
      children: (list ?? []).map((child) => {
        const id = `${typeof child.id === 'string' ? child.id : describeTerm(child.id)}: `;
        return child.pid === undefined ? { label: id + child.state, children: [] } : branchOf(child.pid, id);
      }),
    };
  };
  return roots.length === 0 ? ['no supervisors'] : roots.flatMap((pid) => draw(branchOf(pid), '', ''));
}

/** Resolves to the children in start order, or to null if the supervisor does not reply in time. */
async function childrenOf(node: LocalNode, supervisor: Pid): Promise<readonly ChildInfo[] | null> {
  const asked = node.run((self) => Supervisor.whichChildren(supervisor, { self }));
  const timeout = node.run((self) => self.receive({ timeoutMs: TIMEOUT_MS, otherwise: null }));
  const list = await Promise.race([asked.catch(() => null), timeout]);
  return list === null ? null : [...(list as readonly ChildInfo[])].reverse();
}

function describeInfo(pid: Pid, info: ProcessInfo | undefined): string {
  const name = info?.registeredName === undefined ? '' : ` ${info.registeredName.name}`;
  const queue = info !== undefined && info.messageQueueLen > 0 ? ` (${info.messageQueueLen} messages)` : '';
  return `${info?.initialCall ?? 'process'}${name} ${pid.toString()}${queue}`;
}

function draw({ label, children }: Branch, first: string, rest: string): string[] {
  const below = children.flatMap((child, i) => {
    const isLast = i === children.length - 1;
    return draw(child, `${rest}${isLast ? '└─ ' : '├─ '}`, `${rest}${isLast ? '   ' : '│  '}`);
  });
  return [first + label, ...below];
}

async function describeProcess(node: LocalNode, pid: Pid): Promise<DetailedInfo | undefined> {
  const info = await node.processInfo(pid);
  if (info === undefined) return undefined;
  const detailed = { ...info, thread: pidThread(pid) };
  if (info.kind !== 'server') return detailed;
  const status = await node.run((self) => getStatus(pid, { self, timeoutMs: TIMEOUT_MS })).catch(() => null);
  return status === null ? detailed : { ...detailed, state: status.state };
}

const HELP_ROWS: readonly (readonly [code: string, what: string])[] = [
  ['put("apple", 1)', 'writes a write-once key and returns the value that won'],
  ['get("apple"), keys()', 'reads a key; lists all keys'],
  ['kv.set("n", 1)', 'writes a mutable key; kv also has get, update, compareAndSet, delete, list, watch'],
  ['quorate.status', 'shows the members, the quorum and current problems'],
  ['ps(), tree(), info(pid)', 'inspects the processes of this node'],
  ['spawn(async (self) => ...)', 'starts a process; self() returns the process of this shell'],
  ['.help, .exit', 'REPL commands; Ctrl-C interrupts running code'],
];

/** Lists the most useful functions, followed by the names of all `bindings`. */
export function createHelp(bindings: Readonly<Record<string, unknown>>): Listing {
  const width = Math.max(...HELP_ROWS.map(([code]) => code.length)) + 2;
  const names = Object.keys(bindings).sort((a, b) => a.localeCompare(b));
  return new Listing([...HELP_ROWS.map(([code, what]) => code.padEnd(width) + what), '', ...wrap(names)]);
}

function wrap(names: readonly string[]): string[] {
  const lines = ['Globals:'];
  for (const name of names) {
    const last = lines.at(-1) as string;
    if (last.length + name.length > 100) lines.push(`  ${name}`);
    else lines[lines.length - 1] = `${last} ${name}`;
  }
  return lines;
}
