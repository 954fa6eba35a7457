/**
 * What the scripts may answer. Whatever is taken from a server is written to the others, or told to a caller as what a
 * quorum holds: so all is checked here, where it arrives. The single answers of `steps` are by whoever reads them;
 * those of the scripts that write are only compared with a word.
 */
import { sha1hex, type ScriptName } from './scripts.ts';
import { malformed, readBallotText, readConfigText, readEntryText, readHeadText, readRoundText } from './texts.ts';

export type Reply = readonly (string | readonly string[])[];

/** Of one part. It may throw instead. */
type Check = (part: Reply[number], args: readonly string[], reply: Reply) => unknown;

const text =
  (check: (one: string) => unknown): Check =>
  (part) =>
    typeof part === 'string' && check(part) !== false;
const like = (pattern: RegExp): Check => text((one) => pattern.test(one));
const orEmpty = (read: (one: string) => unknown): Check => text((one) => one === '' || read(one));
const list =
  (check: (all: readonly string[], args: readonly string[]) => boolean): Check =>
  (part, args) =>
    typeof part !== 'string' && check(part, args);

const isField = (one: string): boolean => one.startsWith('k');
const isEntry = (one: string): boolean => one === '' || readEntryText(one) !== null;
const arePairs = (all: readonly string[]): boolean =>
  all.length % 2 === 0 && all.every((one, i) => (i % 2 === 0 ? isField(one) : isEntry(one)));
/** The first of them, one at least. */
const areAsked = (all: readonly string[], [, , ...fields]: readonly string[]): boolean =>
  all.length >= Math.min(2, fields.length) && all.every((one, i) => i % 2 === 1 || one === fields[i / 2]);
const areHeads = (all: readonly string[], [, , fields = '']: readonly string[]): boolean =>
  all.length === (JSON.parse(fields) as unknown[]).length && all.every((one) => readHeadText(one) !== null);

const [PAGE, WORD, ID, FLAG] = [like(/^page$/), like(/^\S+$/), like(/^\S*$/), like(/^[01]$/)];

/** The id, a run as long as the one in that, and a place. A walk would begin again at any other, for ever. */
const CURSOR: Check = (part, [id = '']) => {
  if (typeof part !== 'string' || !part.startsWith(id)) return part === '0';
  return /^(\w+):\d+$/.exec(part.slice(id.length))?.[1]?.length === id.indexOf('-');
};

const CHECKSUM: Check = (part, _args, [, names, cursor]) =>
  part === sha1hex(`${cursor as string} ${(names as readonly string[]).join(' ')}`);

const FORMS: Partial<Record<ScriptName, readonly Check[]>> = {
  status: [WORD, ID, FLAG, like(/^(\d{8})?$/), FLAG, orEmpty(readConfigText), ID, text(isEntry)],
  some: [
    PAGE,
    text(readRoundText),
    text(readBallotText),
    like(/^\d{8}$/),
    list((all, args) => arePairs(all) && areAsked(all, args)),
  ],
  names: [PAGE, list((all) => all.every(isField)), CURSOR, CHECKSUM],
  heads: [PAGE, list(areHeads)],
  waste: [PAGE, list(arePairs), CURSOR],
};

const NO_VOTER: readonly unknown[] = ['stranger', 'behind', 'oldEpoch', 'inactive'];

/** @throws `bad_frame` */
export function readReplyOf(name: ScriptName, args: readonly string[], answer: unknown): Reply {
  const wrong = (): Error => malformed(`the answer of a Redis server to '${name}'`);
  const toText = (part: unknown): string => {
    if (typeof part === 'string') return part;
    if (part instanceof Uint8Array) return Buffer.from(part).toString(); // some clients are set to give bytes
    throw wrong();
  };
  const parts: unknown[] = Array.isArray(answer) ? answer : [answer];
  const reply = parts.map((part) => (Array.isArray(part) ? part.map(toText) : toText(part)));
  if (name !== 'status' && NO_VOTER.includes(reply[0])) return reply;
  const form = FORMS[name];
  const isRight =
    form === undefined
      ? name !== 'steps' || (reply[0] === 'done' && reply.length > 1)
      : form.length === reply.length && form.every((check, i) => check(reply[i] as Reply[number], args, reply));
  if (!isRight) throw wrong();
  return reply;
}
