/**
 * What a member holds for one bucket. The table belongs to the node's storage and outlives the bucket's supervision
 * tree, so an empty table always means that the member has never promised anything (PROTOCOL.md, 7).
 */
import { createAcceptor, type Acceptor } from '../paxos/acceptor.ts';
import { maxLowWater, sameBallot, ZERO } from '../paxos/ballot.ts';
import type { Ballot, Config, Member } from '../paxos/messages.ts';
import { adopt } from '../paxos/transfer.ts';
import type { TableInfo } from './files.ts';
import { KeyTable } from './keys/key-table.ts';
import type { TableRecord } from './records.ts';

/** An acceptor whose keys are packed. */
export interface StoredAcceptor extends Acceptor {
  readonly keys: KeyTable;
}

export class Table {
  readonly info: TableInfo;
  readonly acceptor: StoredAcceptor;
  /** Increases whenever the bucket's acceptor process must start over with this table. */
  revision = 0;
  /** The newest checkpoint: its log segment, and `keys.bytes` when it was written. */
  checkpoint: { readonly segment: number; readonly bytes: number } | null = null;

  constructor(info: TableInfo, me: Member) {
    this.info = info;
    this.acceptor = createAcceptor(me, true, new KeyTable()) as StoredAcceptor;
  }

  adopt(config: Config, syncedEpoch: number): void {
    const { acceptor } = this;
    const { config: before, active, isComplete } = acceptor;
    adopt(acceptor, config, syncedEpoch);
    // A quorum may be smaller now, so observations must be made again (5.1).
    const mayHaveShrunk = before !== null && (config.size < before.size || config.epoch > before.epoch + 1);
    if (mayHaveShrunk || acceptor.active !== active || acceptor.isComplete !== isComplete) this.revision += 1;
  }

  /** Stops the table from voting, because it was closed or destroyed. */
  retire(): void {
    this.acceptor.active = false;
    this.revision += 1;
  }

  /** Applies a record that was read from disk. */
  replay(record: TableRecord): void {
    const { acceptor } = this;
    switch (record.kind) {
      case 'entry':
        acceptor.keys.set(record.key, record.entry);
        return this.#raise(ZERO, record.entry.promised.round);
      case 'purged':
        acceptor.keys.delete(record.key);
        return this.#raise(record.lowWater, record.lowWater.round);
      case 'lowWater':
        return this.#raise(record.lowWater, record.clock);
      case 'chosen': {
        const entry = acceptor.keys.get(record.key);
        if (entry !== undefined && sameBallot(entry.acceptedAt, record.acceptedAt)) entry.chosen = true;
        return;
      }
    }
  }

  #raise(lowWater: Ballot, clock: number): void {
    this.acceptor.lowWater = maxLowWater(this.acceptor.lowWater, lowWater);
    this.acceptor.clock = Math.max(this.acceptor.clock, clock);
  }
}
