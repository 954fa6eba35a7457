/**
 * Since when a node may be taken for lost (PROTOCOL.md, 10.5): it notes when it sent its beats, and which members have
 * answered them. As long as a quorum heard it at some moment, no quorum can have given it up before that moment and the
 * takeover time.
 */
import type { Config, Member, Ticket } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';

/** Anything whose life hangs on the beats. */
export interface Beating {
  readonly ticket?: Ticket | null;
  /** No member's patience with it can have begun earlier. */
  sinceMs: number;
  /** The members that have given it up; they count for it no more, whatever they answer. */
  doubters: Set<string> | null;
}

/** More are under way only when nobody answers. */
const SENT_MAX = 256;

export class Pulse {
  #config: Config | null = null;
  /** Place of this node's own member, while it vouches. */
  #ownPlace = -1;
  /** When it was last seen to. */
  #ownMs = -Infinity;
  /** By place: when the newest beat was sent that this member has answered. */
  #heardMs: number[] = [];
  readonly #sentMs: Map<number, number> = new Map();
  #number = 0;
  /** What held when the configuration changed. */
  #leastMs = -Infinity;

  /** Of the newest beat. */
  get number(): number {
    return this.#number;
  }

  get config(): Config | null {
    return this.#config;
  }

  /** In another configuration all members have to answer anew; what was known holds on. */
  setConfig(config: Config, beating: Iterable<Beating>, nowMs: number): void {
    if (config.epoch === this.#config?.epoch) return;
    // it may have been sealed long ago, while this node stood still
    this.setOwnPlace(-1, nowMs);
    for (const one of beating) if (one.doubters !== null) one.sinceMs = this.baseOf(one, nowMs);
    this.#leastMs = this.base(nowMs);
    this.#config = config;
    this.#heardMs = config.members.map(() => -Infinity);
    this.#sentMs.clear();
  }

  /** -1: it does not vouch now; the last moment at which it did counts as an answered beat. */
  setOwnPlace(place: number, nowMs: number): void {
    if (place !== this.#ownPlace && this.#ownPlace in this.#heardMs) this.#heardMs[this.#ownPlace] = this.#ownMs;
    this.#ownPlace = place;
    this.#ownMs = nowMs;
  }

  /** The number of a beat that is sent now. */
  beat(nowMs: number): number {
    this.#number += 1;
    this.#sentMs.set(this.#number, nowMs);
    if (this.#sentMs.size > SENT_MAX) for (const [oldest] of this.#sentMs) if (this.#sentMs.delete(oldest)) break;
    return this.#number;
  }

  /** The member at that place has answered a beat of this configuration. */
  answered(place: number, number: number): void {
    const sentMs = this.#sentMs.get(number);
    if (sentMs !== undefined && sentMs > (this.#heardMs[place] ?? Infinity)) this.#heardMs[place] = sentMs;
  }

  /** That member has given it up: what it answered before counts for the last time. */
  doubted(one: Beating, member: Member, nowMs: number): void {
    one.sinceMs = this.baseOf(one, nowMs);
    one.doubters ??= new Set();
    one.doubters.add(nameOf(member));
  }

  /** When a quorum last heard this node, at least: its own member hears it always. */
  base(nowMs: number): number {
    return this.#quorumHeard(null, nowMs);
  }

  /** The same for something that some members may have given up. */
  baseOf(one: Beating, nowMs: number): number {
    const heardMs = one.doubters === null ? this.base(nowMs) : this.#quorumHeard(one.doubters, nowMs);
    return Math.max(one.sinceMs, heardMs);
  }

  #quorumHeard(doubters: ReadonlySet<string> | null, nowMs: number): number {
    const config = this.#config;
    if (config === null) return -Infinity;
    const times = config.members.map((member, place) => {
      if (doubters?.has(nameOf(member)) === true) return -Infinity;
      return place === this.#ownPlace ? nowMs : (this.#heardMs[place] as number);
    });
    times.sort((a, b) => b - a);
    const heardMs = times[quorumSize(config.size) - 1] ?? -Infinity;
    return doubters === null ? Math.max(this.#leastMs, heardMs) : heardMs;
  }
}

function nameOf({ id }: Member): string {
  return id;
}
