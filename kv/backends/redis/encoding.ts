/**
 * Ballots and entries as the strings that the servers store. Numbers have a fixed width, so that scripts can compare
 * them as strings: Lua's numbers would round them.
 *
 *   ballot   epoch (8), round (16), proposer (16)
 *   entry    promised (40), acceptedAt (40), lowWaterBefore (40), acceptedEpoch (8), chosen (1), content
 *   content  empty if nothing was accepted; otherwise live (1) and the bytes of the cell, one character each
 */
import { ZERO } from '../../paxos/ballot.ts';
import { NOTHING_HELD } from '../../paxos/change.ts';
import type { Ballot, Cell, Holding } from '../../paxos/messages.ts';
import { fieldsOf, readAll, readCell, writeCell } from '../../storage/fields.ts';

export function encodeEpoch(epoch: number): string {
  return String(epoch).padStart(8, '0');
}

export function encodeBallot({ epoch, round, proposer }: Ballot): string {
  return encodeEpoch(epoch) + String(round).padStart(16, '0') + String(proposer).padStart(16, '0');
}

export function decodeBallot(text: string): Ballot {
  const epoch = Number(text.slice(0, 8));
  return epoch === 0 ? ZERO : { epoch, round: Number(text.slice(8, 24)), proposer: Number(text.slice(24, 40)) };
}

export function encodeContent(cell: Cell): string {
  return (cell.live ? '1' : '0') + Buffer.from(fieldsOf((writer) => writeCell(writer, cell))).toString('latin1');
}

/**
 * Decodes a server's entry for a key. `entry` is empty if the server has no entry, and the server's low-water mark then
 * shows what it may have purged.
 */
export function decodeEntry(entry: string, lowWater: string): Holding {
  if (entry === '') return { ...NOTHING_HELD, lowWaterBefore: decodeBallot(lowWater) };
  return {
    acceptedAt: decodeBallot(entry.slice(40, 80)),
    lowWaterBefore: decodeBallot(entry.slice(80, 120)),
    acceptedEpoch: Number(entry.slice(120, 128)),
    chosen: entry[128] === '1',
    fast: false,
    cell: entry.length > 129 ? readAll(Buffer.from(entry.slice(130), 'latin1'), readCell) : null,
  };
}
