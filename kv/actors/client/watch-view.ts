/** Turns the stored states of an actor into the states that its methods would see. */
import { abortWith, interruptible, type Scheduler } from '../../../runtime/internal.ts';
import { onStreamsClosed } from '../../calls/streams.ts';
import type { Definition } from '../definition.ts';
import { OpenedState, type StoredState } from '../state/opened-state.ts';
import { ClassProfile } from '../state/profile.ts';
import { channelAt } from './channel.ts';

export interface WatchedActor {
  readonly at: Scheduler;
  readonly definition: Definition;
  readonly key: string;
  readonly signal: AbortSignal | undefined;
  /** Activates the actor, and resolves to its state. */
  open(signal: AbortSignal): Promise<unknown>;
}

/** `find` is called by the first `next`. */
export function watchActor(find: () => WatchedActor): AsyncGenerator<unknown, void> {
  const ending = new AbortController();
  return interruptible(watchUntil(ending, find), () => ending.abort());
}

async function* watchUntil(ending: AbortController, find: () => WatchedActor): AsyncGenerator<unknown, void> {
  const actor = find();
  const unlisten = abortWith(actor.signal, ending);
  const unregister = onStreamsClosed(actor.at, () => ending.abort());
  try {
    yield* views(actor, ending.signal);
  } catch (error) {
    if (!ending.signal.aborted) throw error;
  } finally {
    unlisten();
    unregister();
  }
}

/** Only an activation knows a state that has random values or that `onActivate` completes. */
async function* views(actor: WatchedActor, signal: AbortSignal): AsyncGenerator<unknown, void> {
  const { definition, key } = actor;
  const profile = new ClassProfile(definition);
  const { state: initial, onActivate } = profile.constructIdle(key);
  let asked = null as { readonly stored: string | null; readonly state: unknown } | null;
  for (let isFirst = true; !signal.aborted;)
    for await (const stored of watchState(actor, signal)) {
      const opened = new OpenedState(profile, key, initial);
      const state = opened.read(stored);
      const hasGaps = opened.complete(state) && onActivate !== undefined;
      // An activation would bring back an actor that has just been destroyed.
      const needsActor = stored.state === null && !isFirst ? false : hasGaps || opened.mustBeStored(true);
      if (needsActor && asked?.stored !== stored.state) {
        asked = { stored: stored.state, state: await actor.open(signal) };
        // The watch starts over, so that its next state is not older than the answer.
        break;
      }
      yield needsActor ? asked?.state : state;
      isFirst = false;
    }
}

/** Yields the stored state whenever it differs from the one yielded last. */
async function* watchState(
  { at, definition, key }: WatchedActor,
  signal: AbortSignal,
): AsyncGenerator<StoredState, void> {
  let yielded: string | null | undefined;
  for await (const { head } of channelAt(at, definition.type).feeds.watch(key, signal)) {
    const { state = null, layout } = head ?? {};
    if (state !== yielded) yield { state: (yielded = state), layout };
  }
}
