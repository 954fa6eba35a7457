/** Tests that a term at the decoder's limits crashes no thread when the node wraps, logs or forwards it. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, test } from 'node:test';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { encodeTerm } from '../../../runtime/codec/terms.ts';
import { atom, isDown, isTuple, LocalNode, Pid, tuple } from '../../../runtime/index.ts';
import { KEY_DEPTH_MAX } from '../../../runtime/term/map-keys.ts';
import { Fun, ImproperList } from '../../../runtime/term/opaque.ts';
import { DEPTH_MAX } from '../../../runtime/term/sendable.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { LogRecorder } from '../../kit/log.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 20_000 };
const bytesOf = (term: unknown): Uint8Array => encodeTerm(term).subarray(1);

function nested(levels: number, inner: unknown = 1): unknown {
  return Array.from({ length: levels }).reduce((one) => tuple(one), inner);
}

/** Returns a fun whose free variable is the encoded term `captured`. */
function funOf(captured: Uint8Array): Fun {
  const parts = [atom('m'), 0, 0, new Pid(atom('far@h'), 1, 0, 4)].map(bytesOf);
  const bytes = Buffer.concat([new Uint8Array(30), ...parts, captured]);
  bytes[0] = 112;
  bytes.writeUInt32BE(bytes.length - 1, 1);
  bytes.writeUInt32BE(1, 26);
  return new Fun(bytes);
}

/** Encodes `{'$js', Kind, Content}` by hand, so that the content can be invalid. */
function form(kind: string, content: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from([104, 3]), bytesOf(atom('$js')), bytesOf(atom(kind)), content]);
}

const listBefore = bytesOf(new ImproperList([1], 2)).subarray(0, -2);

const TERMS: Readonly<Record<string, unknown>> = {
  'the deepest term': nested(DEPTH_MAX),
  'a term one level below the depth limit': nested(DEPTH_MAX - 1),
  'a deep fun inside a deep tuple': nested(DEPTH_MAX - 2, funOf(bytesOf(nested(250)))),
  'a fun that threads and peers would decode differently': funOf(
    form('set', Buffer.concat([listBefore, form('local', bytesOf([]))])),
  ),
  'a regexp with a lone surrogate in the deepest key': new Map([[nested(KEY_DEPTH_MAX, new RegExp('\ud800')), 1]]),
  'an invalid date in the deepest key': new Map([[nested(KEY_DEPTH_MAX, new Date(NaN)), 1]]),
  'a regexp near the size limit': new RegExp('x'.repeat(4000)),
  'a string that resembles a very long stack frame': `\n at ${' ('.repeat(300_000)}`,
};

const log = new LogRecorder();
let node: LocalNode;
let peer: LocalNode;

before(async () => {
  const all = { cookie: 'C', epmd: { port: await freePort() } };
  node = await LocalNode.start({ ...all, name: 'a@127.0.0.1', threads: 2, logger: log.logger });
  peer = await LocalNode.start({ ...all, name: 'b@127.0.0.1', threads: 0, logger: false });
});
after(() => Promise.all([node.stop(), peer.stop()]));

for (const [what, term] of Object.entries(TERMS)) {
  test(`an extreme term can be inspected, thrown on a worker thread, logged and sent to another thread: ${what}`, () =>
    node.run(async (self) => {
      log.entries.length = 0;
      const pid = await self.spawn(placed, 'throwMessage', [], { thread: 2 });
      const ref = self.monitor(pid);
      await peer.run((remote) => [term, term].forEach((message) => remote.send(pid, message)));
      await until(async () => (await self.processInfo(pid))?.messages.length === 1);
      self.send(pid, 'now');
      const { reason } = await self.receive(isDown(ref), TIMEOUT);
      assert.ok(!isTuple(reason) || reason[0] !== atom('thread_exit'), log.describe());
      await until(() => log.has('process_crashed', { mailboxSize: 1 }), log.describe);
    }));
}

test('a term that the receiving thread cannot decode is logged, and later messages still arrive', (t) =>
  node.run(async (self) => {
    const pid = await self.spawn(placed, 'echo', [self.pid], { thread: 2 });
    const ended = await self.spawn(placed, 'exitWith', [], { thread: 2 });
    const ref = self.monitor(ended);
    const read = Reflect.get(TermReader.prototype, 'term') as (this: TermReader) => unknown;
    t.mock.method(TermReader.prototype, 'term', function (this: TermReader) {
      const term = read.call(this);
      return isTuple(term) && term.includes('spoilt') ? assert.fail('a fault of the codec') : term;
    });
    for (const message of ['spoilt', 'whole']) self.send(pid, message);
    assert.deepEqual(await self.receive(TIMEOUT), tuple(pid, 'whole'));
    self.send(ended, tuple('spoilt'));
    assert.match(String((await self.receive(isDown(ref), TIMEOUT)).reason), /could not be read/);
    assert.ok(log.has('signal_failed', { stack: /a fault of the codec/ }), log.describe());
  }));

test('computing the key of a term with millions of elements fits in a small heap', () => {
  const keys = new URL('../../../runtime/term/map-keys.js', import.meta.url).href;
  const code = `import { termKey } from '${keys}'; termKey(Array(100).fill(Array(50_000).fill(200)));`;
  execFileSync(process.execPath, ['--max-old-space-size=100', '--input-type=module', '-e', code], { stdio: 'ignore' });
});
