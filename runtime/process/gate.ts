/**
 * What comes from other nodes, before it does anything here. Whoever has the cookie may send any term to any process,
 * link to it and end it; a process that must not suffer by that has a gate: messages come through when the gate lets
 * them, an exit does nothing, and a link is answered as if nobody was there. It can be monitored like any other.
 *
 * Nor can it be reached through its neighbours. A pid or alias that came from another node remembers who gave it,
 * wherever this node keeps or sends it. What a process here does by way of it - answer, link, end - is that node's
 * doing, and judged as if it came from there.
 */
import type { Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import { isPid, type Pid } from '../term/pid.ts';
import type { DownSignal, Signal } from '../term/signal.ts';
import type { Places, Refs, Ways } from './home.ts';
import { answeredBy } from './message.ts';
import type { Gate, HeldMonitor, ProcessState } from './process-state.ts';
import type { Relations } from './relations/relations.ts';

/** What a signal that arrives finds here. */
export interface Guarded extends Places, Refs, Pick<Ways, 'route'> {
  readonly relations: Relations;
}

/**
 * A process sets its gate itself, and may wait long for its first instruction: until then it has this one, if who
 * started it has a gate or says so. Nobody elsewhere knows of it yet, but by guessing.
 */
export const UNTIL_BEGUN: Gate = () => false;

/** For a process that was spawned on this thread just now. */
export function shutUntilBegun(pid: Pid): Pid {
  (pid.target as ProcessState).gate = UNTIL_BEGUN;
  return pid;
}

/**
 * The gate of a helper, which waits for answers: it hears only nodes on which it monitors a process, as it does the one
 * that it calls. Pids and references are easy to guess.
 */
export function onlyAsked(helper: Pick<ProcessState, 'monitors'>): Gate {
  return (_message, from) => {
    for (const held of helper.monitors?.values() ?? []) if (isAt(held, from)) return true;
    return false;
  };
}

/** The other node by whose pid or alias a signal of this one finds its receiver. */
export function giverOf(signal: Signal): Atom | null {
  if (signal.kind === 'sendAlias') return signal.alias.giver;
  return 'to' in signal && isPid(signal.to) ? signal.to.giver : null;
}

/** Whether a signal from `node`, or in its name, may act here. */
export function isLetIn(scheduler: Guarded, signal: Signal, node: Atom): boolean {
  switch (signal.kind) {
    case 'send':
      return takes(scheduler, scheduler.find(signal.to), signal.message, node);
    case 'sendName': {
      const pid = scheduler.whereis(signal.name);
      return takes(scheduler, pid && scheduler.find(pid), signal.message, node);
    }
    case 'sendAlias':
      return takes(scheduler, scheduler.relations.ownerOf(signal.alias), signal.message, node);
    case 'exit':
    case 'linkExit':
      return (scheduler.find(signal.to)?.gate ?? null) === null;
    case 'link': {
      const { from, to } = signal;
      if ((scheduler.find(to)?.gate ?? null) === null) return true;
      scheduler.route(from, { kind: 'linkExit', from: to, to: from, reason: Exit.noproc });
      return false;
    }
    case 'down':
      return isOfWatched(scheduler, signal, node);
    default:
      return true;
  }
}

/** Whatever else a gate takes it for: what would answer a call comes from the node that was called. */
function takes(scheduler: Guarded, process: ProcessState | undefined, message: unknown, node: Atom): boolean {
  if (process?.gate == null) return true;
  if (!process.gate(message, node)) return false;
  const ref = answeredBy(message);
  return ref === null || isAt(process.monitors?.get(scheduler.countOf(ref)), node);
}

/** Only the node of a process can say that it ended. */
function isOfWatched(scheduler: Guarded, { to, ref }: DownSignal, node: Atom): boolean {
  return isAt(scheduler.find(to)?.monitors?.get(scheduler.countOf(ref)), node);
}

function isAt(held: HeldMonitor | undefined, node: Atom): boolean {
  return (held?.target?.nodeAtom ?? held?.node) === node;
}
