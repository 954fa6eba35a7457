/** The public functions of process groups. Each function calls the local scope process in pg-server.ts. */
import {
  withoutUndefined,
  innerOf,
  invalidType,
  nameAtom,
  tuple2,
  tuple3,
  unwrapSelf,
} from '../../runtime/internal.ts';
import { isPid, isRef, type Atom, type Pid, type Ref, type Self } from '../../runtime/index.ts';

import { otpError } from '../errors.ts';
import { callRegistry } from './call-registry.ts';
import { inProcess, requireCaller, type CallerOptions } from '../start/caller.ts';
import type { ChildOptions, ChildSpec } from '../start/child-spec.ts';
import { PgServer } from './pg-server.ts';
import type { StartOptions } from '../start/start.ts';
import { stopServer } from '../server/system.ts';
import { markOf, recordMark } from '../server/pending-reply.ts';
import { OK } from '../atoms.ts';

/** The options of the `Pg` functions. */
export interface PgOptions extends CallerOptions {
  /** The name of the scope. Default: `pg`. */
  readonly scope?: string | Atom;
}

const DEFAULT_SCOPE = 'pg';
const NODE_MISMATCH: Atom = nameAtom('nolocal');

/**
 * Named groups of processes across the cluster. A group name can be any term.
 *
 * ```ts
 * await Pg.join('workers', self.pid);
 * for (const pid of await Pg.getMembers('workers')) send(pid, 'work');
 * ```
 *
 * A process joins a group on its own node, and every node learns of all members. Membership is eventually consistent,
 * so other nodes may not see a join immediately. A member is removed when it exits or its node is lost.
 *
 * Groups belong to a scope: a named process that must run on each node. If it does not run on this node, the functions
 * reject with the CallError `noproc`. They have no timeout.
 *
 * Scopes use the protocol of OTP's `pg`, so Erlang and quorate nodes see each other's members. An Erlang scope does not
 * discover hidden nodes, and quorate nodes are hidden by default. The quorate scope therefore initiates discovery when
 * the nodes connect. An Erlang scope that first starts after that is found when the nodes reconnect.
 *
 * Source: OTP 25, `pg`.
 */
export class Pg {
  /**
   * Starts a scope that is linked to the caller, and resolves to its pid. There is no timeout by default.
   *
   * ```ts
   * await Pg.startLink();
   * ```
   *
   * Source: OTP 25, `pg:start_link/1`.
   *
   * @throws StartError (rejects) `already_started`
   */
  static startLink(scope: string | Atom = DEFAULT_SCOPE, options: Omit<StartOptions, 'name'> = {}): Promise<Pid> {
    return PgServer.startLink(scope, { ...options, name: scope });
  }

  /**
   * Returns the child spec of a scope. The default id is the name of the scope.
   *
   * ```ts
   * const children = [Pg.childSpec(), Worker.childSpec(1)];
   * ```
   */
  static childSpec(scope: string | Atom = DEFAULT_SCOPE, options: Omit<ChildOptions, 'name'> = {}): ChildSpec {
    return PgServer.childSpec(scope, { id: scope, ...withoutUndefined(options), name: scope });
  }

  /**
   * Adds local processes to a group. A process that joins twice must leave twice.
   *
   * Source: OTP 25, `pg:join/3`.
   *
   * @throws (rejects) `badarg` for a process of another node, or a value that is not a pid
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
   * Removes one membership of each process from a group. Resolves to false if none of them was a member.
   *
   * Source: OTP 25, `pg:leave/3`.
   *
   * @throws (rejects) `badarg` for a value that is not a pid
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
   * Resolves to the members of a group on all nodes. A process appears once for each join.
   *
   * ```ts
   * const workers = await Pg.getMembers('workers');
   * ```
   *
   * Source: OTP 25, `pg:get_members/2`.
   *
   * @throws CallError (rejects) `noproc` if the scope does not run on this node. OTP returns an empty list instead.
   */
  static getMembers(group: unknown, options?: PgOptions): Promise<Pid[]> {
    return ask(options, tuple2(nameAtom('get_members'), group)) as Promise<Pid[]>;
  }

  /**
   * Resolves to the members of a group that run on this node.
   *
   * ```ts
   * const here = await Pg.getLocalMembers('workers');
   * ```
   *
   * Source: OTP 25, `pg:get_local_members/2`.
   */
  static getLocalMembers(group: unknown, options?: PgOptions): Promise<Pid[]> {
    return ask(options, tuple2(nameAtom('get_local_members'), group)) as Promise<Pid[]>;
  }

  /**
   * Resolves to the groups that have at least one member.
   *
   * ```ts
   * await Pg.whichGroups(); // ['workers']
   * ```
   *
   * Source: OTP 25, `pg:which_groups/1`.
   */
  static whichGroups(options?: PgOptions): Promise<unknown[]> {
    return ask(options, nameAtom('which_groups')) as Promise<unknown[]>;
  }

  /**
   * Resolves to the current members of a group, and subscribes the calling process to changes. Each change is a message
   * `{Ref, join | leave, Group, Pids}`. Unlike in OTP, an empty join and the leave of a non-member send no message.
   *
   * ```ts
   * const { ref, members } = await Pg.monitor('workers');
   * ```
   *
   * Source: OTP 25, `pg:monitor/2`.
   *
   * @throws (rejects) `badarg` outside a process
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
   * Like `monitor`, for all groups of the scope. `groups` is a list of `{Group, Members}` tuples.
   *
   * ```ts
   * const { ref, groups } = await Pg.monitorScope();
   * ```
   *
   * Source: OTP 25, `pg:monitor_scope/1`.
   */
  static async monitorScope(
    options?: PgOptions,
  ): Promise<{ readonly ref: Ref; readonly groups: readonly (readonly [group: unknown, members: readonly Pid[]])[] }> {
    const self = requireCaller(options, 'Pg.monitorScope', PG);
    const [ref, groups] = await askToMonitor<(readonly [unknown, Pid[]])[]>(self, options, nameAtom('monitor'));
    return { ref, groups };
  }

  /**
   * Cancels a subscription and removes its messages from the mailbox. Resolves to false if there was no such
   * subscription. This scans all unread messages that arrived since the subscription began.
   *
   * ```ts
   * await Pg.demonitor(ref);
   * ```
   *
   * Source: OTP 25, `pg:demonitor/2`.
   */
  static async demonitor(ref: Ref, options?: PgOptions): Promise<boolean> {
    const self = requireCaller(options, 'Pg.demonitor', PG);
    const found = (await ask({ ...options, self }, tuple2(nameAtom('demonitor'), ref))) === OK;
    flush(self, ref);
    return found;
  }

  /**
   * Stops the scope on this node, and resolves when it has exited. The members keep running.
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
  recordMark(self, answer[0], mark);
  return answer;
}

function flush(self: Self, ref: Ref): void {
  const isChange = (message: unknown): message is readonly unknown[] =>
    Array.isArray(message) && message.length === 4 && isRef(message[0]) && message[0].equals(ref);
  innerOf(self).takeAll(isChange, markOf(self, ref));
}
