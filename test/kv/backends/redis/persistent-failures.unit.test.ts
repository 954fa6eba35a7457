import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LastingTrouble } from '../../../../kv/backends/redis/lasting-trouble.ts';

test('trouble with Redis servers is told after three seconds, when it changes, each minute, and when it is over', () => {
  const lines: string[] = [];
  let second = 0;
  const say = (_: string, text: string): void => void lines.push(`${second}: ${text}`);
  const trouble = new LastingTrouble('B', { say, sparingly: assert.fail }, 0);
  const stretches = [
    [2, 'blinks'],
    [10, null],
    [20, 'waits'],
    [100, 'limps'],
    [200, null],
  ] as const;
  for (const [end, words] of stretches)
    for (; second < end; second += 1)
      if (words === null) trouble.onWell(second * 1000);
      else trouble.onTrouble(words, second * 1000);
  assert.deepEqual(lines, [
    '12: bucket B waits',
    '20: bucket B limps',
    '80: bucket B limps',
    '100: bucket B has all its servers now',
  ]);
});
