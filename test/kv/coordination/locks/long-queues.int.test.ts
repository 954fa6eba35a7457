/** A step on a lock costs the length of its queue, also when all tickets change or end at once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TicketWatch } from '../../../../kv/bucket/acceptor/ticket-watch.ts';
import { createAcceptor, stepAcceptor } from '../../../../kv/paxos/acceptor.ts';
import { makeCell } from '../../../../kv/paxos/change.ts';
import { countObservations } from '../../../../kv/paxos/decide.ts';
import type { Cell, Report } from '../../../../kv/paxos/messages.ts';
import { ticketsOf } from '../../../../kv/paxos/tickets.ts';
import { Turns } from '../../../../kv/server/turns.ts';
import { isDown, type Pid } from '../../../../runtime/index.ts';
import { inProcess } from '../../../kit/scheduler.ts';
import { assertLinearFar } from '../../../supervisors/linear.ts';

function queueOf(count: number, pid: Pid, server: Pid, round: number): Cell {
  const same = { pid, server, permits: count, takeoverMs: 1000, isFenced: false, sinceMs: 0, token: null };
  const tickets = Array.from({ length: count }, (_, id) => ({ id, life: { epoch: 1, round, proposer: id }, ...same }));
  const bind = { pid: null, node: null, key: null, until: null, tickets };
  return makeCell({ live: true, value: null, bind }, null, { epoch: 1, round, proposer: count });
}

test(
  'thousands of tickets are replaced, end and are counted in linear time',
  inProcess((self, { env }) =>
    assertLinearFar(2000, async (count) => {
      const core = { ...createAcceptor({ name: self.node, id: 'r1' }, false), epoch: 1, active: true };
      const witness = { core, effects: [], turns: new Turns(env, self.signal), carryOut: () => undefined };
      const watch = new TicketWatch({ env } as ConstructorParameters<typeof TicketWatch>[0], self, witness);
      const holder = self.spawn(() => undefined);
      const accept = (round: number): Cell => {
        const cell = queueOf(count, holder, self.pid, round);
        stepAcceptor(core, { kind: 'accept', epoch: 1, key: 'lock', ballot: cell.created, cell, next: null }, []);
        watch.watch('lock', cell);
        return cell;
      };
      accept(1);
      assert.ok(watch.onMessage(await self.receive(isDown())));
      accept(2);
      const tickets = ticketsOf(accept(3));
      watch.onPrepare('lock');
      const reply = { seen: core.keys.get('lock')?.seen } as Report;
      assert.equal(reply.seen.length, count);
      assert.ok(tickets.every(({ life }) => countObservations(life, [reply]) === 1));
      assert.equal(countObservations({ epoch: 1, round: 2, proposer: 0 }, [reply]), 0);
    }),
  ),
);
