/**
 * Those of one thread who list a bucket do so some at a time. Members drop a question that has waited for long: of
 * thousands at once most would find no quorum.
 */
import { Fifo, type Scheduler } from '../../runtime/internal.ts';

/** No fewer: members go through their table once for all who ask together. */
export const LOOKS_AT_ONCE = 256;

interface Line {
  count: number;
  /** How many have had their answer. */
  served: number;
  readonly waiting: Fifo<() => void>;
}

const linesOf: WeakMap<Scheduler, Map<string, Line>> = new WeakMap();

/** There is a line for each name. Who gets no answer while others do was crowded out, and looks again. */
export async function lookInTurn<T>(
  at: Scheduler,
  name: string,
  look: () => Promise<T>,
  onWait?: () => void,
  isAnswer: (seen: T) => boolean = (seen) => seen !== null,
): Promise<T> {
  const lines = linesOf.get(at) ?? new Map<string, Line>();
  const line = lines.get(name) ?? { count: 0, served: 0, waiting: new Fifo() };
  linesOf.set(at, lines.set(name, line));
  if (++line.count > LOOKS_AT_ONCE) {
    onWait?.();
    await new Promise<void>((resolve) => line.waiting.push(resolve));
  }
  try {
    for (;;) {
      const { served } = line;
      const seen = await look();
      if (isAnswer(seen)) line.served += 1;
      if (isAnswer(seen) || line.served === served) return seen;
      onWait?.();
    }
  } finally {
    if (--line.count >= LOOKS_AT_ONCE) line.waiting.shift()?.();
    else if (line.count === 0) lines.delete(name);
  }
}
