/** Negative controls of durable actors. Each one breaks a rule of PROTOCOL.md, 11. */
import type { ClusterControl } from './controls.ts';

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([file, from, to]) => ({ module: `kv/actors/${file}`, from, to }));
  return { name, rule, scenario: `cluster/${scenario}`, replacements };
}

type Patch = readonly [file: string, from: string, to: string];

export const ACTOR_CONTROLS: readonly ClusterControl[] = [
  control('replies-before-write', 'an actor replies after its write is durable', 'actors/backend', [
    'committer',
    'this.#isWriting = record.isChanged;',
    `for (const { call, answer } of started.slice(0, count)) this.#host.reply(call, answer);
     this.#isWriting = record.isChanged;`,
  ]),
  control('ownership-unchecked', 'an actor is written only if no other activation has claimed it', 'actors/backend', [
    'ownership',
    'this.#swap(this.version, stored)',
    'registersAt(this.#host.at).read(this.#register).then(({ version }) => this.#swap(version, stored))',
  ]),
  control('claims-from-member', 'an actor is claimed only if its owner has released it or has left', 'actors/faults', [
    'ownership',
    'await members.isAlive(owner)',
    'false',
  ]),
  control('reads-without-lease', 'an actor replies only while its lease is valid', 'actors/takeovers', [
    'committer',
    'const { hold } = this.#host;',
    'const hold = { remainingMs: () => 1 };',
  ]),
  control('results-not-stored', 'an actor stores the result of a call with the state', 'actors/backend', [
    'runner',
    'this.#record.results.add(call, outcome);',
    '',
  ]),
  control('effects-before-write', 'timers and methods that wait start only on durable state', 'actors/faults', [
    'committer',
    'this.#record.isChanged || this.#isWriting',
    'false',
  ]),
  control('wakeups-not-adopted', 'hosts adopt the wake-ups of a host that has left', 'actors/backend', [
    'wakeups',
    'host.owns(shard ?? shardOfActor(key))',
    'false',
  ]),
  // Each owner continues the page numbers of the head, so the pages of a former owner replace those of its successor.
  control(
    'pages-without-epoch',
    "a former owner's late write cannot replace a page",
    'transfers/backend',
    [
      'ownership',
      'this.isTakenOver = previous',
      'this.epoch = 1; this.#serials = record.notes.lastPage?.[1] ?? 0; void previous',
    ],
    [
      'rows/pages',
      'create(registersAt(this.#at), pageKey(this.#address, id), bytes)',
      `(async (registers, key) => {
         let last = { isWritten: false, current: { version: 0 } };
         while (!last.isWritten) last = await registers.swap(key, last.current.version, bytes);
         return last.current.version;
       })(registersAt(this.#at), pageKey(this.#address, id))`,
    ],
    // Only the late write is left to do harm: there is no cache of uncommitted pages, and no late deletion.
    ['rows/pages', 'this.#cache.get(this.#nameOf(id))?.page ?? ', ''],
    ['writer', 'await inBatches(pages, ([id]) => record.pages.remove(id));', ''],
  ),
  control('taken-not-stored', 'an actor commits which messages it has taken with their effects', 'transfers/postgres', [
    'record',
    'taken.size > 0 &&',
    'false &&',
  ]),
  control('sends-survive-throw', 'a throw rolls back the sends of a call', 'transfers/postgres', [
    'instance',
    'active.state.rollBack();\n            if (method',
    '{ active.state.rollBack(); this.#change((record) => record.sends.push(...(transaction.writes?.sends ?? []))); }\nif (method',
  ]),
  control(
    'prepared-delivered',
    'a message runs only if the write of its sender has committed it',
    'transfers/backend',
    ['mail/mailbox', 'if (preparer === null)', 'if (true)'],
  ),
  control(
    'first-notice-trusted',
    'a new activation lists its mailbox before it follows notices',
    'transfers/postgres',
    ['mail/mailbox', ' #mustList = true;', ' #mustList = false;'],
  ),
  control('pages-not-swept', 'a new owner deletes the pages that a former one has not committed', 'transfers/backend', [
    'active-actor',
    'ownership.isTakenOver',
    'false',
  ]),
];
