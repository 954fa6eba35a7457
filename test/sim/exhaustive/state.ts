/**
 * One state of a search, and its encoding as a string with one code unit per number. The string has a shared head,
 * followed by one block per member. Interchangeable members are sorted by their blocks, so states that differ only in
 * the names of members are equal.
 *
 * A block lists only the acceptances of cells that are not chosen yet, and `chosen` lists the chosen cells. `sent` only
 * grows, and a reply is kept until its operation can no longer use it.
 */

export interface MemberState {
  acceptor: number;
  /** For each operation, the flags for this member's counted replies, and the replies that may still arrive. */
  readonly marks: number[];
  readonly replies: number[][];
  /** The offers that the member has accepted and that are not chosen yet. */
  accepted: number[];
  /** The incarnations that the member has held and watches. `observed` lists those whose end it has observed. */
  watched: number[];
  observed: number[];
  /** The pages that the member has read from the sources of its state transfer. */
  pages: number[];
  /** The requests that the member has received. They are tracked only with at-most-once delivery. */
  received: number[];
}

export interface State {
  /**
   * For each operation, 0 if it was not called, or else 1 plus the bit mask of the operations that had ended before.
   */
  readonly called: number[];
  readonly answers: number[];
  /** For each erase, 1 plus the incarnation that it targets. */
  readonly targets: number[];
  readonly cores: number[];
  /** The prepared ballot of each proposer. */
  readonly caches: number[];
  chosen: number[];
  sent: number[];
  readonly members: MemberState[];
}

export interface Shape {
  readonly operations: number;
  readonly proposers: number;
  readonly members: number;
}

export function initialState(shape: Shape, acceptors: readonly number[]): State {
  const zeros = (count: number): number[] => new Array<number>(count).fill(0);
  return {
    called: zeros(shape.operations),
    answers: zeros(shape.operations),
    targets: zeros(shape.operations),
    cores: zeros(shape.operations),
    caches: zeros(shape.proposers),
    chosen: [],
    sent: [],
    members: acceptors.map((acceptor) => ({
      acceptor,
      marks: zeros(shape.operations),
      replies: zeros(shape.operations).map(() => []),
      accepted: [],
      watched: [],
      observed: [],
      pages: [],
      received: [],
    })),
  };
}

export function copyState(state: State): State {
  return {
    called: [...state.called],
    answers: [...state.answers],
    targets: [...state.targets],
    cores: [...state.cores],
    caches: [...state.caches],
    chosen: state.chosen,
    sent: state.sent,
    members: [...state.members],
  };
}

/** Copies a member. The sorted lists are shared, because they are replaced instead of mutated. */
export function copyMember(member: MemberState): MemberState {
  return { ...member, marks: [...member.marks], replies: [...member.replies] };
}

export function encodeHead(state: State): string {
  const { called, answers, targets, cores, caches, chosen, sent } = state;
  return (
    String.fromCharCode(...called, ...answers, ...targets, ...cores, ...caches, chosen.length, ...chosen) +
    String.fromCharCode(sent.length, ...sent)
  );
}

export function encodeMember(m: MemberState): string {
  let text = String.fromCharCode(m.acceptor, ...m.marks);
  for (const replies of m.replies) text += String.fromCharCode(replies.length, ...replies);
  return (
    text +
    String.fromCharCode(m.accepted.length, ...m.accepted, m.watched.length, ...m.watched) +
    String.fromCharCode(m.observed.length, ...m.observed, m.pages.length, ...m.pages) +
    String.fromCharCode(m.received.length, ...m.received)
  );
}

export interface Decoded {
  readonly state: State;
  readonly head: string;
  readonly blocks: readonly string[];
}

export function decode(text: string, shape: Shape): Decoded {
  let at = 0;
  const next = (): number => text.charCodeAt(at++);
  const list = (length: number): number[] => {
    const numbers: number[] = [];
    for (let i = 0; i < length; i++) numbers.push(text.charCodeAt(at++));
    return numbers;
  };
  const { operations } = shape;
  const called = list(operations);
  const answers = list(operations);
  const targets = list(operations);
  const cores = list(operations);
  const caches = list(shape.proposers);
  const chosen = list(next());
  const sent = list(next());
  const head = text.slice(0, at);
  const members: MemberState[] = [];
  const blocks: string[] = [];
  for (let m = 0; m < shape.members; m++) {
    const from = at;
    const acceptor = next();
    const marks = list(operations);
    const replies: number[][] = [];
    for (let i = 0; i < operations; i++) replies.push(list(next()));
    const [accepted, watched, observed, pages] = [list(next()), list(next()), list(next()), list(next())];
    members.push({ acceptor, marks, replies, accepted, watched, observed, pages, received: list(next()) });
    blocks.push(text.slice(from, at));
  }
  return { state: { called, answers, targets, cores, caches, chosen, sent, members }, head, blocks };
}

/**
 * Sorts the blocks of interchangeable members and joins all parts. If `order` is given, it is permuted in the same way.
 */
export function join(
  head: string,
  blocks: string[],
  alike: readonly (readonly [number, number])[],
  order: number[] | null,
): string {
  for (const [from, to] of alike) {
    for (let i = from + 1; i < to; i++) {
      for (let j = i; j > from && (blocks[j] as string) < (blocks[j - 1] as string); j--) {
        [blocks[j - 1], blocks[j]] = [blocks[j] as string, blocks[j - 1] as string];
        if (order !== null) [order[j - 1], order[j]] = [order[j] as number, order[j - 1] as number];
      }
    }
  }
  return head + blocks.join('');
}

/** Returns the sorted list with the number added, without mutating the list. */
export function withNumber(list: number[], number: number): number[] {
  if (list.includes(number)) return list;
  const at = list.findIndex((other) => other > number);
  return at < 0 ? [...list, number] : [...list.slice(0, at), number, ...list.slice(at)];
}
