/**
 * The shapes of what the cluster's process is asked and told on its own node, and of what operators may ask it for from
 * another one.
 */
import {
  isCount,
  isFlag,
  isName,
  isPid,
  isText,
  isWait,
  listOf,
  object,
  optional,
  orNull,
  union,
} from '../../server/shape.ts';
import type { Shape } from '../../server/shape.ts';
import { isConfig, isId, isIncarnation, isSeats } from './system-shape.ts';
import { STORE_LOG_CODES } from '../../server/cast.ts';

const MEMBERS_MAX = 1000;
const isLogCode: Shape = (value) => (STORE_LOG_CODES as readonly unknown[]).includes(value);

const isRequest: Shape = union({
  resize: { clusterSize: isSeats },
  replaceMember: { leaving: isName, joining: isName },
  force: { cluster: isId, members: listOf(isName, MEMBERS_MAX) },
  leave: { bucket: orNull(isText) },
});

export const isClusterCall: Shape = union({
  bucketUp: { bucket: isText, boot: orNull(isCount), isKept: isFlag, owner: isPid },
  place: {},
  unsaved: {},
  lacking: { bucket: isText },
  keeps: { bucket: isText },
  keepsByDefault: {},
  isOwn: { member: isIncarnation },
  destroyBucket: { bucket: isText },
  watchBucket: { bucket: isText, pid: isPid },
  watchCluster: { pid: isPid },
  status: {},
  request: { timeoutMs: isWait, token: optional(isText), request: isRequest },
});

export const isClusterCast: Shape = union({
  bucketActive: {
    bucket: isText,
    boot: isCount,
    epoch: isCount,
    merged: isCount,
    trouble: optional(isText),
  },
  bootGivenUp: { bucket: isText, boot: isCount },
  learned: { bucket: isText, config: isConfig },
  withdraw: { token: isText },
  discovered: { names: listOf(isName, MEMBERS_MAX), failure: orNull(isText) },
  said: { code: isLogCode, text: isText },
  trouble: { code: isLogCode, text: isText },
});

export const isViewCast: Shape = union({
  view: {
    view: object({
      bucket: isText,
      me: orNull(isIncarnation),
      configs: listOf(isConfig),
      present: listOf(isIncarnation),
      renew: orNull(isText),
      isSettled: isFlag,
      waits: orNull(isText),
    }),
  },
});
