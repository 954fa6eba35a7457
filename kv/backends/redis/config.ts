/** Configurations (PROTOCOL.md, 7) whose members are Redis servers. A member's `name` is the server's address. */
import { createHash } from 'node:crypto';
import type { Config, Member } from '../../paxos/messages.ts';
import { transferQuorum } from '../../paxos/transfer.ts';

export const SERVERS_MAX = 9;

/**
 * The register in which the members of one epoch decide the next configuration. It starts empty in each epoch. Its
 * first character is not a byte, so no other key equals it.
 */
export const NEXT_CONFIG_KEY = '\u0100next';

/**
 * The member that a server becomes if it joins in that epoch. `claim` is a random string that the server stores and
 * uses once, so a server that has lost its data cannot take the same id again.
 */
export function newMember(address: string, claim: string, epoch: number): Member {
  return { name: address, id: `${claim}@${epoch}` };
}

export function isClaimedBy({ id }: Member, claim: string): boolean {
  return id.startsWith(`${claim}@`);
}

/** Instances that see the same claims compute the same first configuration. */
export function firstConfig(given: readonly Member[]): Config {
  const members = given.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const cluster = createHash('sha256').update(JSON.stringify(members)).digest('hex').slice(0, 16);
  return { cluster, epoch: 1, size: members.length, members, syncEpoch: 1, resetEpoch: 0, firstRound: 0, prev: null };
}

export function nextConfig(config: Config, members: readonly Member[]): Config {
  const next = { ...config, epoch: config.epoch + 1, size: members.length, members, prev: { ...config, prev: null } };
  // Two of five servers may lack a value. After two removals they would be a quorum of three (7.6).
  return transferQuorum(next) < transferQuorum(config) ? { ...next, syncEpoch: next.epoch } : next;
}
