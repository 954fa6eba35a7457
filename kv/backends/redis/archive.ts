/** Backups and restores in Redis mode. The servers of a quorum keep a snapshot by copy on write (scripts.ts). */
import type { Env } from '../../../runtime/index.ts';
import { renderError } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import { holdQuorum, type SnapshotSource } from '../../membership/snapshot-quorum.ts';
import { rangeAfter } from '../../order.ts';
import { ZERO } from '../../paxos/ballot.ts';
import type { Config } from '../../paxos/messages.ts';
import { choice, quorumSize } from '../../paxos/quorum.ts';
import { randomId } from '../../random-id.ts';
import { firstOf } from '../../waiting.ts';
import type { Archive, RegisterSnapshot } from '../backend.ts';
import { stateOfCell } from '../cells.ts';
import { sortKeyOfRegister } from '../register-order.ts';
import type { ListedRegister, RegisterKey, RegisterState } from '../registers.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { decodeEntry, encodeBallot } from './encoding.ts';
import { REDIS_ERRORS } from './error-messages.ts';
import { pageQuorum } from './key-index.ts';
import type { Membership } from './membership.ts';

interface Held {
  readonly config: Config;
  readonly voter: RedisAcceptor;
  readonly id: string;
  readonly size: number;
}

export function redisArchive(env: Env, membership: Membership): Archive {
  const fail = (cause?: unknown): never => {
    const { code, message, details } = renderError(REDIS_ERRORS, 'redis_not_applied', {
      detail: membership.outage ?? '',
    });
    throw new StoreError(code, 'not-applied', message.trim(), { details, cause });
  };
  return {
    async snapshot() {
      const held = await holdQuorum(env, async () => {
        const [config, id] = [membership.config ?? fail(), randomId(env)];
        const sources = membership.voters.map((voter) => sourceOf({ config, voter, id, size: 0 }));
        return { sources, quorum: quorumSize(config.size) };
      });
      const { read, page, size, close } = snapshotOf(held ?? fail(), membership.voters);
      return { size, close, read: (key) => read(key).catch(fail), page: (...args) => page(...args).catch(fail) };
    },
    async raiseVersions(round) {
      const { epoch, size } = membership.config ?? fail();
      const raised = membership.voters.map((voter) =>
        voter.run('raise', [encodeBallot({ epoch, round, proposer: 0 })]),
      );
      await firstOf(raised, quorumSize(size)).catch(fail);
    },
  };
}

function sourceOf(held: Held): SnapshotSource<Held> {
  const { voter, id } = held;
  return {
    hold: async () => ({ ...held, size: ((await voter.run('snapshot', ['hold', id])) as [number])[0] }),
    release: () => voter.tryRun('snapshot', ['read', id]),
  };
}

/** `all` includes the servers that were too slow for the quorum, and have the snapshot nevertheless. */
function snapshotOf(held: readonly Held[], all: readonly RedisAcceptor[]): RegisterSnapshot {
  const { config, id, size } = held[0] as Held;
  const voters = held.map(({ voter }) => voter);
  /** Resolves to the states of as many of the first keys as fit into one reply. */
  const readSome = async (keys: readonly RegisterKey[]): Promise<RegisterState[]> => {
    const replies = await Promise.all(
      voters.map((voter) => voter.run('snapshot', ['read', id, ...keys]) as Promise<string[]>),
    );
    return Array.from({ length: Math.min(...replies.map(({ length }) => length)) }, (_, i) =>
      stateOfCell(
        choice(replies.map((entries) => decodeEntry(entries[i] as string, encodeBallot(ZERO))))?.cell ?? null,
      ),
    );
  };
  return {
    size,
    read: async (key) => (await readSome([key]))[0] as RegisterState,
    async page(range, limit, { isReverse } = {}) {
      const { keys, rest } = await pageQuorum(config, voters, range, limit, isReverse);
      // This read also shows that the snapshot still existed when the indexes were read.
      const states = await readSome(keys);
      const registers = states.map((state, i) => ({ ...state, key: keys[i] as RegisterKey }));
      const last = states.length < keys.length ? registers.at(-1) : undefined;
      return {
        registers: registers.filter(({ bytes }) => bytes !== null) as ListedRegister[],
        rest: last === undefined ? rest : rangeAfter(range, sortKeyOfRegister(last.key), isReverse),
      };
    },
    close: () => Promise.allSettled(all.map((voter) => voter.tryRun('snapshot', ['close', id]))),
  };
}
