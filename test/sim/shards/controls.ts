/** Negative controls of the redo log. They work like those of whole clusters (../cluster/controls.ts). */
import type { ClusterControl } from '../cluster/controls.ts';

type Patch = readonly [module: string, from: string, to: string];

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([module, from, to]) => ({ module: `kv/shards/${module}`, from, to }));
  return { name: `log-${name}`, rule, scenario: `shards/${scenario}`, replacements };
}

export const SHARD_CONTROLS: readonly ClusterControl[] = [
  control('epoch-unchecked', 'a host does not take a header that has a higher epoch', 'opens', [
    'redo-log',
    'epoch > this.#epoch',
    'false',
  ]),
  control('unsealed', "a new owner seals the former owner's next slot", 'takeovers', [
    'redo-log',
    'this.freeSlots === 0',
    'true',
  ]),
  control('opens-unchecked', 'the header is written again after the seal', 'opens', [
    'redo-log',
    'await this.announce(this.header.from, false);',
    '',
  ]),
  control('conflict-ignored', "a conflict ends the host, unless the bytes are the host's own", 'takeovers', [
    'redo-log',
    'current.bytes !== bytes',
    'false',
  ]),
  control('ring-overrun', 'a slot is used again only after the header has passed its entry', 'takeovers', [
    'redo-log',
    'this.header.from + SLOTS - this.next',
    'SLOTS',
  ]),
  control('parts-count', 'a commit counts only if its last entry exists', 'parts', [
    'log-format',
    'one[MARK_AT] === LAST',
    'true',
  ]),
  control('commits-after-parts', 'the header passes an incomplete commit before a new owner commits', 'parts', [
    'shard-owner',
    'this.rows = new OwnedRows(this, log, inherited);',
    'return void (this.rows = new OwnedRows(this, log, inherited));',
  ]),
  control('passes-parts', 'the header does not pass a commit in progress', 'parts', [
    'applier',
    '?.entry ?? this.#end,',
    '?.entry ?? log.next,',
  ]),
  control('version-late', 'the versions of a batch are chosen before it is announced', 'takeovers', [
    'applier',
    'stored.swap(row.key, version, stamp, value)',
    'stored.read(row.key).then((state) => stored.swap(row.key, state.version, stamp, value))',
  ]),
  control('passes-batch', 'the header passes an entry only when the batch of its rows is confirmed', 'takeovers', [
    'applier',
    'log.announce(this.#commits[0]',
    'log.announce(this.#commits.find(({ rows }) => !batch.some(({ row }) => row === rows[0]))',
  ]),
  control('not-voided', "the former owner's batch is voided", 'batches', [
    'redo-log',
    'isApplying ? [...voided, batch] : voided',
    'voided',
  ]),
  control('voided-dropped', 'a second takeover keeps the voided batches of the header', 'batches', [
    'redo-log',
    'isApplying ? [...voided, batch] : voided',
    'isApplying ? [batch] : []',
  ]),
  control('deletion-skipped', 'a deletion needs no write only if the row has never been in a batch', 'readers', [
    'applier',
    'row.isNew = false;',
    '',
  ]),
  control('releases-unapplied', 'a shard is released only when its rows have been applied', 'takeovers', [
    'shard-owner',
    'async release(shards) {',
    `async release(shards) {
       for (const shard of shards.keys()) this.#since.delete(shard);
       await this.rows.whenDurable();
       return this.#change((map) => this.#without(map, shards, false));`,
  ]),
  control('former-changes-map', 'only the holder of a log changes its shards in the map', 'takeovers', [
    'shard-owner',
    'this.#logIn(map) === FREE ? null : change(map)',
    'change(map)',
  ]),
  control('applies-under-read', "a batch waits for the owner's reads that began before it", 'readers', [
    'applier',
    'this.#host.whenRead()',
    'null',
  ]),
  control('header-only-before', 'a reader of the log reads the header after the slots', 'readers', [
    'log-format',
    'if ((from = await readFrom()) !== before)',
    'if (await this.readChanges(from, endOfLog(slots, from)) === null && (from = await readFrom()))',
  ]),
  control('header-only-after', 'a reader of the log reads the header before the slots', 'readers', [
    'log-format',
    '!== before)',
    '=== null)',
  ]),
  control('map-unchecked', 'a reader without the word of an owner checks that the map is unchanged', 'readers', [
    'committed-rows',
    '(await this.#map.read()).epoch === map.epoch',
    'true',
  ]),
  control('page-ends-in-tie', 'a page does not end among keys whose first 1,024 bytes are equal', 'readers', [
    'table',
    '!isCut(last)',
    'true',
  ]),
];
