/** Formats cells, messages and histories for traces and violation messages. */
import { historyOf } from '../../kv/paxos/change.ts';
import { describeBallot, isZero } from '../../kv/paxos/ballot.ts';
import type { Cell, RegisterReply, RegisterRequest } from '../../kv/paxos/messages.ts';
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
      const expected = o.kind === 'cas' ? ` over [${String(o.expected)}]` : '';
      return `  ${o.calledAt} to ${o.answeredAt}: ${o.kind} ${o.id}${target}${expected} -> ${result}`;
    })
    .join('\n');
}

export function describeMessage(m: RegisterRequest): string {
  const head = `${m.kind} ${m.key} ${describeBallot(m.ballot)}`;
  if (m.kind === 'prepare') return m.fast === null ? head : `${head} fast ${describeCell(m.fast)}`;
  if (m.kind !== 'accept') return head;
  return `${head} ${describeCell(m.cell)}${m.next === null ? '' : ` next ${describeBallot(m.next)}`}`;
}

export function describeReply(reply: RegisterReply): string {
  const head = `${reply.kind} ${describeBallot(reply.ballot)}`;
  if (reply.kind === 'nack') return `${head} promised ${describeBallot(reply.promised)}`;
  if (reply.kind === 'oldEpoch') return `${head}: the current epoch is ${reply.epoch}`;
  if (reply.kind !== 'promise' && reply.kind !== 'state') return head;
  const chosen = reply.chosen ? ' chosen' : '';
  return `${head} holding ${reply.fast ? 'fast ' : ''}${describeBallot(reply.acceptedAt)} ${describeCell(reply.cell)}${chosen}`;
}
