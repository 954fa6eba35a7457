/** The evaluator that runs the code of the REPL, of `--eval` and of piped input. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Evaluator } from '../../../../kv/tools/cli/evaluator.ts';

let evaluator: Evaluator;
const stray: unknown[] = [];
let strayArrived: () => void = () => {};
let depth = 0;

before(() => {
  evaluator = new Evaluator({
    bindings: { later: async (value: unknown) => value, depth: () => depth },
    runInside: (fn) => {
      depth = 1;
      fn();
      depth = 0;
    },
    onStrayError: (error) => {
      stray.push(error);
      strayArrived();
    },
  });
});
after(() => evaluator.close());

const value = async (code: string): Promise<unknown> => {
  const evaluation = await evaluator.evaluate(code);
  assert.equal(evaluation.kind, 'value', code);
  return evaluation.kind === 'value' ? evaluation.value : undefined;
};

const failure = async (code: string): Promise<string> => {
  const evaluation = await evaluator.evaluate(code);
  assert.equal(evaluation.kind, 'error', code);
  return evaluation.kind === 'error' ? String(evaluation.error) : '';
};

test('the evaluator accepts expressions, objects, statements and top-level await, and keeps declarations', async () => {
  assert.equal(await value('1 + 1'), 2);
  assert.deepEqual(await value('{ a: 1 }'), { a: 1 });
  assert.equal(await value('const x = await later(20); x + 1'), 21);
  assert.equal(await value('x'), 20);
  assert.equal(await value('function twice(n) {\n  return 2 * n;\n}\ntwice(x)'), 40);
});

test('a resulting promise is awaited automatically, and its rejection is reported as an error', async () => {
  assert.equal(await value('later(3)'), 3);
  assert.equal(await value('const kept = later(4); 0'), 0);
  assert.equal(await value('kept'), 4);
  assert.equal(await failure('Promise.reject(new Error("rejected"))'), 'Error: rejected');
});

test('an unfinished statement is incomplete, and invalid syntax is an error', async () => {
  assert.equal((await evaluator.evaluate('function f() {')).kind, 'incomplete');
  assert.match(await failure('}{'), /SyntaxError/);
});

test('every kind of throw or rejection is reported as an error, and later code still runs', async () => {
  assert.equal(await failure('throw new Error("at once")'), 'Error: at once');
  assert.equal(await failure('await later(1); throw new Error("after await")'), 'Error: after await');
  assert.equal(await failure('await Promise.reject(new Error("rejected"))'), 'Error: rejected');
  assert.match(await failure('nothing.at.all'), /ReferenceError: nothing is not defined/);
  assert.equal(await failure('throw "text"'), 'text');
  assert.equal(await failure('Promise.reject(null)'), 'Error: rejected with null');
  assert.equal(await value('"still here"'), 'still here');
});

test('code runs inside the runInside option', async () => assert.equal(await value('depth()'), 1));

test('an error that is thrown between two evaluations goes to onStrayError', async () => {
  const arrived = new Promise<void>((resolve) => (strayArrived = resolve));
  await value('setTimeout(() => { throw new Error("late"); }, 1); 0');
  await arrived;
  assert.deepEqual(stray.map(String), ['Error: late']);
});

test('an error from an earlier evaluation goes to onStrayError and does not affect the current evaluation', async () => {
  await value('let goOn; setTimeout(() => { setImmediate(goOn, "own"); throw new Error("earlier"); }, 1); 0');
  assert.equal(await value('await new Promise((resolve) => (goOn = resolve))'), 'own');
  assert.equal(String(stray.at(-1)), 'Error: earlier');
});

test('an evaluation that failed through its own timer does not provide the result of the next evaluation', async () => {
  await failure('setTimeout(() => { throw new Error("own"); }, 1); await new Promise((resolve) => (goOn = resolve))');
  assert.equal(await value('goOn("second"); await new Promise((resolve) => setImmediate(resolve, "third"))'), 'third');
});
