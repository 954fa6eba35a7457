/** Another node names a supervisor of the store as the child that it has started. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom, tuple, type Pid, type Self } from '../../../runtime/index.ts';
import { Application, Supervisor } from '../../../supervisors/index.ts';
import { STARTABLE } from '../../../supervisors/start/start-class.ts';
import type { Starter } from '../../../supervisors/start/start.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';

function lie(self: Self, victim: Pid, [starter, ref]: Starter): void {
  self.send(starter, tuple(atom('ack'), ref, tuple(atom('ok'), victim)));
}

const { on, nodes } = new ThreeNodes({ modules: { [STARTABLE]: { Supervisor: lie } } });

test('a start on another node gives the process that was spawned there', () =>
  on(1, async (self) => {
    const node = nodes[1].node.name;
    assert.equal((await Supervisor.startLink(self.whereis('PaxosKV') as never, { node })).node, node);
  }));

test('an application that kills such a child does not get at what is below it', () =>
  on(1, async (self) => {
    const [bucket, acceptor] = ['PaxosKV', 'PaxosKV.Acceptor'].map((name) => self.whereis(name)) as [Pid, Pid];
    await on(2, async (peer) => peer.send(self.pid, bucket));
    const given = (await self.receive()) as Pid;
    const tree = { name: 'duped', stopTimeoutMs: 20, children: [{ id: 'far', start: () => given }] };
    const application = await Application.start(tree, { signals: [], logger: false });
    assert.deepEqual((await application.stop()).killed, ['duped']);
    assert.equal(self.isAlive(acceptor), true);
  }));
