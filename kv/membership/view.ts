/** The view of the cluster that the cluster service sends to the processes of a bucket on its node. */
import type { Config, Member } from '../paxos/messages.ts';
import { memberIndexOf } from '../paxos/quorum.ts';
import { isCount, isBoolean, isString, listOf, object, optional, orNull, union, type Shape } from '../servers/shape.ts';
import { describeConditions } from './log-messages.ts';
import { isConfig, isMember } from './messages.ts';
import { memberOf } from './roster.ts';
import { ownProposal, rosterOf, type State } from './state.ts';
import { availableMembers, membersIn, type ClusterStatus } from './status.ts';

export interface BucketView {
  readonly bucket: string;
  /** Null if the members are not nodes. */
  readonly me: Member | null;
  /** Null while the bucket must not serve. */
  readonly config: Config | null;
  /** The members that are connected and run the bucket. */
  readonly present: readonly Member[];
  /** Changes when the acceptor must check its table again. */
  readonly revision: number;
  /** Whether this node either votes or is not about to. */
  readonly isSettled: boolean;
  /** Whether operations wait for a quorum until they time out. In local mode, a quorum is missing only briefly. */
  readonly awaitsQuorum?: boolean;
  /** What the bucket is waiting for, as a message. */
  readonly waits: string | null;
}

export interface ViewCast {
  readonly kind: 'view';
  readonly view: BucketView;
}

export const isViewCast: Shape = union({
  view: {
    view: object({
      bucket: isString,
      me: orNull(isMember),
      config: orNull(isConfig),
      present: listOf(isMember),
      revision: isCount,
      isSettled: isBoolean,
      awaitsQuorum: optional(isBoolean),
      waits: orNull(isString),
    }),
  },
});

/** Returns the function that gives the view of each bucket. */
export function viewsOf(state: State, status: ClusterStatus, revision: number): (bucket: string) => BucketView {
  const roster = rosterOf(state);
  const me = memberOf(state.hard);
  const available = roster === null ? [] : availableMembers(state, roster);
  const isCatchingUp =
    membersIn(status.configuration, 'catching_up').includes(me.name) && roster?.standingOf(me) != null;
  const isSettled = roster !== null && !isCatchingUp && ownProposal(state)?.copiesFirst !== true;
  return (bucket) => {
    const conditions = status.conditions.filter((one) => !('bucket' in one) || one.bucket === bucket);
    return {
      bucket,
      me,
      config: state.buckets.get(bucket)?.isServing === true ? state.hard.config : null,
      present: available.filter(({ buckets }) => buckets.includes(bucket)).map(memberOf),
      revision,
      isSettled,
      awaitsQuorum: state.settings.isLocal === true,
      waits: describeConditions(conditions).join(' ') || null,
    };
  };
}

/** Returns the present members as a bit mask of member indexes. */
export function maskOf(config: Config, { present }: BucketView): number {
  return present.reduce(
    (mask, member) => (memberIndexOf(config, member) < 0 ? mask : mask | (1 << memberIndexOf(config, member))),
    0,
  );
}
