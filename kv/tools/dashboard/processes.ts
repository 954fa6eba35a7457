/**
 * Queries on the processes of a node. Each thread filters and sorts its own processes, so a node with 100,000 processes
 * sends only a page of rows per thread.
 */
import {
  describeValue,
  innerOf,
  makePid,
  nameAtom,
  pidCount,
  pidThread,
  sameRef,
  tuple3,
  type LocalProcess,
} from '../../../runtime/internal.ts';
import { isTagged, type Atom, type Pid, type Ref, type Self } from '../../../runtime/index.ts';
import type { ObservedProcess, ProcessResponse } from './api-types.ts';
import { sizeOf } from './size-of.ts';

export type Order = 'mailbox' | 'memory';

export type ProcessQuery =
  /** The `most` processes with the longest mailbox or the most memory, among those that match `find`. */
  | { readonly kind: 'top'; readonly by: Order; readonly find: string; readonly most: number }
  | { readonly kind: 'supervisors'; readonly most: number }
  /** The live processes with these per-thread serial numbers. */
  | { readonly kind: 'some'; readonly counts: readonly number[] }
  | { readonly kind: 'one'; readonly count: number };

export interface ProcessRows<T = ObservedProcess> {
  /** The number of matching processes, including those that are not in `rows`. */
  readonly total: number;
  readonly rows: readonly T[];
}

const MODULE: string = new URL('./processes.js', import.meta.url).href;
const COUNTED: Atom = nameAtom('$counted');
const TIMEOUT_MS = 1000;
const TEXT_MAX = 4000;
const LIST_MAX = 20;

/** The id of a process in the API: its thread, its serial number on that thread, and the incarnation of its node. */
export function idOf(pid: Pid): string {
  return `${pidThread(pid)}.${pidCount(pid)}.${pid.creation}`;
}

/** The inverse of `idOf`. Returns undefined for a malformed id. */
export function pidOf(node: Atom, id: string): Pid | undefined {
  const [, thread, count, creation] = /^(\d{1,4})\.(\d{1,16})\.(\d{1,10})$/.exec(id) ?? [];
  return creation === undefined ? undefined : makePid(node, Number(creation), Number(thread), Number(count));
}

/** Runs a query on the given threads of this node. A thread that does not reply within a second is left out. */
export async function queryProcesses<T = ObservedProcess>(
  self: Self,
  threads: readonly number[],
  query: ProcessQuery,
): Promise<ProcessRows<T>> {
  const found: ProcessRows<T>[] = [];
  const own = pidThread(self.pid);
  if (threads.includes(own)) found.push(count(innerOf(self).scheduler.processes(), query) as ProcessRows<T>);
  const others = threads.filter((thread) => thread !== own);
  const ref = self.makeRef();
  for (const thread of others)
    self.spawn(MODULE, 'countHere', [self.pid, ref, query], { thread }).catch(() => undefined);
  const { env } = innerOf(self).scheduler;
  const deadline = env.now() + TIMEOUT_MS;
  const isAnswer = (message: unknown): message is readonly unknown[] =>
    isTagged(message, COUNTED, 3) && sameRef(message[1] as Ref, ref);
  for (let left = others.length; left > 0; left--) {
    const timeoutMs = Math.max(0, deadline - env.now());
    const answer = await self.receive(isAnswer, { timeoutMs, otherwise: null });
    if (answer === null) break;
    found.push(answer[2] as ProcessRows<T>);
  }
  return { total: found.reduce((sum, { total }) => sum + total, 0), rows: found.flatMap(({ rows }) => rows) };
}

/** Runs as a process on each queried thread. It is spawned by its exported name. */
export function countHere(self: Self, caller: Pid, ref: Ref, query: ProcessQuery): void {
  self.send(caller, tuple3(COUNTED, ref, count(innerOf(self).scheduler.processes(), query)));
}

function count(processes: Iterable<LocalProcess>, query: ProcessQuery): ProcessRows {
  const all = [...processes].filter(filterFor(query));
  if (query.kind === 'one') return { total: all.length, rows: all.map(detailOf) };
  if (query.kind !== 'top') {
    const most = query.kind === 'some' ? query.counts.length : query.most;
    return { total: all.length, rows: all.slice(0, most).map((one) => rowOf(one, 0)) };
  }
  const rows = query.find === '' ? groupSimilar(all) : all.map((one) => rowOf(one, bytesOf(one)));
  const weight = (row: ObservedProcess): number => (query.by === 'mailbox' ? row.mailbox : row.bytes);
  rows.sort((a, b) => weight(b) - weight(a));
  return { total: all.length, rows: rows.slice(0, query.most) };
}

/** Merges similar processes into one row, so that thousands of idle workers do not hide all other processes. */
function groupSimilar(all: readonly LocalProcess[]): ObservedProcess[] {
  const rows: ObservedProcess[] = [];
  const places = new Map<string, number>();
  for (const one of all) {
    const row = rowOf(one, bytesOf(one));
    const isSimilar = row.mailbox === 0 && innerOf(one).registeredName === undefined;
    const place = isSimilar ? places.get(row.runs) : undefined;
    const known = place === undefined ? undefined : rows[place];
    if (place !== undefined && known !== undefined)
      rows[place] = { ...known, name: null, bytes: known.bytes + row.bytes, groupSize: known.groupSize + 1 };
    else {
      if (isSimilar) places.set(row.runs, rows.length);
      rows.push(row);
    }
  }
  return rows;
}

function filterFor(query: ProcessQuery): (process: LocalProcess) => boolean {
  switch (query.kind) {
    case 'top': {
      const find = query.find.toLowerCase();
      return (one) => find === '' || `${nameOf(one) ?? ''} ${runsOf(one)} ${one.pid}`.toLowerCase().includes(find);
    }
    case 'supervisors':
      return ({ server }) => server?.kind === 'supervisor';
    case 'some': {
      const counts = new Set(query.counts);
      return (one) => counts.has(one.count);
    }
    case 'one':
      return (one) => one.count === query.count;
  }
}

const nameOf = (process: LocalProcess): string | null =>
  innerOf(process).registeredName?.name ?? process.server?.label ?? null;
const runsOf = ({ server, start }: LocalProcess): string =>
  server?.name ?? (start.name === '' ? 'anonymous' : start.name);

function bytesOf(process: LocalProcess): number {
  let bytes = process.server?.state == null ? 0 : sizeOf(process.server.state);
  // The messages in a mailbox are usually similar, so the size is extrapolated from the first few.
  let sampled = 0;
  let mailBytes = 0;
  for (let mail = process.mailFirst; mail !== null && sampled < 8; mail = mail.next, sampled++)
    mailBytes += sizeOf(mail.message);
  if (sampled > 0) bytes += Math.round((mailBytes / sampled) * process.mailCount);
  return bytes;
}

function rowOf(process: LocalProcess, bytes: number): ObservedProcess {
  const { pid, server, mailCount, waiting } = process;
  return {
    node: pid.node,
    id: idOf(pid),
    pid: pid.toString(),
    name: nameOf(process),
    runs: runsOf(process),
    kind: server?.kind ?? 'process',
    thread: pidThread(pid),
    mailbox: mailCount,
    isWaiting: waiting,
    bytes,
    groupSize: 1,
  };
}

function detailOf(process: LocalProcess): ProcessResponse {
  const { messages, links, monitors, monitoredBy, trapExit } = process.info();
  const some = (list: readonly unknown[], total = list.length): string[] => [
    ...list.slice(0, LIST_MAX).map((one) => describeValue(one, 200)),
    ...(total > LIST_MAX ? [`and ${total - LIST_MAX} more`] : []),
  ];
  return {
    ...rowOf(process, bytesOf(process)),
    state: process.server === null ? null : describeValue(process.server.state, TEXT_MAX),
    messages: some(messages, process.mailCount),
    links: some(links),
    monitors: some(monitors),
    monitoredBy: some(monitoredBy),
    trapsExits: trapExit,
    isInternal: process.isInternal,
  };
}
