/**
 * How a server that lost its memory gets it back before it votes (PROTOCOL.md, 7.4): a client reads what the others
 * hold, page by page, and writes for each key what they allow. Nothing is forgotten meanwhile, since that takes all
 * members; what is decided meanwhile is decided by the others.
 */
import { createAcceptor } from '../../paxos/acceptor.ts';
import { maxFloor } from '../../paxos/ballot.ts';
import type { Config, KeyedEntry } from '../../paxos/messages.ts';
import { merge, transferQuorum, type SourceState } from '../../paxos/transfer.ts';
import type { RedisServer } from './client.ts';
import type { Reply } from './replies.ts';
import { ballotText, entryText, epochText, readBallotText, readEntryText } from './texts.ts';

const PAGE_KEYS = '1000';
const SOURCE_LOST = 'a server that others merge from was lost';

export interface Source {
  readonly server: RedisServer;
  readonly id: string;
}

/**
 * False: too few of the sources voted before this epoch. Rejects when one of them is lost meanwhile. Calls `onPage`
 * after each page.
 */
export async function mergeInto(
  to: Source,
  all: readonly Source[],
  config: Config,
  onPage: () => Promise<unknown>,
): Promise<boolean> {
  const epoch = epochText(config.epoch);
  const sound = all.filter(({ server }) => server.nonsense === null);
  const sources = sound.length >= transferQuorum(config) ? sound : all;
  const first = await Promise.all(sources.map(({ server, id }) => server.ask('some', id, epoch)));
  const able = sources.filter((_, i) => isSource(first[i] as Reply, epoch)).slice(0, transferQuorum(config));
  if (able.length < transferQuorum(config)) return false;
  // nothing is forgotten meanwhile, and whoever is told of a lower clock is refused once
  const heads = first.filter((reply) => isSource(reply, epoch));
  const clock = heads.map((reply) => reply[1] as string).reduce((a, b) => (a > b ? a : b));
  const floor = ballotText(heads.map((reply) => readBallotText(reply[2] as string)).reduce(maxFloor));
  for (const { server, id } of able) {
    let cursor = '0';
    do {
      const [kind, names, next] = await server.names(id, epoch, cursor, PAGE_KEYS, '');
      if (kind !== 'page') throw new Error(SOURCE_LOST);
      for (let fields = names as readonly string[]; fields.length > 0; await onPage())
        fields = await mergeSome(to, able, config, fields);
      cursor = next as string;
    } while (cursor !== '0');
  }
  assertHeard(await to.server.ask('activate', to.id, epoch, clock, floor));
  return true;
}

/** As many of these as all sources have room for in one answer. Resolves to the others. */
async function mergeSome(
  to: Source,
  able: readonly Source[],
  config: Config,
  fields: readonly string[],
): Promise<string[]> {
  const epoch = epochText(config.epoch);
  const pages = await Promise.all(able.map(({ server, id }) => server.ask('some', id, epoch, ...fields)));
  if (!pages.every((page) => isSource(page, epoch))) throw new Error(SOURCE_LOST);
  const count = Math.min(...pages.map((page) => (page[4] as readonly string[]).length / 2));
  const states = pages.map(([, , floor, , held]): SourceState => ({
    floor: readBallotText(floor as string),
    entries: readHeld((held as readonly string[]).slice(0, 2 * count)),
  }));
  const taken = mergePage(states, config);
  if (taken.length > 0) assertHeard(await to.server.ask('take', to.id, epoch, ...taken));
  return fields.slice(count);
}

function isSource([kind, , , joined]: Reply, epoch: string): boolean {
  return kind === 'page' && (joined as string) < epoch;
}

/** Field and entry in turn; an empty entry is none. */
export function readHeld(held: readonly string[]): KeyedEntry[] {
  const entries: KeyedEntry[] = [];
  for (let i = 0; i < held.length; i += 2) {
    const [field, text] = [held[i] as string, held[i + 1] as string];
    if (text !== '') entries.push([field.slice(1), readEntryText(text)]);
  }
  return entries;
}

function mergePage(states: readonly SourceState[], config: Config): string[] {
  const acceptor = createAcceptor({ name: '', id: '' }, false);
  merge(acceptor, config, states);
  return [...acceptor.keys].flatMap(([key, entry]) => [`k${key}`, entryText(entry)]);
}

/** Another client may have been faster. */
function assertHeard([kind]: Reply): void {
  if (kind !== 'heard' && kind !== 'active') throw new Error('the server that merges was lost');
}
