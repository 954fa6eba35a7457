/**
 * A chat room for the guests of three nodes. The room is one process, which the first word starts on one of the nodes:
 * so all read the same, in the same order. Who is there is known to a group of processes: when the node of the room is
 * lost the next word starts it elsewhere, and nobody has to come in again.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Paxtor } from 'quorate';
import { run, send, type Self } from 'quorate/runtime';
import { GenServer, Next, Pg, type Call, type CallResult, type From } from 'quorate/supervisors';
import { onThreeNodes } from '../three-nodes.ts';

const GUESTS = 3;

class Room extends GenServer<void, Call<string, number>> {
  override async handleCall(words: string, _from: From<number>): Promise<CallResult<void, number>> {
    const guests = await Pg.getMembers('guests of the kitchen');
    for (const guest of guests) send(guest, words);
    return Next.reply(guests.length, undefined);
  }
}

async function visit(self: Self, name: string): Promise<void> {
  // not before Pg runs here, which the room needs: from now on others may start it on this node
  const kitchen = Paxtor.name('kitchen', Room);
  await Pg.join('guests of the kitchen', self.pid);
  while ((await Room.call(kitchen, `${name} is here`)) < GUESTS) await delay(50);
  await Room.call(kitchen, `${name} says goodbye`);
  for (let goodbyes = 0; goodbyes < GUESTS;) {
    const words = (await self.receive()) as string;
    if (!words.endsWith('goodbye')) continue;
    goodbyes += 1;
    console.log(`${name} reads: ${words}`);
  }
}

await onThreeNodes(import.meta.url, async (_quorate, number) => {
  await Pg.startLink();
  await run((self) => visit(self, ['anna', 'bert', 'carl'][number - 1] as string));
});
