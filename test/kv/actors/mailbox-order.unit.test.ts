/** The races between a listing of a mailbox and a sender that are too narrow for the simulation to find. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { entryKey } from '../../../kv/actors/addresses.ts';
import { encodeEntry, Positions, type Preparer } from '../../../kv/actors/entry.ts';
import { Mailbox } from '../../../kv/actors/mail/mailbox.ts';
import { type Receiver } from '../../../kv/actors/messages/deliverer.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { startQuorate } from '../../../kv/index.ts';

const ADDRESS = { type: 'account', key: 'ben' };

async function openMailbox(t: TestContext) {
  const quorate = await startQuorate({ dataDir: null, threads: 0, logger: false });
  t.after(() => quorate.stop());
  const at = quorate.node.scheduler;
  const [registers, positions] = [registersAt(at), new Positions(at.env)];
  const mailbox = new Mailbox({ ...ADDRESS, at, record: { taken: new Map() } } as unknown as Receiver);
  mailbox.onNotice([[], []]);
  return {
    registers,
    /** Returns the function that writes the sender's next entry. */
    nextEntry(method: string) {
      const key = entryKey(ADDRESS, positions.next(1));
      return (preparer: Preparer | null = null) =>
        registers.change(key, () => encodeEntry([{ method, args: '' }], preparer));
    },
    /** Resolves to the methods of the messages that the mailbox yields until it has no more work. */
    async drain(doubt: string) {
      const methods: string[] = [];
      for (mailbox.onNotice([[], [doubt]]); mailbox.hasWork;)
        for (const delivery of await mailbox.next()) {
          delivery.take();
          methods.push(delivery.message.method);
        }
      return methods;
    },
  };
}

test('a listing that misses an entry and contains a later one does not reorder them', async (t) => {
  const box = await openMailbox(t);
  for (const method of ['first', 'second']) await box.nextEntry(method)();
  const page = box.registers.page.bind(box.registers);
  const withoutFirst: typeof page = async (...args) => {
    const { registers, rest } = await page(...args);
    return { registers: registers.slice(1), rest };
  };
  t.mock.method(box.registers, 'page', withoutFirst, { times: 1 });
  assert.deepEqual(await box.drain('a'), ['first', 'second']);
});

test('an entry waits behind an earlier entry of its sender that is not decided yet', async (t) => {
  const box = await openMailbox(t);
  const writeFirst = box.nextEntry('first');
  // The head of the sender is still at the version that the committing write expects.
  await writeFirst(['account', 'anna', 0]);
  await box.nextEntry('second')();
  assert.deepEqual(await box.drain('a'), []);
  await writeFirst();
  assert.deepEqual(await box.drain('b'), ['first', 'second']);
});
