/** The store of local and Paxos mode, through the cluster services of its voters. */
import { Exit, type Pid } from '../../../runtime/index.ts';
import { nameAtom, placeholderPid, runProcess, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { ClusterServer } from '../../membership/cluster-server.ts';
import { holdQuorum } from '../../membership/snapshot-quorum.ts';
import { SNAPSHOT_PAGE_BYTES, type HeldTable, type SnapshotQuery } from '../../membership/snapshot-server.ts';
import type { ClusterStatus, ConfigStatus } from '../../membership/status.ts';
import { readPage } from '../../membership/transfer-client.ts';
import type { Page } from '../../membership/transfer-server.ts';
import { nodeStoreError } from '../../node/error-messages.ts';
import { joinTables } from '../../paxos/entries.ts';
import { choice } from '../../paxos/quorum.ts';
import { CLUSTER } from '../../servers/casts.ts';
import { positionOf } from '../../storage/keys/shards.ts';
import { firstOf } from '../../waiting.ts';
import type { ArchivedStore, KeyedCell, Snapshot } from './snapshot.ts';

const ANSWER_MS = 30_000;

interface Held {
  readonly node: string;
  readonly tables: readonly HeldTable[];
}

export class VoterStore implements ArchivedStore {
  readonly #at: Scheduler;
  readonly #status: () => Promise<ClusterStatus>;

  constructor(at: Scheduler, status: () => Promise<ClusterStatus>) {
    this.#at = at;
    this.#status = status;
  }

  async withSnapshot<T>(use: (snapshot: Snapshot) => Promise<T>): Promise<T> {
    const at = this.#at;
    const owner = at.spawn(async (self) => void (await self.receive(() => false)));
    try {
      const held = await holdQuorum<Held>(at.env, async () => {
        const { epoch, quorum, members } = await this.#configuration();
        const sources = members.map(({ name: node }) => ({
          hold: async () => ({ node, tables: await this.#ask<HeldTable[]>(node, { kind: 'hold', owner, epoch }) }),
          release: () => this.#ask(node, { kind: 'release', owner, epoch }),
        }));
        return { sources, quorum };
      });
      return await use(this.#snapshotOf(owner, held ?? unavailable('No quorum of the voters has answered in time.')));
    } finally {
      at.exit(placeholderPid(at), owner, Exit.kill);
    }
  }

  async raiseVersions(buckets: readonly string[], round: number): Promise<number> {
    const { epoch, quorum, members } = await this.#configuration();
    const raised = members.map(({ name }) => this.#ask<number>(name, { kind: 'raise', epoch, buckets, round }));
    return Math.min(
      ...(await firstOf(raised, quorum).catch(() => unavailable('No quorum of the voters has answered.'))),
    );
  }

  async #configuration(): Promise<ConfigStatus> {
    const { configuration, waits } = await this.#status();
    return configuration ?? unavailable(waits.join(' '));
  }

  #snapshotOf(owner: Pid, held: readonly Held[]): Snapshot {
    const tables = held.flatMap((one) => one.tables);
    const readFrom = async (bucket: string, from: number, bytes: number): Promise<readonly [KeyedCell[], number]> => {
      const pages = await Promise.all(
        held.map(({ node }) => this.#ask<Page>(node, { kind: 'page', owner, bucket, from, bytes })),
      );
      // Only the range that every voter has answered for can be merged.
      const end = Math.min(...pages.map(({ next }) => next ?? Infinity));
      const cells: KeyedCell[] = [];
      for (const [key, holdings] of joinTables(pages.map((page) => readPage(page.bytes, end).entries))) {
        const cell = holdings && choice(holdings)?.cell;
        if (cell) cells.push([key, cell]);
      }
      return [cells, end];
    };
    return {
      buckets: [...new Set(tables.filter(({ keys }) => keys > 0).map(({ bucket }) => bucket))].sort(),
      size: Math.max(...held.map((one) => one.tables.reduce((sum, { keys }) => sum + keys, 0))),
      highestVersion: Math.max(0, ...tables.map(({ clock }) => clock)),
      async *pages(bucket) {
        for (let from = 0, cells; from < Infinity; yield cells)
          [cells, from] = await readFrom(bucket, from, SNAPSHOT_PAGE_BYTES);
      },
      read: async (bucket, key) =>
        (await readFrom(bucket, positionOf(key), 0))[0].find(([one]) => one === key)?.[1] ?? null,
    };
  }

  async #ask<T>(node: string, query: SnapshotQuery): Promise<T> {
    const [server, call] = [tuple2(CLUSTER, nameAtom(node)), { kind: 'snapshot', query } as const];
    const answer = await runProcess(this.#at, (self) =>
      ClusterServer.call(server, call, { self, timeoutMs: ANSWER_MS }),
    ).catch(() => null);
    return (answer as T | null) ?? unavailable(`${node} has stopped, does not answer, or no longer votes.`);
  }
}

function unavailable(why: string): never {
  throw nodeStoreError('voters_unavailable', 'not-applied', { why });
}
