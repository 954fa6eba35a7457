/** Negative controls for the checker of the books. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Entry, Payment, Statement } from './account.ts';
import { checkBooks, type Bank } from './books.ts';
import type { Note, Outcome } from './teller.ts';

const BANK: Bank = { keys: ['a', 'b'], hosts: ['host'], afterParking: 'wait' };

const payment = (id: string): Payment => ({ id, from: 'a', to: 'b', amount: 5, route: 'direct', delayMs: 0 });
const debits = (...ids: string[]): Entry[] =>
  ids.map((id, i) => ({ ...payment(id), side: 'debit', balance: -5 * (i + 1) }));
const credits = (...ids: string[]): Entry[] =>
  ids.map((id, i) => ({ ...payment(id), side: 'credit', balance: 5 * (i + 1) }));

function statementOf(history: readonly Entry[]): Statement {
  return {
    balance: history.at(-1)?.balance ?? 0,
    entries: history.length,
    history,
    recent: history.map((_, i) => i + 1),
  };
}

function attempt(id: string, outcome: Outcome, statement?: Statement): Note[] {
  const order = { action: statement ? 'statement' : 'transfer', payment: payment(id) } as const;
  return [
    { kind: 'began', attempt: id, teller: 'teller', order },
    { kind: 'ended', attempt: id, outcome, ...(statement && { statement }) },
  ];
}

/** Checks two transfers from a to b, of which the first is acknowledged. */
function check(a: Entry[], b: Entry[], second: Outcome = 'unknown', later: readonly Note[] = []): string[] {
  const events = (key: string, log: Entry[]): Note[] =>
    log.map((entry) => ({ kind: 'event', host: 'host', key, cursor: '', entry }));
  const notes = [...attempt('x', 'applied'), ...attempt('y', second), ...events('a', a), ...events('b', b), ...later];
  return checkBooks(BANK, notes, [statementOf(a), statementOf(b)]);
}

test('the books balance whether or not a transfer with an unknown outcome has happened', () => {
  assert.deepEqual(check(debits('x', 'y'), credits('x', 'y')), []);
  assert.deepEqual(check(debits('x'), credits('x')), []);
});

test('the books report a lost call, a lost message and a message without a debit', () => {
  assert.deepEqual(check([], []), ['x has no entry']);
  assert.deepEqual(check(debits('x', 'y'), credits('x')), ['y has only a debit']);
  assert.deepEqual(check(debits('x'), credits('x', 'y')), ['y has only a credit']);
});

test('the books reject a send that overtakes a transaction which had committed before it began', () => {
  const entries = credits('y', 'x').map((entry) => ({ ...entry, from: null }));
  const [[yBegan, yEnded], [xBegan, xEnded]] = entries.map((one): [Note, Note] => {
    const order = { action: one.id === 'x' ? 'sendInTransaction' : 'send', payment: one } as const;
    return [
      { kind: 'began', attempt: one.id, teller: 'teller', order },
      { kind: 'ended', attempt: one.id, outcome: 'applied' },
    ];
  }) as [[Note, Note], [Note, Note]];
  const events = entries.map((entry): Note => ({ kind: 'event', host: 'host', key: 'b', cursor: '', entry }));
  const checkAfter = (...notes: Note[]): string[] =>
    checkBooks(BANK, [...notes, ...events], [statementOf([]), statementOf(entries)]);
  assert.deepEqual(checkAfter(xBegan, yBegan, xEnded, yEnded), []);
  assert.throws(() => checkAfter(xBegan, xEnded, yBegan, yEnded), /y has overtaken x/);
});

test('the books reject duplicates, overtaking, refused entries, wrong sums and wrong or stale statements', () => {
  const [a, b] = [debits('x', 'y'), credits('x', 'y')];
  const read = (statement: Statement): string[] => check(a, b, 'applied', attempt('read', 'applied', statement));
  assert.throws(() => check(a, credits('x', 'x')), /booked twice/);
  assert.throws(() => check(a, credits('y', 'x')), /y has overtaken x/);
  assert.throws(() => check(a, b, 'not-applied'), /y was rolled back/);
  assert.throws(() => check(debits('x'), [{ ...(b[0] as Entry), amount: 6, balance: 6 }]), /add up to 1/);
  assert.throws(() => check(a, b.slice(1)), /events of b do not match its balance/);
  assert.throws(() => read({ ...statementOf(b), balance: 5 }), /history of b does not match its balance/);
  assert.throws(() => read(statementOf(credits('y'))), /history of b does not match its events/);
  assert.throws(() => read(statementOf(credits('x'))), /is stale/);
});
