/** `quorate locks` and `quorate singletons`: who has them and who waits; and the way to take one away. */
import { hasCode } from '../../runtime/index.ts';
import { describeValue, realEnv, sleep } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import type { LockStatus, LockTicket } from '../locks/list-locks.ts';
import { Paxtor } from '../locks/paxtor.ts';
import { takeAway, takeoverMsOf } from '../locks/take-away.ts';
import { singletonOf } from '../coordination/singletons/messages.ts';
import type { ListCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { guestTimes, startGuest, TAKEOVER_MS } from './guest.ts';
import { printJson, printLines, tell } from './print.ts';

interface Row extends LockStatus {
  /** As it is typed: strings without quotes, unless they look like another value. */
  readonly name: string;
}

export async function runListCommand(command: ListCommand): Promise<number> {
  if (command.release !== undefined) await release(command, TAKEOVER_MS);
  else
    await withRows(command, TAKEOVER_MS, (rows) =>
      command.json ? printJson(rows.map(plainRow)) : printLines(rows.flatMap(describeRow)),
    );
  return EXIT_CODES.ok.code;
}

async function withRows<T>(command: ListCommand, takeoverMs: number, use: (rows: Row[]) => T | Promise<T>): Promise<T> {
  const guest = await startGuest(command, guestTimes(takeoverMs));
  try {
    return await use((await Paxtor.query()).flatMap((status) => rowOf(command.command, status)));
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new CommandError('unreachable', error.message, error);
  } finally {
    await guest.stop();
  }
}

function rowOf(what: ListCommand['command'], status: LockStatus): Row[] {
  const singleton = singletonOf(status.key);
  if ((singleton === null) !== (what === 'locks')) return [];
  const key = singleton === null ? status.key : singleton.key;
  return [{ ...status, name: nameOf(key) }];
}

function nameOf(key: unknown): string {
  if (typeof key !== 'string') return describeValue(key);
  return /^[[{"]|^(-?\d+(\.\d+)?|true|false|null|undefined)$/.test(key) ? JSON.stringify(key) : key;
}

/** As a guest with the holder's takeover time: so the members keep the lock that long, whatever becomes of this. */
async function release(command: ListCommand, ownMs: number, seen?: Row): Promise<void> {
  const found = await withRows(command, ownMs, async (rows) => {
    const row = rowToRelease(command, rows);
    if (seen?.holders.some(({ token }) => row.holders.some((one) => one.token === token)) === false)
      throw new CommandError('refused', `${row.name} was given back meanwhile, and ${holdersIn(row)} has it now`);
    const holderMs = await takeoverMsOf(row.key);
    if (holderMs <= ownMs) await releaseRow(command, row, ownMs);
    return { row, holderMs };
  });
  if (found.holderMs > ownMs) await release(command, found.holderMs, found.row);
}

const holdersIn = ({ holders }: Row): string => holders.map(({ node }) => node).join(', ');

function rowToRelease({ release: name, isForced }: ListCommand, rows: readonly Row[]): Row {
  const held = rows.filter(({ holders }) => holders.length > 0);
  const row = held.find((one) => one.name === name) ?? held.find((one) => one.name === nameOf(name));
  if (row === undefined) throw new CommandError('refused', `nobody has ${name}`);
  if (isForced) return row;
  throw new CommandError('refused', `${holdersIn(row)} has ${name}, and what it does may be cut short: add --force`);
}

async function releaseRow({ release: name, json }: ListCommand, row: Row, keptMs: number): Promise<void> {
  const holders = holdersIn(row);
  let untilMs = Infinity;
  await takeAway(row.key, keptMs, () => {
    untilMs = realEnv.now() + keptMs;
    if (keptMs > TAKEOVER_MS) tell(`keeping ${name} for ${keptMs / 1000} s, in which ${holders} has to stop`);
  }).catch((error: unknown) => {
    if (!hasCode(error, 'lock_lost')) throw error;
    tell(`${name} could not be kept: its next holder may begin before ${holders} has stopped`);
    // the stop of the guest would give it back
    return sleep(realEnv, Math.max(0, Math.min(keptMs, untilMs - realEnv.now())));
  });
  if (json) printJson(plainRow(row));
  else printLines([`${name} was taken away from ${holders}`]);
}

function describeRow({ name, holders, waiters }: Row): string[] {
  const ticket = ({ node, sinceMs, permits }: LockTicket): string => {
    const among = permits === 1 ? '' : permits === null ? ', shared' : `, one of ${permits}`;
    return `${node} since ${timeOf(sinceMs)}${among}`;
  };
  return [
    name,
    ...holders.map((one) => `  held by ${ticket(one)}, token ${one.token ?? ''}`),
    ...waiters.map((one) => `  waits: ${ticket(one)}`),
  ];
}

function plainRow({ name, holders, waiters }: Row): object {
  const plain = ({ node, pid, token, sinceMs, permits }: LockTicket): object => ({
    node,
    pid: pid.toString(),
    since: timeOf(sinceMs),
    permits,
    ...(token === null ? {} : { token }),
  });
  return { name, holders: holders.map(plain), waiters: waiters.map(plain) };
}

function timeOf(ms: number): string {
  return new Date(ms).toISOString();
}
