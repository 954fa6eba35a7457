/** Tests the defaults and validation of child specs and supervisor flags. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom } from '../../../runtime/term/atom.ts';
import { describeTerm } from '../../../runtime/term/describe.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { checkChildSpec, checkChildSpecs } from '../../../supervisors/start/child-spec.ts';
import {
  Agent,
  DynamicSupervisor,
  GenServer,
  GenStateMachine,
  Pg,
  Registry,
  Supervisor,
  Task,
  type ClassStart,
} from '../../../supervisors/index.ts';
import type { ChildSpecError } from '../../../supervisors/errors.ts';
import { checkFlags } from '../../../supervisors/supervisor/supervisor-flags.ts';
import { errorWith } from '../../kit/errors.ts';

const start = (): never => {
  throw new Error('never called');
};

function errorOf(fn: () => unknown): ChildSpecError {
  try {
    fn();
  } catch (error) {
    return error as ChildSpecError;
  }
  throw new assert.AssertionError({ message: 'nothing was thrown' });
}

test('a child is by default a permanent worker with a 5 s shutdown timeout, and a supervisor has no timeout', () => {
  const spec = checkChildSpec({ id: 'c', start }, 'never');
  assert.deepEqual(
    { ...spec, start: 0 },
    {
      id: 'c',
      start: 0,
      restart: 'permanent',
      shutdown: 5000,
      type: 'worker',
      significant: false,
      modules: atom('dynamic'),
    },
  );
  assert.equal(checkChildSpec({ id: 'c', start, type: 'supervisor' }, 'never').shutdown, 'infinity');
});

test("child specs and flags accept OTP's atoms in place of the TypeScript strings", () => {
  const spec = checkChildSpec({ id: 1, start, restart: atom('transient'), shutdown: atom('brutal_kill') }, null);
  assert.deepEqual([spec.restart, spec.shutdown], ['transient', 'brutalKill']);
  assert.equal(checkFlags({ strategy: atom('rest_for_one') }).strategy, 'restForOne');
});

const wrong: [string, object, string, 'anySignificant'?][] = [
  ['id', { start }, 'missing_id'],
  ['start', { id: 'c' }, 'missing_start'],
  ['start', { id: 'c', start: 5 }, '{invalid_mfa,5}'],
  ['restart', { id: 'c', start, restart: atom('always') }, '{invalid_restart_type,always}'],
  ['significant', { id: 'c', start, significant: 1 }, '{invalid_significant,1}'],
  ['significant', { id: 'c', start, significant: null }, '{invalid_significant,nil}'],
  ['modules', { id: 'c', start, modules: null }, '{invalid_modules,nil}'],
  [
    'significant',
    { id: 'c', start, restart: 'permanent', significant: true },
    '{bad_combination,[{restart,permanent},{significant,true}]}',
    'anySignificant',
  ],
  [
    'significant',
    { id: 'c', start, restart: 'permanent', significant: true },
    '{bad_combination,[{auto_shutdown,never},{significant,true}]}',
  ],
  ['type', { id: 'c', start, type: atom('boss') }, '{invalid_child_type,boss}'],
  ['shutdown', { id: 'c', start, shutdown: -1 }, '{invalid_shutdown,-1}'],
  ['modules', { id: 'c', start, modules: atom('mod') }, '{invalid_modules,mod}'],
  ['modules', { id: 'c', start, modules: [atom('a'), 1] }, '{invalid_module,1}'],
];

for (const [field, spec, reason, autoShutdown = 'never'] of wrong) {
  test(`an invalid ${field} in a child spec is rejected with ${reason}, and the error names the field`, () => {
    const error = errorOf(() => checkChildSpec(spec, autoShutdown));
    assert.equal(error.code, 'bad_child_spec');
    assert.equal(error.field, field);
    assert.equal(describeTerm(error.reason).replaceAll(' ', ''), reason);
    assert.equal(error.details['field'], field);
  });
}

test('a child id can be any term but must be unique', () => {
  const specs = [
    { id: tuple(atom('a'), 1), start },
    { id: tuple(atom('a'), 2), start },
  ];
  assert.equal(checkChildSpecs(specs, 'never').length, 2);
  const error = errorOf(() => checkChildSpecs([...specs, { id: tuple(atom('a'), 1), start }], 'never'));
  assert.deepEqual(error.reason, tuple(atom('duplicate_child_name'), tuple(atom('a'), 1)));
});

const wrongFlags: [string, unknown, string][] = [
  ['flags', atom('flags'), '{invalid_type,flags}'],
  ['strategy', { strategy: atom('one_for_none') }, '{invalid_strategy,one_for_none}'],
  ['intensity', { intensity: -1 }, '{invalid_intensity,-1}'],
  ['periodMs', { periodMs: 0 }, '{invalid_period,0}'],
  ['autoShutdown', { autoShutdown: atom('sometimes') }, '{invalid_auto_shutdown,sometimes}'],
];

for (const [field, flags, reason] of wrongFlags) {
  test(`invalid ${field} in the supervisor flags is rejected with ${reason}`, () => {
    const error = errorOf(() => checkFlags(flags));
    assert.equal(error.code, 'bad_supervisor_flags');
    assert.equal(error.field, field);
    assert.equal(describeTerm(error.reason).replaceAll(' ', ''), reason);
  });
}

class Plain extends GenServer {}
class Machine extends GenStateMachine {}

test('childSpec of every behavior takes the restart options, name and placement in one object', () => {
  const options = { id: 7, restart: 'transient', shutdown: 100 } as const;
  const placed = { ...options, name: 'known', thread: 1 } as const;
  const place = { name: 'known', thread: 1 };
  for (const [spec, server] of [
    [Plain.childSpec(undefined, placed), Plain],
    [Machine.childSpec(undefined, placed), Machine],
  ] as const) {
    assert.deepEqual(spec, { ...options, start: { server, args: undefined, ...place } });
  }
  const type = 'supervisor';
  const args = { children: [] };
  const tree = Supervisor.childSpec(args, placed);
  assert.deepEqual(tree, { ...options, type, start: { server: Supervisor, args, ...place } });
  const dynamic = DynamicSupervisor.childSpec({ maxChildren: 1 }, placed);
  assert.deepEqual(dynamic, {
    ...options,
    type,
    start: { server: DynamicSupervisor, args: { maxChildren: 1 }, ...place },
  });
  assert.deepEqual(Plain.childSpec(undefined).id, 'Plain');
  const { start: agent, ...rest } = Agent.childSpec(() => 0, { ...options, name: 'known' });
  assert.deepEqual([rest, (agent as ClassStart).name], [options, 'known']);
  assert.deepEqual({ ...Task.childSpec(start, options), start: 0 }, { ...options, start: 0 });
  assert.equal(Task.childSpec(start).restart, 'temporary');
  const registry = Registry.childSpec({ name: 'names', keys: 'unique' }, { restart: 'transient' });
  assert.deepEqual(
    [registry.id, registry.restart, (registry.start as ClassStart).name],
    ['names', 'transient', 'names'],
  );
  assert.deepEqual([Pg.childSpec('scope', options).id, (Pg.childSpec('scope').start as ClassStart).name], [7, 'scope']);
});

test('a plain class is rejected as a start function', () => {
  class Plain {
    count = 0;
  }
  assert.throws(
    () => checkChildSpec({ id: 'one', start: Plain }, null),
    errorWith('bad_child_spec', { field: 'start', expected: /GenServer/ }),
  );
});
