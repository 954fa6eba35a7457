/**
 * What lies in a Redis server, as texts that its scripts compare: every number has its digits up to a fixed width.
 *
 *   ballot   epoch (8), round (16), proposer (16)
 *   entry    promised (40), accepted at (40), floor before (40), accepted in epoch (8), fast, chosen, live (1 each),
 *            until (16), and the bytes of the cell, one character each
 *
 * Characters above U+007F travel as UTF-8, which every client of Redis does by itself, both ways.
 */
import { createHash } from 'node:crypto';
import { QuorateError } from '../../../runtime/index.ts';
import { ZERO } from '../../paxos/ballot.ts';
import { NOTHING_HELD } from '../../paxos/change.ts';
import type { Ballot, Cell, Config, Entry, Holding } from '../../paxos/messages.ts';
import { fieldsOf, readAll, readCell, readCellHead, ROUND_MAX, writeCell } from '../../storage/fields.ts';

const EPOCH_DIGITS = 8;
const FOUNDING_DIGITS = 16;
const DIGITS = 16;
const BALLOT = EPOCH_DIGITS + 2 * DIGITS;
const FLAGS = 3 * BALLOT + EPOCH_DIGITS;
const CELL = FLAGS + 3 + DIGITS;

export function malformed(what: string): QuorateError {
  return new QuorateError('bad_frame', `${what} has the wrong form`);
}

export function epochText(epoch: number): string {
  return String(epoch).padStart(EPOCH_DIGITS, '0');
}

export function countText(count: number): string {
  return String(count).padStart(DIGITS, '0');
}

/** A round, or a clock: whoever hears of it counts on from it, and writes that to the other servers. */
export function readRoundText(text: string): number {
  if (!/^\d{16}$/.test(text) || Number(text) > ROUND_MAX) throw malformed('a round in a Redis server');
  return Number(text);
}

export function ballotText({ epoch, round, proposer }: Ballot): string {
  return epochText(epoch) + countText(round) + countText(proposer);
}

export function readBallotText(text: string, at = 0): Ballot {
  const digits = text.slice(at, at + BALLOT);
  const proposer = Number(digits.slice(-DIGITS));
  if (!/^\d{40}$/.test(digits) || !Number.isSafeInteger(proposer)) throw malformed('a ballot in a Redis server');
  const epoch = Number(digits.slice(0, EPOCH_DIGITS));
  if (epoch === 0) return ZERO;
  const round = readRoundText(digits.slice(EPOCH_DIGITS, EPOCH_DIGITS + DIGITS));
  return { epoch, round, proposer };
}

/** What an acceptance brings: the part of an entry from its flags on. */
export function cellText(cell: Cell, isFast: boolean): string {
  const until = cell.bind?.until ?? 0;
  const bytes = fieldsOf((writer) => writeCell(writer, cell));
  const flags = `${isFast ? 1 : 0}0${cell.live ? 1 : 0}`;
  return flags + countText(Math.max(0, Math.ceil(until))) + Buffer.from(bytes).toString('latin1');
}

export function entryText(entry: Entry): string {
  const { promised, acceptedAt, floorBefore, acceptedEpoch, fast, chosen, cell } = entry;
  const head = ballotText(promised) + ballotText(acceptedAt) + ballotText(floorBefore) + epochText(acceptedEpoch);
  if (cell === null) return `${head}00-${countText(0)}`;
  const text = cellText(cell, fast);
  return head + text.charAt(0) + (chosen ? '1' : '0') + text.slice(2);
}

const ONLY_PROMISED = /^\d{40}0{40}\d{48}00-0{16}$/;
const ACCEPTED = /^\d{40}(?!0{8})\d{88}[01]{3}\d{16}./s;

/** Whose parts do not agree is refused: one that was cut must not pass for one in which nothing was accepted. */
function readEntry(text: string, readBytes: (bytes: Uint8Array) => Cell): Entry {
  const cell = ACCEPTED.test(text) ? readBytes(Buffer.from(text.slice(CELL), 'latin1')) : null;
  const isRight = cell === null ? ONLY_PROMISED.test(text) : cell.live === (text.charAt(FLAGS + 2) === '1');
  if (!isRight) throw malformed('an entry in a Redis server');
  return {
    promised: readBallotText(text),
    acceptedAt: readBallotText(text, BALLOT),
    fast: text.charAt(FLAGS) === '1',
    cell,
    chosen: text.charAt(FLAGS + 1) === '1',
    acceptedEpoch: Number(text.slice(3 * BALLOT, FLAGS)),
    floorBefore: readBallotText(text, 2 * BALLOT),
    seen: null,
  };
}

export function readEntryText(text: string): Entry {
  // no byte is written so, and it would be read as another one
  if (/[\u0100-\uffff]/.test(text)) throw malformed('an entry in a Redis server');
  return readEntry(text, (bytes) => readAll(bytes, readCell));
}

/** Of an entry whose end may be missing: what a listing tells. */
export function readHeadText(text: string): Holding {
  const entry = text === '' ? null : readEntry(text, readCellHead);
  return entry?.cell == null ? NOTHING_HELD : entry;
}

/** The time that an entry is bound to; Infinity: none. */
export function readUntilText(text: string): number {
  return Number(text.slice(CELL - DIGITS, CELL)) || Infinity;
}

/** What a server tells of an entry; where it has none, its floor says how much it may have forgotten. */
export function readHoldingText(text: string, floor: string): Holding {
  if (text === '') return { ...NOTHING_HELD, floorBefore: readBallotText(floor) };
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = readEntryText(text);
  return { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore };
}

export function idsOf({ members }: Config): string[] {
  return members.map(({ id }) => id);
}

/** Clients that see the same claims make the same one. Its `cluster` names this founding, in all that follow it. */
export function firstConfig(claims: readonly string[]): Config {
  const ids = claims.toSorted();
  return configOf(createHash('sha256').update(ids.join()).digest('hex').slice(0, FOUNDING_DIGITS), 1, ids);
}

export function nextConfig({ cluster, epoch }: Config, ids: readonly string[]): Config {
  return configOf(cluster, epoch + 1, ids);
}

/** The epoch with the founding, and the ids of the members in the order of their places. */
export function configText(config: Config): string {
  return [`${config.epoch}${config.cluster && `@${config.cluster}`}`, ...idsOf(config)].join(' ');
}

export function readConfigText(text: string): Config {
  // the first builds did not name the founding
  const [, epoch, founding = '', ids] = /^([1-9]\d{0,7})(?:@(\w+))? (.+)$/.exec(text) ?? [];
  if (ids === undefined) throw malformed('a configuration in a Redis server');
  return configOf(founding, Number(epoch), ids.split(' '));
}

function configOf(cluster: string, epoch: number, ids: readonly string[]): Config {
  const members = ids.map((id) => ({ name: id, id }));
  return { cluster, epoch, size: ids.length, members, syncEpoch: 1, resetEpoch: 0, firstRound: 0, prev: null };
}
