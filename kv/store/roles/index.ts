/** `quorate/paxos`: the individual roles of classic Paxos, in this OS process or served on ports. */
export { PaxosRoles } from './paxos-roles.ts';
export type { Chosen, InstanceStatus, NotEnough, Phase1Result, Phase2Result } from './roles.ts';
export type { AcceptorAddress, ServedAcceptor } from './servers.ts';
export type { Ballot } from '../../paxos/messages.ts';
