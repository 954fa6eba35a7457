/** Formats cells and histories for violation messages. */
import { historyOf } from '../../kv/paxos/change.ts';
import { describeBallot, isZero } from '../../kv/paxos/ballot.ts';
import type { Cell } from '../../kv/paxos/messages.ts';
import type { HistoryOperation } from './linearizable.ts';

export function describeCell(cell: Cell | null): string {
  if (cell === null) return 'nothing';
  const hist = historyOf(cell).map(describeBallot).join(' ');
  const value = cell.live ? `[${String(cell.value)}] of ${describeBallot(cell.created)}` : 'tombstone';
  return `${value} (${hist}${isZero(cell.historyCut) ? '' : `, cut ${describeBallot(cell.historyCut)}`})`;
}

export function describeHistory(operations: readonly HistoryOperation[]): string {
  return operations
    .map((o) => {
      const result =
        o.answeredAt === Infinity ? 'no answer' : o.result === undefined ? 'applied' : `[${String(o.result)}]`;
      const target = o.kind === 'erase' ? ` of the value that ${o.target} created` : '';
      return `  ${o.calledAt} to ${o.answeredAt}: ${o.kind} ${o.id}${target} -> ${result}`;
    })
    .join('\n');
}
