/**
 * The recent events of a node: crashes, supervisor reports, stalls, connection changes and log lines. The log is kept
 * even while no dashboard is open, because an operator usually opens the dashboard after an incident.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  crashChannel,
  longScheduleChannel,
  supervisorChannel,
  type CrashReport,
  type LocalNode,
  type LongScheduleReport,
  type Pid,
  type SupervisorReport,
} from '../../../runtime/index.ts';
import { explainReason, messageOf, subscribe } from '../../../runtime/internal.ts';
import { isGuestName } from '../../node/instances/guest-name.ts';
import type { NodeEvent } from './api-types.ts';
import { describeName } from './key-ids.ts';

/** A flood of events pushes out only its own earlier events, or else those of its kind. */
const SOURCE_MAX = 10;
const KIND_MAX = 100;
const TEXT_MAX = 300;
const STACK_MAX = 12;
const CAUSES_MAX = 4;
/** These frames differ between crashes in one place. */
const EVENT_LOOP_FRAME = /node:internal\/(?:process\/task_queues|timers)/;

type NewEvent = Pick<NodeEvent, 'kind' | 'subject' | 'text'> & Partial<NodeEvent>;

export class EventLog {
  readonly #events: NodeEvent[] = [];
  readonly #node: LocalNode;
  readonly #now: () => number;
  #number = 0;

  constructor(node: LocalNode, now: () => number) {
    this.#node = node;
    this.#now = now;
  }

  /** The oldest event comes first. */
  get events(): readonly NodeEvent[] {
    return this.#events;
  }

  add({ text, subject, ...line }: NewEvent): void {
    const blank = { isError: false, stack: [], causes: [], supervisor: null, child: null, durationMs: null };
    const event = {
      ...blank,
      number: ++this.#number,
      times: 1,
      subject: describeName(subject),
      text: cut(text),
      ...line,
    };
    const position = this.#events.findIndex((one) => isRepeat(event, one));
    const [earlier] = position < 0 ? [] : this.#events.splice(position, 1);
    // The event is cloned, because in V8 a slice of a string keeps the whole string in memory.
    this.#events.push(structuredClone({ ...event, atMs: this.#now(), times: 1 + (earlier?.times ?? 0) }));
    this.#limit(SOURCE_MAX, (one) => hasSameSource(event, one));
    this.#limit(KIND_MAX, ({ kind }) => kind === event.kind);
  }

  #limit(most: number, isCounted: (event: NodeEvent) => boolean): void {
    if (this.#events.filter(isCounted).length > most) this.#events.splice(this.#events.findIndex(isCounted), 1);
  }

  /** Records events until the returned function is called. */
  start(): () => void {
    const stops = [
      subscribe(crashChannel, (report) => this.#onCrash(report)),
      subscribe(supervisorChannel, (report) => this.#onSupervisor(report)),
      subscribe(longScheduleChannel, (report) => this.#onStall(report)),
    ];
    const onUp = (node: string): void => {
      if (!isCliNode(node)) this.add({ kind: 'up', subject: node, text: 'connected' });
    };
    const onDown = (node: string, reason: string): void => {
      if (!isCliNode(node)) this.add({ kind: 'down', subject: node, text: reason, isError: true });
    };
    this.#node.on('nodeup', onUp).on('nodedown', onDown);
    return () => {
      for (const stop of stops) stop();
      this.#node.off('nodeup', onUp).off('nodedown', onDown);
    };
  }

  /**
   * Whether a process belongs to this node. The diagnostics channels are shared by all nodes of an OS process, so
   * reports of other nodes must be ignored.
   */
  #isOwn({ nodeAtom: node, creation }: Pid): boolean {
    return node === this.#node.nodeAtom && creation === this.#node.creation;
  }

  #onCrash({ pid, registeredName, initialCall, reason, stack }: CrashReport): void {
    if (!this.#isOwn(pid)) return;
    const subject = registeredName?.name ?? initialCall;
    const { text, error } = explainReason(reason);
    this.add({
      kind: 'crash',
      subject,
      text,
      stack: stack.filter((frame) => !EVENT_LOOP_FRAME.test(frame)).slice(0, STACK_MAX),
      causes: causesOf(error),
      isError: true,
    });
  }

  #onSupervisor({ supervisor, registeredName, context, reason, child }: SupervisorReport): void {
    if (!this.#isOwn(supervisor)) return;
    this.add({
      kind: 'child',
      subject: registeredName?.name ?? supervisor.toString(),
      text: `${CONTEXT_TEXT[context]}: ${explainReason(reason).text}`,
      isError: context !== 'child_terminated',
      supervisor: supervisor.toString(),
      child: describeName(child.id),
    });
  }

  #onStall({ node, thread, durationMs, ended }: LongScheduleReport): void {
    if (node !== this.#node.name) return;
    const text = ended ? `blocked its event loop for ${Math.round(durationMs)} ms` : 'is blocking its event loop';
    this.add({ kind: 'stall', subject: `thread ${thread}`, text, durationMs: ended ? durationMs : null });
  }
}

/** The nodes of commands such as `quorate status` come and go, which is no event. Their names depend on the mode. */
export const isCliNode = (node: string): boolean => isGuestName(node) || /^quorate-.+-\d+-[\da-f]+@/.test(node);

const cut = (text: string): string => (text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text);

function hasSameSource(event: Omit<NodeEvent, 'atMs'>, other: NodeEvent): boolean {
  const fields = ['kind', 'subject', 'supervisor', 'child'] as const;
  return fields.every((name) => event[name] === other[name]) && isDeepStrictEqual(event.stack, other.stack);
}

/** A crash loop is counted instead of listed. */
function isRepeat(event: Omit<NodeEvent, 'atMs'>, earlier: NodeEvent): boolean {
  return (
    (event.kind === 'crash' || event.kind === 'child') && event.text === earlier.text && hasSameSource(event, earlier)
  );
}

export function causesOf(error: unknown, depth: number = CAUSES_MAX): string[] {
  const cause = error instanceof Error && depth > 0 ? error.cause : undefined;
  return cause === undefined ? [] : [cut(messageOf(cause)), ...causesOf(cause, depth - 1)];
}

const CONTEXT_TEXT: Readonly<Record<SupervisorReport['context'], string>> = {
  child_terminated: 'exited',
  start_error: 'failed to start',
  shutdown: 'exceeded the restart limit',
  shutdown_error: 'failed to shut down',
};
