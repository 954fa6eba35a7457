/**
 * What nobody caught leaves a worker thread as texts. Node would copy all that hangs on it, and where the main thread
 * cannot read that (deep JSON, a circle of causes) the whole program ends.
 */
import { describeValue } from '../term/describe-value.ts';

const FIELDS = ['name', 'message', 'stack', 'code', 'cause', 'errors'] as const;
/** Of the causes of an error, and the `errors` of those that have several. */
const WITHIN_MAX = 16;

/** For this thread, from now on. Handlers and monitors of the program still get the error itself. */
export function flattenUncaught(): void {
  process.off('uncaughtExceptionMonitor', onUncaught).on('uncaughtExceptionMonitor', onUncaught);
}

/** Node calls the handlers next, by `emit`. Only there it is seen that one of them throws, as to pass the error on. */
function onUncaught(): void {
  if (process.hasUncaughtExceptionCaptureCallback()) return;
  const emitter = process as { emit: (event: string, ...args: unknown[]) => boolean };
  const { emit } = emitter;
  emitter.emit = (event, ...args) => {
    if (event !== 'uncaughtException') return emit.call(process, event, ...args);
    emitter.emit = emit;
    let [thrown] = args;
    try {
      if (emit.call(process, event, ...args)) return true;
    } catch (again) {
      thrown = again;
    }
    return endWith(thrown);
  };
}

function endWith(thrown: unknown): never {
  // each is called once, also when one of them exits
  process.prependListener('exit', () => process.removeAllListeners('exit'));
  process.exitCode = 1;
  try {
    process.emit('exit', 1); // which Node leaves out when a handler throws
  } catch {
    // the first error is the cause
  }
  throw Object(thrown) === thrown ? flatten(thrown) : thrown;
}

function flatten(thrown: unknown, seen: Set<unknown> = new Set()): Error {
  seen.add(thrown);
  const flat = new Error(describeValue(thrown));
  flat.stack = flat.message;
  const within = (inner: unknown): Error | string =>
    inner instanceof Error && !seen.has(inner) && seen.size <= WITHIN_MAX ? flatten(inner, seen) : describeValue(inner);
  for (const field of FIELDS) {
    try {
      const value = (thrown as Readonly<Record<string, unknown>>)[field];
      if (typeof value === 'string') Object.assign(flat, { [field]: value });
      else if (field === 'cause' && value !== undefined) flat.cause = within(value);
      else if (field === 'errors' && Array.isArray(value))
        Object.assign(flat, { errors: value.slice(0, WITHIN_MAX).map(within) });
    } catch {
      // a getter of the program
    }
  }
  return flat;
}
