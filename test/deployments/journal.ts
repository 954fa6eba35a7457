/** Reads and checks what the instances of program.ts have done. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryDirectory } from '../kit/directories.ts';
import { testProgram } from '../kit/package.ts';
import { until } from '../kit/wait.ts';

export const PROGRAM: string = testProgram('deployments/program.js');

export interface JournalEntry {
  readonly kind: 'ready' | 'tick' | 'increment' | 'answer' | 'error';
  /** The node name, the time of the tick, the new count, the OS process of the singleton, or the error code. */
  readonly value: string | number;
  readonly osPid: number;
  readonly atMs: number;
}

export class Journal {
  /** The environment variables that the instances need. */
  readonly environment: { readonly TESTS_JOURNAL: string };

  constructor() {
    this.environment = { TESTS_JOURNAL: join(temporaryDirectory(), 'journal') };
    writeFileSync(this.environment.TESTS_JOURNAL, '');
  }

  read<Entry>(): Entry[] {
    const lines = readFileSync(this.environment.TESTS_JOURNAL, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Entry);
  }

  entries(kind?: JournalEntry['kind']): JournalEntry[] {
    return this.read<JournalEntry>().filter((entry) => (kind ?? entry.kind) === entry.kind);
  }

  /** Waits until a current tick has run, and each of the instances has incremented and has called the singleton. */
  async untilWorking(osPids: readonly (number | undefined)[]): Promise<void> {
    const sinceMs = Date.now();
    const missing = (): string[] => {
      const recent = this.entries().filter(({ atMs }) => atMs >= sinceMs);
      const hasTick = recent.some(({ kind, value }) => kind === 'tick' && Number(value) >= sinceMs);
      const lacking = (kind: string): string[] =>
        osPids
          .filter((osPid) => !recent.some((one) => one.kind === kind && one.osPid === osPid))
          .map((osPid) => `${kind} of ${osPid}`);
      return [...(hasTick ? [] : ['a tick']), ...lacking('increment'), ...lacking('answer')];
    };
    await until(
      () => missing().length === 0,
      () => `${missing().join(', ')}. The last errors: ${JSON.stringify(this.entries('error').slice(-5))}`,
      60_000,
    );
  }

  /**
   * Asserts that the journal shows no violation. `kills` is the number of instances that died abruptly. Each may have
   * claimed one tick without running it.
   */
  assertCorrect(kills = 0): void {
    assert.deepEqual(findViolations(this.entries(), kills), []);
  }
}

export function findViolations(entries: readonly JournalEntry[], kills: number): string[] {
  const valuesOf = (kind: string): number[] => entries.flatMap((one) => (one.kind === kind ? Number(one.value) : []));
  const repeated = (values: number[]): number[] =>
    values.toSorted((a, b) => a - b).filter((value, i, all) => value === all[i - 1]);
  const ticks = valuesOf('tick');
  const lost = (Math.max(...ticks) - Math.min(...ticks)) / 1000 + 1 - new Set(ticks).size;
  return [
    ...repeated(ticks).map((tick) => `tick ${tick} ran twice`),
    ...repeated(valuesOf('increment')).map((count) => `count ${count} was acknowledged twice`),
    ...(lost > kills ? [`${lost} ticks were lost`] : []),
  ];
}
