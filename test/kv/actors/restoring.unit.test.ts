/** What hosts do while an operator restores or repairs the store. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { MAIL, rangeIn } from '../../../kv/actors/addresses.ts';
import { Patrol } from '../../../kv/actors/patrol.ts';
import { actorKey, encodeActor, type StoredActor } from '../../../kv/actors/record.ts';
import { bytesOf } from '../../../kv/backends/registers.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { Actor, actors, startQuorate } from '../../../kv/index.ts';
import { RESTORE_MARKER } from '../../../kv/restore-marker.ts';
import { inspectActor } from '../../../kv/tools/admin/actors.ts';
import { repairActor, replacement } from '../../../kv/tools/admin/repairs.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, onOneNode, TYPE } from './kit.ts';

const quorate = await startQuorate({ dataDir: null, logger: false, threads: 0 });
const at = quorate.node.scheduler;
after(() => quorate.stop());

class Team extends Actor {
  state: { roles: Record<string, string> } = { roles: { admin: 'all' } };

  add(name: string) {
    this.state.roles[name] = 'read';
    return this.state.roles;
  }
}

test('a host finds no message while a restore is incomplete', async () => {
  await actors('unhosted', Team, { host: false }).send('a').add('bob');
  const host = { at, type: 'unhosted', signal: new AbortController().signal, owns: () => true };
  const countFound = async () => {
    let found = 0;
    await new Patrol(host, async () => null).scan(rangeIn(MAIL, 'unhosted'), 0, () => ((found += 1), null));
    return found;
  };
  await registersAt(at).change(RESTORE_MARKER, () => 'checksum');
  assert.equal(await countFound(), 0);
  await registersAt(at).change(RESTORE_MARKER, () => null);
  assert.equal(await countFound(), 1);
});

const STORED: StoredActor = {
  owner: null,
  state: bytesOf({ count: 7 }),
  timers: [],
  results: [[], 0, [], 0],
  purgeMs: null,
};

test('a call waits for the end of a restore, and then sees the restored actor', () =>
  onOneNode(Counter, { idleMs: 500 }, async (subjects, { registers }) => {
    assert.equal(await subjects.get('a').read(), 0);
    await sleep(2000);
    await registers.swap(RESTORE_MARKER, 0, 'checksum');
    const added = subjects.get('a').add();
    await sleep(1000);
    assert.equal((await registers.swap(actorKey(TYPE, 'a'), 0, encodeActor(STORED))).isWritten, true);
    await registers.change(RESTORE_MARKER, () => null);
    assert.equal(await added, 8);
  }));

test('the timer of a restored actor runs on time once the actor is active', () =>
  onOneNode(Counter, {}, async (subjects, { registers }) => {
    const dueMs = Date.now() + 1000;
    const timers = [{ name: 'once', method: 'add', args: bytesOf([5]), dueMs, firstDueMs: dueMs, failures: 0 }];
    await registers.swap(actorKey(TYPE, 'a'), 0, encodeActor({ ...STORED, timers, notes: { wakeup: [dueMs, 1, 1] } }));
    assert.equal(await subjects.get('a').read(), 7);
    await sleep(1500);
    assert.deepEqual(await subjects.peek('a'), { count: 12 });
  }));

test('a field that an operator has removed does not come back from the initial state', async () => {
  const [team, address] = [actors('team', Team).get('a'), { type: 'team', key: 'a' }];
  await team.add('bob');
  const { state } = await inspectActor(at, address);
  const repair = replacement(address, { roles: { bob: 'read' } }, state?.etag ?? '');
  assert.equal(await repairActor(at, address, { ...repair, by: 'test' }), true);
  assert.deepEqual(await team.add('eve'), { bob: 'read', eve: 'read' });
});
