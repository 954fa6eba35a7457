/** `quorate locks` and `quorate singletons` list the holders and waiters, and take a lock away with `--release`. */
import { hasCode } from '../../../runtime/index.ts';
import { describeValue, realEnv, sleep } from '../../../runtime/internal.ts';
import { listLocks, forceRelease, type LockRequestStatus, type LockStatus } from '../../coordination/locks/query.ts';
import type { ListCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printJson, printLines, printNotice } from './print.ts';

interface Row extends LockStatus {
  /** The key as a user types it. A string has quotes only if it looks like another kind of value. */
  readonly name: string;
}

const KINDS = { locks: 'lock', singletons: 'singleton' } as const;

export async function runListCommand(command: ListCommand): Promise<number> {
  if (command.release !== undefined) await release(command);
  else await withRows(command, undefined, (rows) => printRows(command, rows));
  return EXIT_CODES.ok.code;
}

function printRows({ command, json }: ListCommand, rows: readonly Row[]): void {
  if (json) printJson(rows.map(plainRow));
  else if (rows.length === 0) printNotice(`There are no ${command}.`);
  else printLines(rows.flatMap(describeRow));
}

function withRows<T>(
  command: ListCommand,
  leaseMs: number | undefined,
  use: (rows: Row[], leaseMs: number) => T | Promise<T>,
): Promise<T> {
  return withGuest({ ...command, leaseMs }, async (guest) =>
    use(
      (await listLocks(KINDS[command.command])).map((lock) => ({ ...lock, name: nameOf(lock.key) })),
      guest.leaseMs,
    ),
  );
}

function nameOf(key: unknown): string {
  if (typeof key !== 'string') return describeValue(key);
  return /^[[{"]|^(-?\d+(\.\d+)?|true|false|null|undefined)$/.test(key) ? JSON.stringify(key) : key;
}

/**
 * The guest needs a lease at least as long as the holder's, and joins again if its own is shorter. Then the holder has
 * its full time to stop even if this command is killed.
 */
async function release(command: ListCommand, leaseMs?: number, seen?: Row): Promise<void> {
  const outlasting = await withRows(command, leaseMs, async (rows, ownLeaseMs) => {
    const found = rowToRelease(command, rows);
    if (seen?.holders.some(({ token }) => found.holders.some((holder) => holder.token === token)) === false)
      throw new CommandError(
        'refused',
        `${found.name} was released in the meantime, and ${holdersIn(found)} holds it now.`,
      );
    if (longestLeaseIn(found) > ownLeaseMs) return found;
    await releaseRow(command, found);
    return null;
  });
  if (outlasting !== null) await release(command, longestLeaseIn(outlasting), outlasting);
}

const longestLeaseIn = ({ holders }: Row): number => Math.max(...holders.map(({ leaseMs }) => leaseMs));
const holdersIn = ({ holders }: Row): string => holders.map(({ node }) => node).join(', ');

function rowToRelease({ release: name, isForced }: ListCommand, rows: readonly Row[]): Row {
  const held = rows.filter(({ holders }) => holders.length > 0);
  const row = held.find((one) => one.name === name) ?? held.find((one) => one.name === nameOf(name));
  if (row === undefined) throw new CommandError('refused', `${name} is not held.`);
  if (isForced) return row;
  throw new CommandError('refused', `${holdersIn(row)} holds ${name}. Add --force to interrupt its work.`);
}

async function releaseRow({ command, release: name, json }: ListCommand, row: Row): Promise<void> {
  const [holders, keptMs] = [holdersIn(row), longestLeaseIn(row)];
  let untilMs = Infinity;
  await forceRelease(KINDS[command], row.key, keptMs, () => {
    untilMs = realEnv.now() + keptMs;
    printNotice(`Holding ${name} for ${keptMs / 1000} s, so that ${holders} has time to stop.`);
  }).catch((error: unknown) => {
    if (!hasCode(error, 'lock_lost')) throw error;
    printNotice(`Lost ${name} early. Its next holder may start before ${holders} has stopped.`);
    // Stopping the guest now would release the lock early.
    return sleep(realEnv, Math.max(0, Math.min(keptMs, untilMs - realEnv.now())));
  });
  if (json) printJson(plainRow(row));
  else printLines([`Revoked ${name} from ${holders}.`]);
}

function describeRow({ name, holders, waiters }: Row): string[] {
  const describe = ({ node, sinceMs, permits }: LockRequestStatus): string => {
    const among = permits === 1 ? '' : permits === null ? ', shared' : `, one of ${permits}`;
    return `${node} since ${timeOf(sinceMs)}${among}`;
  };
  return [
    name,
    ...holders.map((one) => `  held by ${describe(one)}, token ${one.token ?? ''}`),
    ...waiters.map((one) => `  waiting: ${describe(one)}`),
  ];
}

function plainRow({ name, holders, waiters }: Row): object {
  const plain = ({ node, pid, token, sinceMs, permits }: LockRequestStatus): object => ({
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
