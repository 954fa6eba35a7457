/**
 * An instance of the bank. It makes random orders until it reads a line from stdin. It answers each line with a line
 * that begins with the same word, and that has an `Audit` as JSON.
 */
import { randomInt } from 'node:crypto';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { channelAt } from '../../kv/actors/client/channel.ts';
import { registersAt } from '../../kv/coordination/registers.ts';
import * as library from '../../kv/index.ts';
import { Random } from '../../kv/tools/testing/random.ts';
import { ACCOUNT_TYPE, hostAccounts, type Statement } from './account.ts';
import type { Bank } from './books.ts';
import { findLeftovers } from './leftovers.ts';
import { appendNote, readNotes } from './note-file.ts';
import { drawOrder } from './orders.ts';
import { Teller } from './teller.ts';

export interface Settings {
  readonly bank: Bank;
  readonly host: string;
  readonly notes: string;
  readonly options: library.QuorateOptions;
  /** The address at which this node reaches each other node. */
  readonly routes?: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

export interface Audit {
  readonly statements: readonly Statement[];
  readonly garbage: readonly string[];
}

const CUSTOMERS = 3;
const PAUSE_MS_MAX = 200;
const FILLER_BYTES = 1200;

const { bank, host, notes, options, routes } = JSON.parse(process.argv[2] ?? '') as Settings;
const shared = { random: Math.random, sleep };
const accounts = hostAccounts({ ...shared, library, fillerBytes: FILLER_BYTES }, { afterParking: bank.afterParking });
const name = `${host}#${process.pid}`;
const teller = new Teller({ ...shared, name, host, accounts, note: (note) => appendNote(notes, note) });
const random = new Random(randomInt(2 ** 32));
let orders = 0;
let isOpen = true;

async function keepOrdering(): Promise<void> {
  while (isOpen) {
    await teller.perform(drawOrder(random, `${name}-${++orders}`, bank.keys));
    await sleep(randomInt(PAUSE_MS_MAX));
  }
}

const quorate = await library.startQuorate({ ...options, ...(routes && { resolve: (node) => routes[node] ?? null }) });
await quorate.ready();
const [earlier, { signal }] = [readNotes(notes), new AbortController()];
for (const key of bank.keys) void teller.subscribe(key, earlier, signal);
void teller.unpark(signal);
const repeated = earlier.flatMap((note) =>
  note.kind === 'began' && note.order.action === 'sendWithKey' ? note.order : [],
);
const working = [
  ...repeated.slice(-5).map((order) => teller.perform(order)),
  ...Array.from({ length: CUSTOMERS }, keepOrdering),
];

for await (const word of createInterface(process.stdin)) {
  const at = quorate.node.scheduler;
  isOpen = false;
  await Promise.all(working);
  const { garbage } = await findLeftovers(registersAt(at), channelAt(at, ACCOUNT_TYPE).committed);
  const statements = await Promise.all(bank.keys.map((key) => accounts.get(key).statement()));
  console.log(word, JSON.stringify({ statements, garbage } satisfies Audit));
}
