/** Builds the supervision trees of a node by asking each supervisor for its children. */
import { innerOf, pidCount, pidThread, runProcess } from '../../../runtime/internal.ts';
import { Exit, type Pid, type Self } from '../../../runtime/index.ts';
import { describeName } from './key-ids.ts';
import { Supervisor, type ChildInfo } from '../../../supervisors/index.ts';
import { within } from '../../waiting.ts';
import type { Branch, ObservedProcess } from './api-types.ts';
import { idOf, pidOf, queryProcesses } from './processes.ts';

const SUPERVISORS_MAX = 500;
/**
 * The maximum number of children in a tree. A supervisor with more than `LISTED_MAX` is only asked for their number.
 */
const CHILDREN_MAX = 50;
const LISTED_MAX = 2000;
const TIMEOUT_MS = 1000;

interface Children {
  readonly shown: readonly ChildInfo[];
  readonly all: readonly ChildInfo[];
  readonly more: number;
}

/** Returns a tree for each supervisor that is not the child of another supervisor on this node. */
export async function treesOf(self: Self, threads: readonly number[]): Promise<readonly Branch[]> {
  const { rows: supervisors } = await queryProcesses(self, threads, { kind: 'supervisors', most: SUPERVISORS_MAX });
  const children = new Map<string, Children | null>();
  const ask = async ({ id }: ObservedProcess): Promise<void> => {
    const pid = pidOf(self.nodeAtom, id);
    if (pid !== undefined) children.set(id, await childrenOf(self, pid));
  };
  await Promise.all(supervisors.map(ask));
  const pids = [...children.values()].flatMap((one) => one?.shown.flatMap(({ pid }) => pid ?? []) ?? []);
  const infos = new Map((await infosOf(self, pids)).concat(supervisors).map((row) => [row.id, row]));
  const below = new Set(
    [...children.values()].flatMap((one) => one?.all.flatMap(({ pid }) => (pid ? idOf(pid) : [])) ?? []),
  );
  const branchOf = (row: ObservedProcess, child: string | null): Branch => {
    const list = children.get(row.id);
    const { id, pid, name, runs, kind, mailbox } = row;
    return {
      ...{ id, child, pid, name, runs, kind, mailbox },
      state: list === null ? 'busy' : 'running',
      children: (list?.shown ?? []).map((one) => childBranch(one, infos, branchOf)),
      more: list?.more ?? 0,
    };
  };
  return supervisors.filter(({ id }) => !below.has(id)).map((row) => branchOf(row, null));
}

function childBranch(
  { id, pid, state, type }: ChildInfo,
  infos: ReadonlyMap<string, ObservedProcess>,
  branchOf: (row: ObservedProcess, child: string | null) => Branch,
): Branch {
  const child = id === undefined ? null : describeName(id);
  const info = pid === undefined ? undefined : infos.get(idOf(pid));
  if (info !== undefined) return branchOf(info, child);
  const kind = type === 'supervisor' ? 'supervisor' : 'process';
  const unknown = { id: null, name: null, runs: '', mailbox: 0, children: [], more: 0 };
  return { ...unknown, child, pid: pid?.toString() ?? null, kind, state };
}

/** Resolves to the children in start order, or to null if the supervisor does not reply in time. */
async function childrenOf(self: Self, supervisor: Pid): Promise<Children | null> {
  const { scheduler } = innerOf(self);
  let caller: Pid | undefined;
  const asked = runProcess(scheduler, async (own): Promise<Children> => {
    caller = own.pid;
    const { specs, active } = await Supervisor.countChildren(supervisor, { self: own });
    const count = Math.max(specs, active);
    if (count > LISTED_MAX) return { all: [], shown: [], more: count };
    const all = (await Supervisor.whichChildren(supervisor, { self: own })).reverse();
    return { all, shown: all.slice(0, CHILDREN_MAX), more: Math.max(0, all.length - CHILDREN_MAX) };
  });
  return within(
    asked.catch(() => null),
    scheduler.env,
    TIMEOUT_MS,
  ).finally(() => caller && self.exit(caller, Exit.kill));
}

/** Children on other nodes are skipped, so the tree shows only their pid. */
async function infosOf(self: Self, pids: readonly Pid[]): Promise<readonly ObservedProcess[]> {
  const byThread = new Map<number, number[]>();
  for (const pid of pids) {
    if (pid.nodeAtom !== self.nodeAtom) continue;
    const counts = byThread.get(pidThread(pid)) ?? [];
    byThread.set(pidThread(pid), [...counts, pidCount(pid)]);
  }
  const found: ObservedProcess[] = [];
  for (const [thread, counts] of byThread)
    found.push(...(await queryProcesses(self, [thread], { kind: 'some', counts })).rows);
  return found;
}
