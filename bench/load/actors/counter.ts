/** The state of the counters that quorate and the floor both run, and the checks of their results. */

export interface CounterState {
  /** The number of calls and messages that have changed the counter. */
  count: number;
  /** The number of messages that the counter has sent. */
  sent: number;
  /** The number of the latest message, by sender. */
  received: number[];
  /** The number of messages that ran out of order or before their time. */
  faults: number;
}

/** A sender numbers its messages to each counter from 1. */
export type Message = readonly [sender: number, number: number];

/** The senders 0 to 2 are instances. Each counter also gets messages from exactly one other counter. */
const OTHER_COUNTER = 3;

export const createState = (): CounterState => ({ count: 0, sent: 0, received: [0, 0, 0, 0], faults: 0 });

export const nextMessage = (state: CounterState): Message => [OTHER_COUNTER, ++state.sent];

/** It does not throw, because an engine would take that for a reason to retry. */
export function receiveMessage(state: CounterState, [sender, number]: Message): void {
  if (number !== (state.received[sender] ?? 0) + 1) state.faults += 1;
  state.received[sender] = number;
  state.count += 1;
}

export type Reading = Pick<CounterState, 'count' | 'faults'>;

/** @throws unless the counter has run exactly the expected calls and messages, in order */
export function checkCounter(key: number, { count, faults }: Reading, expected: number): void {
  if (count !== expected) throw new Error(`counter ${key} is ${count} after ${expected} calls and messages`);
  if (faults > 0) throw new Error(`counter ${key} ran ${faults} messages out of order or before their time`);
}
