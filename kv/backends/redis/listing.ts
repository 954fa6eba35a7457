/**
 * The keys of a bucket whose members are Redis servers, page by page. Every key that was decided is held by a quorum,
 * so the names of all are had from so many servers that no quorum is without them. What a quorum holds is then asked
 * for the names that are new to the caller, as far as it tells of a key: a value stays where it is.
 */
import { ZERO } from '../../paxos/ballot.ts';
import { NOTHING_HELD } from '../../paxos/change.ts';
import type { Config, Key, KeyedEntry } from '../../paxos/messages.ts';
import { countBits } from '../../paxos/operation.ts';
import { choice, quorumSize } from '../../paxos/quorum.ts';
import { SHARDS } from '../../storage/keys/shards.ts';
import type { Names } from './members.ts';
import { isDisputed, writePart } from '../../bucket/listing.ts';
import { commonPart, selectsOf, type Selector } from '../../server/selector.ts';
import type { RedisServer } from './client.ts';
import type { Reply } from './replies.ts';
import { epochText, readHeadText, readUntilText } from './texts.ts';

const PAGE_KEYS = '1000';

/** By the place of the member; undefined: it is away. */
export type Holders = readonly (RedisServer | undefined)[];

/** `after`: what the page before said, `''` for the first one. Null: too few servers answer. */
export async function namesAfter(
  { epoch, size, members }: Config,
  holders: Holders,
  selector: Selector | null,
  after: string,
): Promise<Names | null> {
  const selects = selector === null ? () => true : selectsOf(selector);
  const part = selector === null ? '' : commonPart(selector);
  const [from = 0, done = 0] = after.split(' ', 2).map(Number);
  // another one tells in the place of one that is lost: from its beginning, as the cursor is not its own
  const cursor = after.split(' ')[2] ?? '0';
  for (const place of members.map((_, i) => (from + i) % members.length)) {
    if ((done & (1 << place)) !== 0) continue;
    const id = members[place]?.id ?? '';
    const page = await orNull(holders[place]?.names(id, epochText(epoch), cursor, PAGE_KEYS, part));
    if (page === null) continue;
    const keys = (page[1] as readonly string[]).map((field) => field.slice(1)).filter(selects);
    const next = page[2] as string;
    const passed = next === '0' ? done | (1 << place) : done;
    return { keys, next: countBits(passed) > size - quorumSize(size) ? null : `${place} ${passed} ${next}` };
  }
  return null;
}

/**
 * What a quorum agrees on, as `writePart` has it, `chosen` unless it is disputed. Null: too few servers answer.
 * `hasEnded` is asked of keys that are bound to a time: nobody may have met them since that came.
 */
export async function agreedOn(
  config: Config,
  holders: Holders,
  keys: readonly Key[],
  isAgain: boolean,
  hasEnded: (key: Key, until: number) => Promise<boolean>,
): Promise<Uint8Array | null> {
  const fields = JSON.stringify(keys.map((key) => `k${key}`));
  const quorum = quorumSize(config.size);
  const here = config.members.flatMap(({ id }, place) => (holders[place] ? [{ id, server: holders[place] }] : []));
  const answers: Reply[] = [];
  // the others are asked only where one of these is lost
  for (const some of [here.slice(0, quorum), here.slice(quorum)]) {
    if (answers.length >= quorum) break;
    const asked = some.map(({ id, server }) => orNull(server.ask('heads', id, epochText(config.epoch), fields)));
    answers.push(...(await Promise.all(asked)).filter((answer) => answer !== null));
  }
  if (answers.length < quorum) return null;
  const entries = keys.map(async (key, i): Promise<KeyedEntry[]> => {
    const heads = answers.map((answer) => (answer[1] as readonly string[])[i] as string);
    const held = heads.map(readHeadText);
    const chosen = choice(held);
    const until = Math.min(...heads.map(readUntilText));
    if (chosen === null || (chosen.cell.live && until < Infinity && (await hasEnded(key, until)))) return [];
    const isSure = !isDisputed(chosen, held, config, isAgain);
    return [[key, { ...NOTHING_HELD, ...chosen, chosen: isSure, promised: ZERO, seen: null }]];
  });
  return writePart({ next: SHARDS, entries: (await Promise.all(entries)).flat() }, null);
}

async function orNull(asked: Promise<Reply> | undefined): Promise<Reply | null> {
  try {
    const reply = await asked;
    return reply?.[0] === 'page' ? reply : null;
  } catch {
    return null;
  }
}
