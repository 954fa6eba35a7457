/** Tests the trace context that travels with messages from process to process. */
import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { setTraceHooks, type TraceStep } from '../../../runtime/process/tracing.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import type { Signal } from '../../../runtime/term/signal.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { inProcess } from '../../kit/scheduler.ts';

afterEach(() => setTraceHooks(null));

/** Installs trace hooks that attach `carried` to each message, and returns the steps that they record. */
function traceWith(carried: unknown): TraceStep[] {
  const steps: TraceStep[] = [];
  setTraceHooks({
    trace(step, fn) {
      steps.push(step);
      return fn();
    },
    currentContext: () => carried,
  });
  return steps;
}

test(
  "each message carries its sender's context, in any order of receiving, and a timeout clears the context",
  inProcess(async (self) => {
    const inner = innerOf(self);
    traceWith('one');
    self.send(self.pid, 1);
    traceWith('two');
    self.send(self.pid, 2);
    setTraceHooks(null);
    self.send(self.pid, 3);
    assert.deepEqual([await self.receive((message) => message === 2), inner.context], [2, 'two']);
    assert.deepEqual([await self.receive(), inner.context], [1, 'one']);
    assert.deepEqual([await self.receive(), inner.context], [3, undefined]);
    traceWith('late');
    const waiting = self.receive();
    self.send(self.pid, 4);
    assert.deepEqual([await waiting, inner.context], [4, 'late']);
    assert.deepEqual([await self.receive({ timeoutMs: 0, otherwise: null }), inner.context], [null, undefined]);
  }),
);

test(
  'an outgoing signal has a context field only if there is a context',
  inProcess(async (self, scheduler) => {
    const sent: Signal[] = [];
    scheduler.outside = { ...scheduler.outside, toNode: (_node, signal) => sent.push(signal) > 0 };
    const [name, remote] = [nameAtom('name'), nameAtom('far@host')];
    const to = makePid(remote, 5, 0, 1);
    const send = (): void => {
      self.send(to, 1);
      self.send(tuple(name, remote), 1);
    };
    const plain = [
      { kind: 'send', from: self.pid, to, message: 1 },
      { kind: 'sendName', from: self.pid, name, message: 1 },
    ];
    send();
    const steps = traceWith(undefined);
    send();
    assert.deepEqual(sent.splice(0), [...plain, ...plain]);
    assert.deepEqual(steps, [
      { kind: 'send', of: to, what: 1 },
      { kind: 'send', of: tuple(name, remote), what: 1 },
    ]);
    traceWith('mine');
    send();
    assert.deepEqual(
      sent,
      plain.map((signal) => ({ ...signal, context: 'mine' })),
    );
  }),
);
