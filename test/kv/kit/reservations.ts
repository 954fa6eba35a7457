/** The rules of reservations, which the TypeScript acceptor and the Lua acceptor share. */
import assert from 'node:assert/strict';
import { makeCell } from '../../../kv/paxos/change.ts';
import { RESERVATION_MS_MAX } from '../../../kv/bucket/wire.ts';
import type { RegisterRequest } from '../../../kv/paxos/messages.ts';

export interface ReservingAcceptor {
  readonly epoch: number;
  /** The acceptor has seen no higher round. */
  readonly round: number;
  /** Resolves to the kind of the reply. */
  ask(request: RegisterRequest): Promise<string | undefined>;
  sleep(ms: number): Promise<unknown>;
}

export async function assertReservations(acceptor: ReservingAcceptor): Promise<void> {
  const { epoch } = acceptor;
  let { round } = acceptor;
  const prepare = (proposer: number, waitedMs?: number, key = 'key'): Promise<string | undefined> => {
    const request = { kind: 'prepare', epoch, key, ballot: { epoch, round: ++round, proposer }, fast: null } as const;
    return acceptor.ask(
      waitedMs === undefined ? request : { ...request, reservation: { waitedMs, forMs: RESERVATION_MS_MAX } },
    );
  };
  const accept = (proposer: number, changedBy: number): Promise<string | undefined> => {
    const ballot = { epoch, round: ++round, proposer };
    const cell = makeCell({ live: true, value: 'value', bind: null }, null, { ...ballot, proposer: changedBy });
    return acceptor.ask({ kind: 'accept', epoch, key: 'key', ballot, cell, next: null });
  };
  assert.equal(await prepare(1, 5000), 'promise');
  assert.deepEqual([await prepare(2), await prepare(2, 10)], ['nack', 'nack']);
  assert.deepEqual([await prepare(1), await prepare(2, undefined, 'other')], ['promise', 'promise']);
  assert.deepEqual([await prepare(2, 9000), await prepare(1, 5000)], ['promise', 'nack']);
  assert.deepEqual([await accept(2, 1), await prepare(1)], ['accepted', 'nack']);
  assert.deepEqual([await accept(2, 2), await prepare(1)], ['accepted', 'promise']);
  assert.equal(await prepare(1, 5000), 'promise');
  await acceptor.sleep(RESERVATION_MS_MAX + 10);
  assert.equal(await prepare(2), 'promise');
}
