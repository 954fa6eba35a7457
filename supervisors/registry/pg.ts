/**
 * Process groups across the cluster: any process joins any group on its own node, every node knows all members, and
 * members go with their process or their node. Memberships are eventually consistent: right after a join other nodes
 * may not know of it yet.
 *
 * A scope is a process with a name, by default `pg`; scopes of that name on connected nodes keep each other informed in
 * the protocol of OTP's `pg`, so that Erlang's `pg:join`, `pg:get_members` and `pg:monitor` see our members and the
 * reverse. A hidden node (our default) is not discovered by Erlang's scope, but is by ours as soon as the nodes are
 * connected; an Erlang scope that starts later than that is found when the nodes connect anew.
 *
 * Source: OTP 25, pg(3).
 */
import { definedOf, innerOf, invalidType, nameAtom, tuple2, tuple3, unwrapSelf } from '../../runtime/internal.ts';
import { isPid, isRef, type Atom, type Pid, type Ref, type Self } from '../../runtime/index.ts';

import { otpError } from '../errors.ts';
import { callRegistry } from './call-registry.ts';
import { inProcess, requireCaller, type CallerOptions } from '../start/caller.ts';
import type { ChildOptions, ChildSpec } from '../start/child-spec.ts';
import { PgServer } from './pg-server.ts';
import type { StartOptions } from '../start/start.ts';
import { stopServer } from '../server/system.ts';
import { markOf, noteAsked } from '../server/answer.ts';
import { OK } from '../atoms.ts';

export interface PgOptions extends CallerOptions {
  /** Default `pg`. */
  readonly scope?: string | Atom;
}

const DEFAULT_SCOPE = 'pg';
const NODE_MISMATCH: Atom = nameAtom('nolocal');

/**
 * Groups of processes, the same on all nodes that run the scope.
 *
 * ```ts
 * await Pg.join('workers', self.pid);
 * for (const pid of await Pg.getMembers('workers')) send(pid, 'work');
 * ```
 */
export class Pg {
  /**
   * Starts a scope, linked to the caller. Resolves to the scope's process when it can be used; there is no time-out
   * unless `timeoutMs` is given.
   *
   * ```ts
   * await Pg.startLink();
   * ```
   *
   * @throws StartError (rejects) `already_started`
   */
  static startLink(scope: string | Atom = DEFAULT_SCOPE, options: Omit<StartOptions, 'name'> = {}): Promise<Pid> {
    return PgServer.startLink(scope, { ...options, name: scope });
  }

  /**
   * The spec of a scope as a child.
   *
   * ```ts
   * const children = [Pg.childSpec(), Worker.childSpec(1)];
   * ```
   */
  static childSpec(scope: string | Atom = DEFAULT_SCOPE, options: Omit<ChildOptions, 'name'> = {}): ChildSpec {
    return PgServer.childSpec(scope, { id: scope, ...definedOf(options), name: scope });
  }

  /**
   * Adds processes of this node to a group; one that joins twice has to leave twice.
   *
   * @throws `badarg` for processes of other nodes
   */
  static async join(
    group: unknown,
    processes: Pid | Self | readonly (Pid | Self)[],
    options?: PgOptions,
  ): Promise<void> {
    const pids = Array.isArray(processes) ? processes.map(unwrapSelf) : unwrapSelf(processes);
    const answer = await ask(options, tuple3(nameAtom('join_local'), group, pids));
    if (answer === OK) return;
    throw answer === NODE_MISMATCH
      ? otpError('join_remote', {})
      : invalidType('Pg.join', 'pids', 'a pid or an array of pids', pids);
  }

  /**
   * Takes processes out of a group, once each. False when none of them was in it. Looks through the group or through
   * the groups of the process, whichever are fewer.
   *
   * @throws `badarg`
   */
  static async leave(
    group: unknown,
    processes: Pid | Self | readonly (Pid | Self)[],
    options?: PgOptions,
  ): Promise<boolean> {
    const pids = Array.isArray(processes) ? processes.map(unwrapSelf) : unwrapSelf(processes);
    if (![pids].flat().every(isPid)) throw invalidType('Pg.leave', 'pids', 'a pid or an array of pids', pids);
    return (await ask(options, tuple3(nameAtom('leave_local'), group, pids))) === OK;
  }

  /**
   * The members on all nodes, each as often as it joined. Members on a node that is lost are gone. Rejects with
   * `noproc` when the scope does not run here, where OTP says that there are none.
   *
   * ```ts
   * const workers = await Pg.getMembers('workers');
   * ```
   */
  static getMembers(group: unknown, options?: PgOptions): Promise<Pid[]> {
    return ask(options, tuple2(nameAtom('get_members'), group)) as Promise<Pid[]>;
  }

  /**
   * The members of a group that are of this node.
   *
   * ```ts
   * const here = await Pg.getLocalMembers('workers');
   * ```
   */
  static getLocalMembers(group: unknown, options?: PgOptions): Promise<Pid[]> {
    return ask(options, tuple2(nameAtom('get_local_members'), group)) as Promise<Pid[]>;
  }

  /**
   * The groups that have members.
   *
   * ```ts
   * await Pg.whichGroups(); // ['workers']
   * ```
   */
  static whichGroups(options?: PgOptions): Promise<unknown[]> {
    return ask(options, nameAtom('which_groups')) as Promise<unknown[]>;
  }

  /**
   * The members of a group now; from now on the caller gets `{ref, join | leave, group, pids}` for each change.
   * Other than in OTP, only changes are told: no join of nobody, and no leave of a process that had not joined.
   *
   * ```ts
   * const { ref, members } = await Pg.monitor('workers');
   * ```
   */
  static async monitor(
    group: unknown,
    options?: PgOptions,
  ): Promise<{ readonly ref: Ref; readonly members: readonly Pid[] }> {
    const self = requireCaller(options, 'Pg.monitor', PG);
    const [ref, members] = await askToMonitor<Pid[]>(self, options, tuple2(nameAtom('monitor'), group));
    return { ref, members };
  }

  /**
   * As `monitor` for all groups: `groups` holds `{group, members}` tuples.
   *
   * ```ts
   * const { ref, groups } = await Pg.monitorScope();
   * ```
   */
  static async monitorScope(
    options?: PgOptions,
  ): Promise<{ readonly ref: Ref; readonly groups: readonly (readonly [group: unknown, members: readonly Pid[]])[] }> {
    const self = requireCaller(options, 'Pg.monitorScope', PG);
    const [ref, groups] = await askToMonitor<(readonly [unknown, Pid[]])[]>(self, options, nameAtom('monitor'));
    return { ref, groups };
  }

  /**
   * Ends a monitor and takes what it sent from the mailbox. False when there was none. As in OTP that looks at all
   * that came since the monitor began and is unread: read a backlog before you end thousands.
   *
   * ```ts
   * await Pg.demonitor(ref);
   * ```
   */
  static async demonitor(ref: Ref, options?: PgOptions): Promise<boolean> {
    const self = requireCaller(options, 'Pg.demonitor', PG);
    const found = (await ask({ ...options, self }, tuple2(nameAtom('demonitor'), ref))) === OK;
    flush(self, ref);
    return found;
  }

  /**
   * Ends the scope on this node and resolves when it is gone; the processes in its groups live on.
   *
   * ```ts
   * await Pg.stop();
   * ```
   */
  static stop(options?: PgOptions): Promise<void> {
    return inProcess(options, 'Pg.stop', PG, (self) => stopServer(self, options?.scope ?? DEFAULT_SCOPE));
  }
}

const PG: Readonly<Record<keyof PgOptions, true>> = { self: true, scope: true };

function ask(options: PgOptions | undefined, request: unknown): Promise<unknown> {
  const scope = options?.scope ?? DEFAULT_SCOPE;
  return inProcess(options, 'Pg', PG, (self, _outside, sent) => callRegistry(self, scope, sent), request);
}

async function askToMonitor<T>(self: Self, options: PgOptions | undefined, request: unknown): Promise<[Ref, T]> {
  const mark = innerOf(self).mailLast;
  const answer = (await ask({ ...options, self }, request)) as [Ref, T];
  noteAsked(self, answer[0], mark);
  return answer;
}

function flush(self: Self, ref: Ref): void {
  const isChange = (message: unknown): message is readonly unknown[] =>
    Array.isArray(message) && message.length === 4 && isRef(message[0]) && message[0].equals(ref);
  innerOf(self).takeAll(isChange, markOf(self, ref));
}
