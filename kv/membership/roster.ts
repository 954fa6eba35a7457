/** A configuration combined with the statuses of the connected nodes, which gives the state of each member. */
import type { Member, NodeName } from '../paxos/messages.ts';
import { memberIndexOf, quorumSize } from '../paxos/quorum.ts';
import { hasMember, isComplete, mayVote } from '../paxos/transfer.ts';
import type { ClusterConfig } from '../storage/hard-state.ts';
import type { NodeStatus } from './messages.ts';

export type Standing =
  /** No connected node has the member's id. */
  | 'missing'
  /** The member's disk has failed, so it votes on nothing. */
  | 'failed'
  /** The member has lost its tables in this epoch, and must replace itself (PROTOCOL.md, 7.7). */
  | 'lost'
  /** The member needs a state transfer. It may vote meanwhile (7.6). */
  | 'behind'
  | 'complete';

export class Roster {
  readonly config: ClusterConfig;
  /** This node, followed by its peers. */
  readonly nodes: readonly NodeStatus[];
  readonly quorum: number;

  constructor(config: ClusterConfig, nodes: readonly NodeStatus[]) {
    this.config = config;
    this.nodes = nodes;
    this.quorum = quorumSize(config.size);
  }

  get vacancies(): number {
    return this.config.size - this.config.members.length;
  }

  /** The nodes whose tables are usable, whether or not they are members. */
  get healthy(): NodeStatus[] {
    return this.nodes.filter(({ trouble }) => trouble === null);
  }

  /** The members that can vote on the next configuration. */
  get electorate(): NodeStatus[] {
    return this.nodesThatAre('lost', 'behind', 'complete');
  }

  /** The members that vote on keys. A renamed member does not until the configuration has its new name. */
  get voters(): NodeStatus[] {
    return this.healthy.filter((node) => memberIndexOf(this.config, node) >= 0 && mayVote(this.config, node));
  }

  /** The nodes that could take a vote, the most suitable first. */
  get candidates(): NodeStatus[] {
    const isInitial = ({ name, initialMembers }: NodeStatus): number => Number(initialMembers.includes(name));
    return this.nodes
      .filter((node) => !hasMember(this.config, node.id) && node.seesQuorum && this.mayJoin(node))
      .sort((a, b) => isInitial(b) - isInitial(a) || b.buckets.length - a.buckets.length || byName(a, b));
  }

  mayJoin(node: NodeStatus): boolean {
    const isAble = node.trouble === null || node.trouble.kind === 'damaged';
    return (
      isAble && !node.isStopping && !isGuest(node) && (node.storage === 'disk' || this.config.storage === 'memory')
    );
  }

  nodeOf({ id }: Member): NodeStatus | undefined {
    return this.nodes.find((node) => node.id === id);
  }

  memberNamed(name: NodeName): Member | undefined {
    return this.config.members.find((member) => member.name === name);
  }

  /** Returns the state of a member, or null for a node that is not a member. */
  standingOf(member: Member): Standing | null {
    if (!hasMember(this.config, member.id)) return null;
    const node = this.nodeOf(member);
    if (node === undefined) return 'missing';
    if (node.trouble !== null) return node.trouble.kind === 'damaged' ? 'lost' : 'failed';
    if (isComplete(this.config, node)) return 'complete';
    return node.lostEpoch >= this.config.epoch ? 'lost' : 'behind';
  }

  membersThatAre(...standings: readonly Standing[]): Member[] {
    return this.config.members.filter((member) => standings.includes(this.standingOf(member) as Standing));
  }

  nodesThatAre(...standings: readonly Standing[]): NodeStatus[] {
    return this.membersThatAre(...standings)
      .flatMap((member) => this.nodeOf(member) ?? [])
      .sort(byName);
  }
}

/** Whether this is the short-lived node of a CLI command. */
export function isGuest({ initialMembers }: Pick<NodeStatus, 'initialMembers'>): boolean {
  return initialMembers.length === 0;
}

export function haveSameInitialMembers(a: Pick<NodeStatus, 'initialMembers'>, b: typeof a): boolean {
  return a.initialMembers.toSorted().join() === b.initialMembers.toSorted().join();
}

export function memberOf({ name, id }: Member): Member {
  return { name, id };
}

export function namesOf(nodes: readonly { readonly name: NodeName }[]): NodeName[] {
  return nodes.map(({ name }) => name).sort();
}

export function byName(a: Member, b: Member): number {
  return a.name < b.name ? -1 : 1;
}
