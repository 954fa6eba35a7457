/**
 * Faults on the way of messages: batches and their acknowledgments are lost or late, a listing of a mailbox misses a
 * new entry, and a host ends while it writes. Faults of whole machines rarely produce these cases.
 */
import type { Link } from '../../../kv/actors/routing/link.ts';
import { prefixOf, rangeOf, selectorOf, type Page } from '../../../kv/backends/registers.ts';
import { LOGS } from '../../../kv/shards/log-format.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { isInRange } from '../../../kv/shards/pages.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { JobParameters } from './job-plan.ts';
import { sleepOn } from './lock-callers.ts';
import type { Quorate } from './system.ts';
import type { World } from './world.ts';

export interface MailFaults {
  /** The share of the batches that get no acknowledgment. */
  readonly lostMail: number;
  /** The share of the writes to a log at which the host is killed. It is also killed when it deletes an entry. */
  readonly kills: number;
}

const LATE_MS = 300;
/** Kills are more likely at a commit of the limiter. */
const PERMIT_ROW = /lc(?:inbox|tasks)/;

export function injectMailFaults(
  world: World,
  life: Incarnation,
  { node }: Quorate,
  type: string,
  faults: MailFaults,
): void {
  const [logKeys, mailboxKeys] = [prefixOf(LOGS, type), prefixOf(MAILBOXES, type)];
  const mailboxRange = rangeOf(selectorOf(MAILBOXES, type));
  const { system, random, backend } = world;
  const { link, members } = system.channelAt(node.scheduler, type).router;
  const registers = system.registersAt(node.scheduler);
  const [ask, page, swap] = [link.ask.bind(link), registers.page.bind(registers), registers.swap.bind(registers)];
  const injects = (share: number): boolean => !backend.isHealed && random.chance(share);

  link.ask = ((host, kind, ...rest) => {
    if (kind !== 'mail' || !injects(faults.lostMail)) return ask(host, kind, ...rest);
    if (random.chance(0.3))
      life.after(random.pick([0, random.between(0, LATE_MS)]), '', () => ask(host, kind, ...rest));
    return Promise.resolve(null);
  }) as Link['ask'];

  registers.page = async (range, limit, options) => {
    const early = await page(range, limit, options);
    if (!isInRange(range.from, mailboxRange) || early.rest !== null || !injects(0.7)) return early;
    await sleepOn(life, random.between(0, LATE_MS));
    return withoutFirstNew(await page(range, limit, options), early);
  };

  registers.swap = (key, version, bytes, options) => {
    const host = members.all.find((one) => one.pid.node === node.name && one.status === 'up' && one.version > 0);
    const commitWeight = bytes !== null && PERMIT_ROW.test(bytes) ? 4 : 1;
    const weight = key.startsWith(logKeys) ? commitWeight : key.startsWith(mailboxKeys) && bytes === null ? 3 : 0;
    if (host === undefined || !injects(weight * faults.kills)) return swap(key, version, bytes, options);
    world.note(life.machine.place, 'killed', `the host of ${type}`);
    node.spawn((self) => self.exit(host.pid, system.Exit.kill));
    return sleepOn(life, random.pick([0, 3 * LATE_MS])).then(() => swap(key, version, bytes, options));
  };
}

/** Requests for permits and offers are lost or late, or their answers are lost. Batches stay long in their outboxes. */
export function injectJobFaults(
  world: World,
  life: Incarnation,
  { node }: Quorate,
  type: string,
  { lostPermits, slowMail }: Pick<JobParameters, 'lostPermits' | 'slowMail'>,
): void {
  const { system, random, backend } = world;
  const { link } = system.channelAt(node.scheduler, type).router;
  const ask = link.ask.bind(link);
  const injects = (share: number): boolean => !backend.isHealed && random.chance(share);
  link.ask = ((host, kind, ...rest) => {
    if (kind === 'mail' && injects(slowMail))
      return sleepOn(life, random.between(0, 2 * LATE_MS)).then(() => ask(host, kind, ...rest));
    if ((kind !== 'permits' && kind !== 'offer') || !injects(lostPermits)) return ask(host, kind, ...rest);
    if (random.chance(0.7))
      life.after(random.pick([0, random.between(0, LATE_MS)]), '', () => ask(host, kind, ...rest));
    return Promise.resolve(null);
  }) as Link['ask'];
}

/** The listing had passed that entry before it was written. */
function withoutFirstNew({ registers, rest }: Page, early: Page): Page {
  const missed = registers.find(({ key }) => !early.registers.some((known) => known.key === key));
  return { registers: registers.filter((register) => register !== missed), rest };
}
