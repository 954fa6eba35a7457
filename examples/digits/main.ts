/**
 * Ten processes on three nodes write to one terminal. Each slowly writes its own digit five times. They share a lock,
 * so the groups of five never interleave: 33333777770000011111...
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Paxtor } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

const DIGITS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
const ROUNDS = 3;

async function writeDigit(digit: number): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    await using _lock = await Paxtor.lock('terminal');
    for (let i = 0; i < 5; i++) {
      process.stdout.write(String(digit));
      await delay(Math.random() * 5);
    }
  }
}

await onThreeNodes(import.meta.url, async ({ node }, number) => {
  const own = DIGITS.filter((digit) => digit % 3 === number - 1);
  await Promise.all(own.map((digit) => node.run(() => writeDigit(digit))));
});
console.log();
