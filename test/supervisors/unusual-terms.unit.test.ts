/** Tests valid terms that are crafted to confuse the code that copies, encodes or rebuilds them. */
import fc from 'fast-check';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeKey } from '../../kv/key.ts';
import { decodeTerm, encodeTerm } from '../../runtime/codec/terms.ts';
import { atom, isAtom, isPid, isRef, isTuple, Pid, Ref, tuple } from '../../runtime/index.ts';
import { isStruct, struct } from '../../runtime/erlang/index.ts';
import { copyTerm } from '../../runtime/term/copy.ts';
import { explainReason } from '../../runtime/term/explain.ts';
import { BitString, ExportFun, Float, Fun, ImproperList, Port } from '../../runtime/term/opaque.ts';
import { DEPTH_MAX } from '../../runtime/term/sendable.ts';
import { GenServer, Pg, Registry, Supervisor } from '../../supervisors/index.ts';
import { anyTerm } from '../kit/arbitrary-terms.ts';
import { createTestNode } from './kit.ts';
import { errorWith } from '../kit/errors.ts';

const node = createTestNode();
const OK = atom('ok');
/** This term is shallow enough to be sent in a request, but too deep to be nested in the reply. */
const deep: unknown = JSON.parse('['.repeat(DEPTH_MAX - 6) + ']'.repeat(DEPTH_MAX - 6));

/** Sends an unknown request to a supervisor and returns the copy of it in the error reply. */
function echoOf(request: unknown): Promise<unknown> {
  return node.run(async (self) => {
    const supervisor = await Supervisor.startLink({ children: [] }, { self });
    const answer = await GenServer.call(supervisor as Pid, request, { self, timeoutMs: 60_000 });
    return decodeTerm(encodeTerm((answer as unknown[][])[1]?.[1]));
  });
}

test("a struct field named __proto__ stays an own field, including in a supervisor's reply", async () => {
  assert.deepEqual(Object.entries(struct({ ['__proto__']: OK })), [['__proto__', OK]]);
  const fields = struct({ bytes: encodeTerm('of the sender').subarray(1), deep });
  const echo = await echoOf(Object.defineProperty(fields, '__proto__', { value: OK, enumerable: true }));
  assert.ok(isStruct(echo) && Object.hasOwn(echo, '__proto__'));
});

test('a field named like an Object property is echoed unchanged when a sibling field is too deep', () => {
  const names = fc.constantFrom(...Object.getOwnPropertyNames(Object.prototype), 'bytes', 'length', 'then');
  const comesBack = async (name: string, term: unknown): Promise<void> => {
    const echo = await echoOf(struct({ [name]: term, deep }));
    assert.ok(isStruct(echo) && Object.hasOwn(echo, name));
    assert.deepEqual(encodeTerm(echo[name]), encodeTerm(decodeTerm(encodeTerm(term))));
  };
  return fc.assert(fc.asyncProperty(names, anyTerm, comesBack), { numRuns: 200 });
});

test('an object that inherits from a term through Object.assign and __proto__ cannot be sent', () => {
  const bytes = Uint8Array.of(112, 0, 0, 0, 4);
  const identities = [OK, new Pid(OK, 1, 0, 1), new Ref(OK, 1, [1]), new Port(OK, 1n, 1)];
  const others = [
    new Fun(bytes),
    new ExportFun(OK, OK, 0),
    new BitString(bytes, 1),
    new Float(1),
    new ImproperList([1], 2),
  ];
  for (const term of [...identities, ...others]) {
    const derived = Object.assign({}, { ['__proto__']: term, bytes });
    for (const send of [copyTerm, encodeTerm]) {
      send([term]);
      assert.throws(() => send([derived]), errorWith('not_sendable', { found: /inherits from another/ }));
    }
  }
});

test('an object that inherits from an atom, pid or alias is rejected as a destination', () =>
  node.run(async (self) => {
    for (const term of [OK, self.pid, self.alias()]) {
      const derived: unknown = Object.assign({}, { ['__proto__']: term });
      assert.ok(!isAtom(derived) && !isPid(derived) && !isRef(derived));
      assert.throws(() => self.send(derived as Pid, 1), { code: 'badarg' });
    }
  }));

test('a clone with the prototype of a term, and a proxy of the term, are encoded like the original', () => {
  for (const term of [OK, new Pid(OK, 1, 0, 1), new Ref(OK, 1, [1])]) {
    const clone: unknown = Object.assign(Object.create(Object.getPrototypeOf(term) as object), term, { bytes: [0] });
    assert.deepEqual(encodeTerm([clone, new Proxy(term, {})]), encodeTerm([term, term]));
  }
});

test('a supervisor replies to a tuple with more elements than a function call can take as arguments', async () => {
  const echo = await echoOf(Object.assign(tuple(), [deep, ...new Array<number>(200_000).fill(0)]));
  assert.ok(isTuple(echo) && echo.length === 200_001);
});

test('a Set with two equal terms works as a key in Pg and Registry, and the store explains why it rejects it', () =>
  node.run(async (self) => {
    const twice = new Set([[1], [1]]);
    await Pg.startLink('pg', { self });
    await Pg.join(twice, self.pid, { self });
    assert.deepEqual(await Pg.getMembers(twice, { self }), [self.pid]);
    await Registry.startLink({ name: 'rooms', keys: 'unique' }, { self });
    await Registry.register('rooms', twice, 1, { self });
    assert.equal((await Registry.lookup('rooms', twice, { self })).length, 1);
    assert.match(JSON.stringify(encodeKey(twice)), /the same term twice/);
  }));

test('the explanation of a huge start_spec reason has a bounded length', () => {
  const parts = tuple(...new Array<string>(10_000).fill('_'.repeat(10_000)));
  assert.ok(explainReason(tuple(atom('start_spec'), parts)).text.length < 10_000);
});
