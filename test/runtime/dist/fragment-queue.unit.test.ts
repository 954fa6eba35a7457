/** Tests the order in which the fragments of large signals and other signals are sent. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FRAGMENT_FIRST, FragmentAssembler, FRAGMENT_BYTES, type Fragment } from '../../../runtime/codec/fragments.ts';
import { FragmentQueue } from '../../../runtime/dist/fragment-queue.ts';
import type { EncodedSignal } from '../../../runtime/dist/fragment-queue.ts';

function signal(sender: string | null, label: string, fragments = 0): EncodedSignal {
  return { control: new Uint8Array(Buffer.from(label)), payload: new Uint8Array(fragments * FRAGMENT_BYTES), sender };
}

/** Runs rounds until the queue is idle, and returns a label for each fragment or signal that was sent. */
function drain(queue: FragmentQueue): readonly string[] {
  const out: string[] = [];
  const names = new Map<number, string>();
  for (let round = 0; !queue.idle; round++) {
    assert.ok(round < 100, 'the queue never becomes idle');
    queue.round({
      onFragment: ({ head }) => {
        const sequence = head[9] as number;
        if (head[1] === FRAGMENT_FIRST) names.set(sequence, Buffer.from(head.subarray(19)).toString());
        out.push(`${names.get(sequence)}/${head[17]}`);
      },
      onSignal: ({ control }) => out.push(Buffer.from(control).toString()),
    });
  }
  assert.equal(queue.bytes, 0);
  return out;
}

test('small signals bypass an empty queue', () => {
  const queue = new FragmentQueue();
  assert.equal(queue.admit(signal('a', 'small')), false);
  assert.equal(queue.admit(signal(null, 'small')), false);
  assert.equal(queue.idle, true);
});

test('a large signal is sent in fragments whose ids count down to 1', () => {
  const queue = new FragmentQueue();
  assert.equal(queue.admit(signal('a', 'big', 3)), true);
  assert.deepEqual(drain(queue), ['big/3', 'big/2', 'big/1']);
});

test('other senders overtake a large signal, but its own sender waits behind it', () => {
  const queue = new FragmentQueue();
  queue.admit(signal('a', 'big', 2));
  assert.equal(queue.admit(signal('b', 'other')), false);
  assert.equal(queue.admit(signal('a', 'after')), true);
  assert.deepEqual(drain(queue), ['big/2', 'big/1', 'after']);
});

test('the fragments of two large signals are interleaved', () => {
  const queue = new FragmentQueue();
  queue.admit(signal('a', 'A', 2));
  queue.admit(signal('b', 'B', 3));
  assert.deepEqual(drain(queue), ['A/2', 'B/3', 'A/1', 'B/2', 'B/1']);
});

test("a sender's second large signal starts after its first has finished", () => {
  const queue = new FragmentQueue();
  for (const [label, fragments] of [
    ['A', 2],
    ['x', 0],
    ['B', 2],
    ['y', 0],
  ] as const)
    queue.admit(signal('a', label, fragments));
  assert.deepEqual(drain(queue), ['A/2', 'A/1', 'x', 'B/2', 'B/1', 'y']);
});

test('a signal with an unknown sender neither overtakes nor is overtaken', () => {
  const queue = new FragmentQueue();
  queue.admit(signal('a', 'A', 2));
  queue.admit(signal('b', 'B', 3));
  queue.admit(signal('a', 'a1'));
  assert.equal(queue.admit(signal(null, 'unknown')), true);
  assert.equal(queue.admit(signal('c', 'c1')), true);
  assert.deepEqual(drain(queue), ['A/2', 'B/3', 'A/1', 'B/2', 'a1', 'B/1', 'unknown', 'c1']);
});

test('a large signal with an unknown sender blocks all later signals', () => {
  const queue = new FragmentQueue();
  queue.admit(signal(null, 'U', 2));
  assert.equal(queue.admit(signal('c', 'c1')), true);
  assert.deepEqual(drain(queue), ['U/2', 'U/1', 'c1']);
});

test("the bytes in flight stay within the peer's reassembly limit, and small signals still overtake", () => {
  const queue = new FragmentQueue(5 * FRAGMENT_BYTES);
  queue.admit(signal('a', 'A', 2));
  queue.admit(signal('b', 'B', 4));
  queue.admit(signal('c', 'C', 1.5));
  assert.equal(queue.admit(signal('d', 'small')), false);
  assert.equal(queue.admit(signal('b', 'after')), true);
  assert.deepEqual(drain(queue), ['A/2', 'A/1', 'B/4', 'B/3', 'B/2', 'B/1', 'after', 'C/2', 'C/1']);
});

test('the peer can reassemble large signals from thousands of concurrent senders', () => {
  const [queue, assembler] = [new FragmentQueue(), new FragmentAssembler({ bytesMax: Infinity })];
  const count = 5000;
  const { payload } = signal(null, '', 1.2);
  for (let i = 0; i < count; i++) queue.admit({ control: new Uint8Array(1), payload, sender: `${i}` });
  let whole = 0;
  const onFragment = ({ head, part }: Fragment): void => {
    if (assembler.add(Buffer.concat([head, part])) !== null) whole += 1;
  };
  while (!queue.idle) queue.round({ onFragment, onSignal: () => assert.fail('no small signal was queued') });
  assert.equal(whole, count);
});

for (const sender of ['a', null]) {
  test(`a long queue keeps its order and is not rescanned for each large signal (sender: ${sender})`, () => {
    const queue = new FragmentQueue();
    const labels = Array.from({ length: 1000 }, (_, i) => String(i));
    let reads = 0;
    const counted = { get: (one: EncodedSignal, field: keyof EncodedSignal): unknown => (reads++, one[field]) };
    for (const label of labels) queue.admit(new Proxy(signal(sender, label, label.endsWith('0') ? 2 : 0), counted));
    const out: string[] = [];
    const sink = {
      onFragment: ({ head }: Fragment) =>
        head[1] === FRAGMENT_FIRST && out.push(Buffer.from(head.subarray(19)).toString()),
      onSignal: ({ control }: EncodedSignal) => out.push(Buffer.from(control).toString()),
    };
    while (!queue.idle) queue.round(sink);
    assert.deepEqual([out, queue.bytes], [labels, 0]);
    assert.ok(reads < 30 * labels.length, `the queue did too much work: ${reads} field reads`);
  });
}
