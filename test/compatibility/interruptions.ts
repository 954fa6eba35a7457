/**
 * Stops the recorded package in the middle of sending or receiving a message, as a crash at that moment would. It only
 * withholds writes and their replies, so every stored byte comes from the unchanged package.
 */

type Swap = (key: string, version: number, bytes: string | null, ...rest: unknown[]) => Promise<unknown>;

/** The receivers whose messages are interrupted. */
export const INTERRUPTED = ['half-uncommitted', 'half-committed', 'half-taken'] as const;
type Receiver = (typeof INTERRUPTED)[number];

/** The receivers whose message has reached the point of its interruption. */
export const reached: Set<Receiver> = new Set();

function interrupting(swap: Swap): Swap {
  return async function (this: unknown, key, version, bytes, ...rest) {
    const write = (): Promise<unknown> => swap.call(this, key, version, bytes, ...rest);
    const receiver = key.includes('$mail') ? INTERRUPTED.find((name) => key.includes(name)) : undefined;
    const isInterrupted = {
      // The entry is prepared, but the sender never learns that, and so never writes its head.
      'half-uncommitted': true,
      // The head of the sender has committed the entry, which is never marked as ready.
      'half-committed': version > 0,
      // The head of the receiver has the effect of the message, whose entry is never deleted.
      'half-taken': bytes === null,
    };
    if (receiver === undefined || !isInterrupted[receiver]) return write();
    if (receiver === 'half-uncommitted') await write();
    reached.add(receiver);
    return new Promise(() => {});
  };
}

/** Must be called before a node starts. The package does not export its registers, but it caches them in a WeakMap. */
export function interruptMessages(): void {
  const set = Reflect.get(WeakMap.prototype, 'set') as (key: WeakKey, value: unknown) => WeakMap<WeakKey, unknown>;
  WeakMap.prototype.set = function (key: WeakKey, value: unknown) {
    const registers = Object(value) as { swap: Swap };
    if (registers.constructor?.name === 'ThreadRegisters') registers.swap = interrupting(registers.swap);
    return set.call(this, key, value);
  };
}
