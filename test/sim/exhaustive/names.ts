/** Converts between member numbers and member names. A configuration uses the same string as the name and the id. */
import type { Member } from '../../../kv/paxos/messages.ts';

export function memberName(member: number): string {
  return `m${member}`;
}

export function memberOf(member: number): Member {
  return { name: memberName(member), id: memberName(member) };
}

export function memberNumber(name: string): number {
  return Number(name.slice(1));
}
