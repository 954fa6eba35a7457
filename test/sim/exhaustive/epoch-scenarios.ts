/** The scenarios with several configurations. The configurations are decided in order, each at any time. */
import { across, count, fill, initialConfig, only, remove, replace, resize, restart } from './builders.ts';
import type { Scenario, Variant } from './scenario.ts';

const three = count(3);
const classic = { classic: true };

function quick(name: string, about: string, variants: readonly Variant[]): Scenario {
  return { name, about, isQuick: true, variants };
}

const REPLACED = { first: initialConfig(3), steps: [replace(0, 3)] };
const REMOVED = { first: initialConfig(3), steps: [remove(2)] };

export const EPOCH_SCENARIOS: readonly Scenario[] = [
  quick(
    'replace',
    'a put in the epoch in which a member is replaced, and one in the next',
    only([across('put', 1, [[1], []], classic), across('put', 2, [[], [1]], classic)], { ...REPLACED }),
  ),
  quick(
    'replace-retry',
    'a put is retried after a member was replaced, and a read follows it',
    only([across('put', 1, [[1], [2]]), across('read', 2, [[], [1]], { ...classic, after: [0] })], {
      ...REPLACED,
    }),
  ),
  quick(
    'fill',
    'two of three members bootstrap, and the third joins during two puts',
    only([across('put', 1, [[1], []]), across('put', 2, [[], [1]])], { first: initialConfig(2, 3), steps: [fill(2)] }),
  ),
  quick(
    'low-rounds',
    'a put and a read in an epoch with lower rounds than the one before, in which one member accepted a value',
    only(
      [
        across('put', 1, [[9], []], classic),
        { kind: 'put', p: 2, rounds: [[], [1]], ...classic },
        across('read', 3, [[], [1]], classic),
      ],
      {
        ...REPLACED,
        prefix: [
          { operation: 0, members: [0, 2], steps: 1 },
          { operation: 0, members: [2], steps: 1 },
        ],
      },
    ),
  ),
  quick(
    'low-versions',
    'a change in a later epoch begins with a lower round than the put before it',
    only([across('put', 1, [[9], []]), { kind: 'change', p: 2, rounds: [[], [1, 10]] }], {
      first: initialConfig(2, 3),
      steps: [fill(2)],
    }),
  ),
  quick(
    'purge-retry',
    'a put is retried after its key was erased and purged in a later epoch',
    only([across('put', 1, [[9], [3]], { mortal: true }), across('erase', 2, [[], [1]])], {
      first: initialConfig(2, 3),
      steps: [fill(2)],
      forgets: true,
      prefix: [
        { operation: 0, members: count(2), steps: 1 },
        { does: 'adopt', epoch: 2, members: three },
        { does: 'observe', members: three },
      ],
    }),
  ),
  quick(
    'inherited-read',
    'two puts are accepted by one member each, a new member inherits the lower one, and two reads follow',
    only(
      [
        across('put', 1, [[1], []], classic),
        across('put', 2, [[2], []], classic),
        across('read', 3, [[], [1]]),
        across('read', 4, [[], [2]], { ...classic, after: [2] }),
      ],
      {
        ...REPLACED,
        prefix: [
          { operation: 0, members: three, steps: 1 },
          { operation: 1, members: [0, 2], steps: 1 },
          { operation: 0, members: [1], steps: 1 },
          { operation: 1, members: [2], steps: 1 },
        ],
      },
    ),
  ),
  quick(
    'remove-put',
    'one member has accepted a value and is removed; a put and a read during the resulting state transfers',
    only(
      [
        across('put', 1, [[1], []], classic),
        across('put', 2, [[], [1]]),
        across('read', 3, [[], [2]], { ...classic, after: [1] }),
      ],
      {
        ...REMOVED,
        prefix: [
          { operation: 0, members: [0, 2], steps: 1 },
          { operation: 0, members: [2], steps: 1 },
        ],
      },
    ),
  ),
  quick(
    'remove-purge',
    'a key is erased, purged and read during the state transfers after a removal',
    only(
      [
        across('put', 1, [[1], []], { ...classic, mortal: true }),
        across('erase', 2, [[], [1]]),
        across('read', 3, [[], [3]], { ...classic, after: [1] }),
      ],
      { ...REMOVED, forgets: true, prefix: [{ operation: 0, members: three }] },
    ),
  ),
  quick(
    'three-two-one',
    'two of three members hold a value, and two members are removed',
    only([across('put', 1, [[1], [], []], classic), across('read', 2, [[], [1], [1]], classic)], {
      first: initialConfig(3),
      steps: [remove(0), remove(1)],
      prefix: [{ operation: 0, members: [0, 1] }],
    }),
  ),
  quick(
    'skipped-decrease',
    'two of three members hold a value; two removals and a replacement follow, which members may skip',
    only([across('put', 1, [[1], [], [], []], classic), across('read', 2, [[], [], [], [1]], classic)], {
      first: initialConfig(3),
      steps: [remove(2), remove(0), replace(1, 3)],
      prefix: [{ operation: 0, members: [0, 2] }],
    }),
  ),
  quick(
    'resize-fill',
    'two of three members hold a value, and a fourth vote is added and then filled',
    only([across('put', 1, [[1], [], []], classic), across('read', 2, [[], [], [1]], classic)], {
      first: initialConfig(3),
      steps: [resize(1), fill(3)],
      prefix: [{ operation: 0, members: [0, 1] }],
    }),
  ),
  quick(
    'restart-retry',
    'all members lose a value, the cluster restarts empty, and the put is retried',
    only([across('put', 1, [[1], [1, 2]])], {
      first: initialConfig(1),
      steps: [restart(1)],
      prefix: [{ operation: 0, members: [0], steps: 1 }],
    }),
  ),
];
