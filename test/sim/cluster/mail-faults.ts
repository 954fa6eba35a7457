/**
 * Faults on the way of messages: batches and their acknowledgments are lost or late, a listing of a mailbox misses a new
 * entry, and a host ends just before it commits. Faults of whole machines rarely produce these cases.
 */
import type { Link } from '../../../kv/actors/routing/link.ts';
import type { Page } from '../../../kv/backends/registers.ts';
import { prefixOf, rangeOf, selectorOf } from '../../../kv/backends/registers.ts';
import { LOGS } from '../../../kv/shards/log-format.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { isInRange } from '../../../kv/shards/pages.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { ACCOUNT_TYPE } from '../../transfers/account.ts';
import { sleepOn } from './lock-callers.ts';
import type { Quorate } from './system.ts';
import type { World } from './world.ts';

export interface MailFaults {
  /** The share of the batches that get no acknowledgment. */
  readonly lostMail: number;
  /** The share of the writes to a log before which the host is killed. */
  readonly kills: number;
}

const LATE_MS = 300;
const [LOG_KEYS, MAILBOX_RANGE] = [prefixOf(LOGS, ACCOUNT_TYPE), rangeOf(selectorOf(MAILBOXES, ACCOUNT_TYPE))];

export function injectMailFaults(world: World, life: Incarnation, { node }: Quorate, faults: MailFaults): void {
  const { system, random, backend } = world;
  const { link, members } = system.channelAt(node.scheduler, ACCOUNT_TYPE).router;
  const registers = system.registersAt(node.scheduler);
  const [ask, page, swap] = [link.ask.bind(link), registers.page.bind(registers), registers.swap.bind(registers)];
  const injects = (share: number): boolean => !backend.isHealed && random.chance(share);

  link.ask = ((host, kind, ...rest) => {
    if (kind !== 'mail' || !injects(faults.lostMail)) return ask(host, kind, ...rest);
    if (random.chance(0.3)) life.after(random.pick([0, random.between(0, LATE_MS)]), '', () => ask(host, kind, ...rest));
    return Promise.resolve(null);
  }) as Link['ask'];

  registers.page = async (range, limit, options) => {
    const early = await page(range, limit, options);
    if (!isInRange(range.from, MAILBOX_RANGE) || early.rest !== null || !injects(0.7)) return early;
    await sleepOn(life, random.between(0, LATE_MS));
    return withoutFirstNew(await page(range, limit, options), early);
  };

  registers.swap = (key, ...rest) => {
    const host = members.all.find(({ pid, status }) => pid.node === node.name && status === 'up');
    if (host === undefined || !key.startsWith(LOG_KEYS) || !injects(faults.kills)) return swap(key, ...rest);
    world.note(life.machine.place, 'killed', 'the host of the accounts');
    life.after(random.between(0, 20), '', () => node.spawn((self) => self.exit(host.pid, system.Exit.kill)));
    return sleepOn(life, random.between(0, LATE_MS)).then(() => swap(key, ...rest));
  };
}

/** The listing had passed that entry before it was written. */
function withoutFirstNew({ registers, rest }: Page, early: Page): Page {
  const missed = registers.find(({ key }) => !early.registers.some((known) => known.key === key));
  return { registers: registers.filter((register) => register !== missed), rest };
}
