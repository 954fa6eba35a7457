/**
 * What needs a person: how the cluster is, in his words, and the command that would help. The store says what it waits
 * for itself; here that is put in order, and it is said what the next loss would mean.
 */
import type { Advice, ObservedNode, StoreStatus } from './answers.ts';

type Seat = NonNullable<StoreStatus['configuration']>;

/** What passes without anybody's doing, or is as it should be. */
const BY_ITSELF = / is a client: all \d+ seats are taken | merges? what | is about to | takes? over /;
const REMEDY = /\bquorate [a-z][\w-]*(?: [\w@.-]*\d[\w@.-]*)*/;

/** The worst first; nothing when all is well. */
export function adviceFor(status: StoreStatus | null, nodes: readonly ObservedNode[], nowAtMs: number): Advice[] {
  if (status === null) return [];
  const { configuration, waits, clients } = status;
  const advice: Advice[] = [];
  if (configuration !== null) {
    const gone = configuration.members.filter(({ state }) => state === 'missing').map(({ name }) => name);
    if (gone.length > 0) advice.push(aboutGone(status, configuration, gone, clients, nodes, nowAtMs));
  }
  const level = status.hasQuorum ? 'soon' : 'broken';
  for (const text of waits) {
    const [first = '', ...rest] = text.split(/(?<=[^.]{12}); /);
    const isTold = !status.hasQuorum && advice.length > 0 && first.startsWith('no quorum');
    const said = status.hasQuorum && BY_ITSELF.test(first) ? 'note' : level;
    if (!isTold) advice.push({ level: said, title: capital(first), text: rest.join('; '), command: commandIn(text) });
  }
  return advice;
}

function aboutGone(
  { hasQuorum }: StoreStatus,
  { members, quorum, seats }: Seat,
  gone: readonly string[],
  clients: readonly string[],
  nodes: readonly ObservedNode[],
  nowAtMs: number,
): Advice {
  const names = listed(gone);
  const sinceMs = goneForMs(gone, nodes, nowAtMs);
  const isOne = gone.length === 1;
  const title =
    sinceMs === null
      ? `${names} ${isOne ? 'is' : 'are'} gone`
      : `${names} ${isOne ? 'has' : 'have'} been gone for ${durationText(sinceMs)}`;
  const left = members.length - gone.length;
  if (!hasQuorum) {
    const needed = quorum - left;
    const why = needed > 0 ? `${left} of ${seats} members are here, ${quorum} are needed` : 'too few members vote';
    const text = `The store waits: ${why}. Start ${needed > 0 && needed < gone.length ? `${needed} of ` : ''}${names} again.`;
    return { level: 'broken', title, text, command: null };
  }
  const spare = left - quorum;
  const next = spare === 0 ? 'One more loss, and it waits.' : `${spare} more may go before it waits.`;
  // a node without a seat can take the place of the one that is gone
  const [client] = clients;
  const command = client === undefined ? null : `quorate replace ${gone[0]} ${client}`;
  const help = client === undefined ? `Start ${names} again.` : `Start ${names} again, or give the seat to ${client}.`;
  return { level: 'soon', title, text: `The store answers. ${next} ${help}`, command };
}

/** How long the last of them has been away, as the first says that lost it; null: nobody remembers. */
function goneForMs(gone: readonly string[], nodes: readonly ObservedNode[], nowAtMs: number): number | null {
  const happened = nodes.flatMap(({ figures }) => figures?.happened ?? []);
  const ends = gone.map((name) => {
    const times = happened.filter(({ kind, subject }) => kind === 'down' && subject === name).map(({ atMs }) => atMs);
    return Math.max(...times);
  });
  const lastAtMs = Math.max(...ends);
  return Number.isFinite(lastAtMs) ? nowAtMs - lastAtMs : null;
}

function durationText(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

function listed(names: readonly string[]): string {
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}

/** Not of a node's name. */
const capital = (text: string): string => text.replace(/^.(?!\S*@)/, (first) => first.toUpperCase());

function commandIn(text: string): string | null {
  return REMEDY.exec(text)?.[0] ?? null;
}
