/** Tests the signals that are sent to other nodes on behalf of a dead thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { RemoteRelationTracker } from '../../../runtime/thread/remote-relation-tracker.ts';

test("remote links and monitors get noproc, not the thread's reason, for a process that exited before its thread", () => {
  const [localNode, remoteNode] = [atom('here@host'), atom('there@host')];
  const [living, dead, from] = [new Pid(localNode, 1, 1, 1), new Pid(localNode, 2, 1, 1), new Pid(remoteNode, 1, 0, 1)];
  const relations = new RemoteRelationTracker((pid) => pid === living);
  for (const to of [living, dead]) {
    relations.onIncoming(1, remoteNode, { kind: 'link', from, to });
    relations.onIncoming(1, remoteNode, { kind: 'monitor', from, to, ref: new Ref(remoteNode, 1, to.id, 0, 0) });
  }
  const reasons = Array.from(
    relations.take(1, Exit.killed),
    ({ payload }) => payload && new TermReader(payload).term(),
  );
  assert.deepEqual(reasons, [Exit.killed, Exit.noproc, Exit.killed, Exit.noproc]);
});
