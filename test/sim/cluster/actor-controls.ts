/** Negative controls of durable actors. Each one breaks a rule of PROTOCOL.md, 11. ../shards has those of the log. */
import type { ClusterControl } from './controls.ts';

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([file, from, to]) => ({ module: `kv/actors/${file}`, from, to }));
  return { name, rule, scenario: `cluster/${scenario}`, replacements };
}

export { control as actorControl };

type Patch = readonly [file: string, from: string, to: string];

const MAIL = 'transfers/mail';

export const ACTOR_CONTROLS: readonly ClusterControl[] = [
  control('replies-before-commit', 'an actor replies after its changes are durable', MAIL, [
    'hosting/activation',
    'record.rows.after(record.group, () => call.reply(answer));',
    'call.reply(answer);',
  ]),
  control('reads-without-lease', 'a host answers only while its lease is valid', 'actors/stale-hosts', [
    'hosting/requests',
    'hold.remainingMs() > 0',
    'true',
  ]),
  control('takes-from-member', 'a log is taken over only from a host that has left', 'actors/stale-hosts', [
    'recovery/recovery',
    'members.has(holder.host) || (await members.isAlive(holder.host))',
    'members.isConnected(holder.host)',
  ]),
  control('results-not-stored', 'an actor stores the result of a call with the state', 'actors/kills', [
    'calls/runner',
    'record.results.add(call, outcome);',
    '',
  ]),
  control('effects-before-commit', 'timers and methods that wait start only on durable state', 'actors/kills', [
    'calls/runner',
    'outcome === null && self.alive && instance.mayWait(invocation)',
    'false',
  ]),
  control('sends-survive-throw', 'a throw rolls back the sends of a call', MAIL, [
    'state/instance',
    'end(thrownIn(invocation, error))',
    '(transaction.writes?.sends.forEach((send) => this.#effects.send(send)), end(thrownIn(invocation, error)))',
  ]),
  control('sends-before-commit', 'a message leaves the outbox only after the commit of its call', MAIL, [
    'messages/outbox',
    'rows.after(rows.group, ',
    'rows.after(0, ',
  ]),
  control('mark-ignored', "a shard drops the messages up to their stream's high-water mark", MAIL, [
    'messages/intake',
    'stream !== null && parcel[0] <=',
    'false && parcel[0] <=',
  ]),
  control('acknowledges-early', 'a batch is acknowledged only after the commit of its inboxes', 'transfers/kills', [
    'hosting/requests',
    'rows.after(record.group, () => answer(isStored))',
    'answer(isStored)',
  ]),
  control('mailbox-overtaken', 'the batch after an entry asks the owner to drain the mailbox first', MAIL, [
    'messages/courier',
    'this.#drained.delete(shard);',
    '',
  ]),
  control('moved-sender-overtakes', 'the first batch of a log after an acquisition asks for a drain', MAIL, [
    'messages/courier',
    'this.#drained.clear();',
    '',
  ]),
  control('entries-without-epoch', 'the entries of a mailbox are ordered by the epoch of the map', MAIL, [
    'messages/courier',
    'stream.epoch() + stream.id',
    'stream.id',
  ]),
  {
    ...control('mailbox-listed-once', 'an entry is taken only from a listing that began after it existed', MAIL),
    replacements: [
      {
        module: 'kv/shards/mailboxes',
        from: 'if (first.rows.length === 0)',
        to: 'return { entries: first.rows, isAll: first.last === null }; if (false)',
      },
      { module: 'kv/shards/mailboxes', from: '{ ...query, valueBytes: 0 }', to: 'query' },
    ],
  },
  control('entry-removed-early', 'an entry is deleted only after the commit of its inboxes', MAIL, [
    'messages/intake',
    'store.rows.after(shard.group, resolve)',
    'resolve()',
  ]),
  control('outbox-left-at-release', 'the outbox is delivered before a shard is released', MAIL, [
    'hosting/engine',
    'await this.#outbox.whenStored();',
    '',
  ]),
  control('outbox-not-recovered', 'a recovery delivers the outbox of the former host', MAIL, [
    'recovery/recovery',
    'await new Outbox(host.at, owner).recover();',
    '',
  ]),
  control('taken-forgotten', 'a shard remembers the entries of transactions that it has taken', MAIL, [
    'messages/intake',
    'this.#shard.taken.has(name) ||',
    '',
  ]),
  control('transaction-overtaken', 'the batches after a send in a transaction ask for a drain', MAIL, [
    'messages/sender',
    "? 'owner-after-mailbox'",
    "? 'owner'",
  ]),
  control('entries-by-first', 'an entry is named by its last position', 'transfers/outside', [
    'messages/courier',
    'parcels.at(-1)?.[0]',
    'parcels[0]?.[0]',
  ]),
  control('counts-drift', "a shard's row changes in the same commit as the heads", MAIL, [
    'storage/record-store',
    'record.counted = counts;',
    '',
  ]),
];
