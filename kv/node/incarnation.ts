/**
 * Describes this incarnation of the node in its lease, and proves that the incarnations of other nodes have ended
 * (PROTOCOL.md, 10.4).
 */
import { readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { hostOf, isLoopback, placeholderPid, realEnv, type Scheduler } from '../../runtime/internal.ts';
import type { Incarnation } from '../coordination/leases/lease.ts';
import { isCount, isString, object, orNull } from '../servers/shape.ts';
import { memberIdAt } from '../storage/replica.ts';

interface Description {
  readonly node: string;
  /** The node name and the id of its data directory. */
  readonly member: string | null;
  readonly creation: number;
  /** Identifies the table of OS processes; null unless the node's name is a loopback address. */
  readonly processTable: string | null;
  readonly osPid: number;
  /** It is only displayed. */
  readonly host?: string;
}

const isDescription = object({
  node: isString,
  member: orNull(isString),
  creation: isCount,
  processTable: orNull(isString),
  osPid: isCount,
});

/**
 * Returns the `Incarnation` with which this node describes itself and detects that another node's OS process has ended.
 *
 * With `leavesChildren`, work under the node's locks can outlive its OS process, so the end of that process proves
 * nothing. `isNeighbor` must confirm that a node with a loopback name is on this machine, because two machines can
 * describe their process tables alike. The default suits a cluster whose nodes must all be connected.
 */
export function incarnationAt(
  at: Scheduler,
  leavesChildren: boolean,
  isNeighbor = (_node: string): boolean => true,
): Incarnation {
  const node = at.nodeName.name;
  const processTable = at.env === realEnv && isLoopback(hostOf(node)) ? describeProcessTable() : null;
  const describe = (): Description => {
    const id = memberIdAt(at);
    const member = id === null ? null : `${node} ${id}`;
    return {
      node,
      member,
      creation: placeholderPid(at).creation,
      processTable: leavesChildren ? null : processTable,
      osPid: at.env === realEnv ? process.pid : 0,
      ...(at.env === realEnv && { host: hostname() }),
    };
  };
  const hasEnded = (described: unknown): boolean => {
    if (!isDescription(described)) return false;
    const [other, own] = [described as Description, describe()];
    // Only one node at a time can lock a data directory.
    if (own.member !== null && other.member === own.member) return other.creation !== own.creation;
    return (
      processTable !== null && other.processTable === processTable && isNeighbor(other.node) && !isRunning(other.osPid)
    );
  };
  return { describe, hasEnded, osProcessOf: osProcessIn };
}

/** Where the node of a lease runs, or null if its description does not say. */
export function osProcessIn(described: unknown): { readonly host: string; readonly pid: number } | null {
  const { host, osPid: pid } = isDescription(described) ? (described as Description) : { host: null, osPid: 0 };
  return typeof host === 'string' ? { host, pid } : null;
}

/** Includes the pid namespace, because containers may share a loopback interface without sharing process ids. */
function describeProcessTable(): string | null {
  try {
    return process.platform === 'linux' ? `${hostname()} ${readlinkSync('/proc/self/ns/pid')}` : hostname();
  } catch {
    return null;
  }
}

function isRunning(osPid: number): boolean {
  try {
    return process.kill(osPid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}
