/**
 * The shape of what cluster processes say to each other. A message of another shape, from a node with our cookie and a
 * bug, is dropped and logged: it must not end, again and again, the process that keeps the votes. What a well-shaped
 * message means is not judged here.
 */
import { SEATS_MAX } from '../../paxos/quorum.ts';
import {
  exactly,
  isCount,
  isFlag,
  isName,
  isText,
  listOf,
  mapOf,
  object,
  optional,
  orNull,
  type Shape,
} from '../../server/shape.ts';
import { acceptorName } from './view.ts';

type Kind = 'hello' | 'vote' | 'voted' | 'snapshotAsk' | 'snapshotGiven';

/** More nodes than a Hello can know of. */
const NODES_MAX = 1000;

/** Of a cluster or a boot record, or a ticket. They are saved, sent on and quoted. */
export const isId: Shape = (value) => typeof value === 'string' && value.length <= 255;
/** What a bucket can be called, so that its processes have names. */
const isBucketName: Shape = (value) => isText(value) && isName(acceptorName(value as string));
export const isSeats: Shape = (value) => isCount(value) && value !== 0 && (value as number) <= SEATS_MAX;
const isBallot: Shape = exactly({ epoch: isCount, round: isCount, proposer: isCount });
export const isIncarnation: Shape = exactly({ name: isName, id: isId, boot: isCount });
const isSet: Shape = optional((value) => value === true);
const CONFIG = {
  cluster: isId,
  epoch: isCount,
  seats: isSeats,
  mergeSize: isCount,
  uniform: isFlag,
  mergeAll: isFlag,
  members: listOf(isIncarnation, SEATS_MAX),
  fresh: isSet,
  forced: isSet,
  bucket: optional(isBucketName),
};
export const isConfig: Shape = exactly({
  ...CONFIG,
  prev: orNull(exactly({ ...CONFIG, prev: (value) => value === null })),
});
const isChain: Shape = exactly({
  complete: optional(isCount),
  configs: listOf(isConfig),
  vote: exactly({ promised: isBallot, acceptedAt: isBallot, config: orNull(isConfig) }),
});
const isBucketHello: Shape = object({
  boot: isCount,
  running: isFlag,
  active: isFlag,
  merged: isCount,
  unwritable: optional(isFlag),
  onDisk: optional(isFlag),
  leaving: isFlag,
  epoch: isCount,
  configs: listOf(isConfig),
  complete: isCount,
});
const isHello: Shape = object({
  name: isName,
  id: isId,
  founders: listOf(isName, NODES_MAX),
  clusterSize: isCount,
  active: isFlag,
  stopping: isFlag,
  unsaved: isSet,
  yourSeat: optional((word) => word === 'none' || word === 'coming'),
  yourTwin: isSet,
  question: isCount,
  answers: isCount,
  resizing: orNull(isSeats),
  cluster: orNull(isId),
  epoch: isCount,
  configs: listOf(isConfig),
  buckets: mapOf(isBucketName, isBucketHello),
  knows: listOf(isName, NODES_MAX),
});
const isPromise: Shape = object({ acceptedAt: isBallot, config: orNull(isConfig), active: isFlag });
const isNack: Shape = object({ promised: isBallot });

const SHAPES: Readonly<Record<Kind, Shape>> = {
  hello: object({ hello: isHello, ask: isFlag }),
  vote: object({
    chain: isBucketName,
    epoch: isCount,
    ballot: isBallot,
    base: orNull(isConfig),
    config: orNull(isConfig),
    ticket: isId,
  }),
  voted: object({ chain: isBucketName, epoch: isCount, ballot: isBallot, id: isId, reply: isVoteReply, ticket: isId }),
  snapshotAsk: object({ config: isConfig, ticket: isId }),
  snapshotGiven: object({ epoch: isCount, id: isId, buckets: mapOf(isBucketName, isChain), ticket: isId }),
};

export function hasShape(kind: Kind, body: unknown): boolean {
  return SHAPES[kind](body);
}

function isVoteReply(value: unknown): boolean {
  const kind = typeof value === 'object' && value !== null && 'kind' in value ? value.kind : null;
  if (kind === 'promise') return isPromise(value);
  if (kind === 'nack') return isNack(value);
  return kind === 'accepted' || kind === 'decided' || kind === 'behind' || kind === 'inactive';
}
