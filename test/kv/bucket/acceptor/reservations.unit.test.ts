/** The reservations of a voter. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localBucket } from '../../../../kv/bucket/context.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { innerOf } from '../../../../runtime/internal.ts';
import { sleep } from '../../kit/lock-requests.ts';
import { assertReservations } from '../../kit/reservations.ts';

test('a voter reserves a key for the change that has waited longest, until its Accept or its time is over', () =>
  simulate({ nodes: 1, storage: 'memory' }, ({ nodes: [node] }) =>
    node.run((self) => {
      const acceptor = localBucket(innerOf(self).scheduler, 'PaxosKV')?.acceptor ?? assert.fail();
      const { epoch, clock } = acceptor.core;
      return assertReservations({
        epoch,
        round: clock,
        sleep,
        ask: async (request) => acceptor.handleLocal(request)?.kind,
      });
    }),
  ));
