/** Prints the progress of the tour, as text or as JSON lines. */
import type { Writable } from 'node:stream';

export interface CheckResult {
  readonly node: number;
  readonly code: string;
  readonly expected: string;
  readonly actual: string;
  readonly passed: boolean;
  readonly elapsedMs: number;
}

export interface TourReport {
  step(number: number, text: string): void;
  news(line: string): void;
  check(result: CheckResult): void;
  end(results: readonly CheckResult[]): void;
}

export function createTextReport(out: Writable): TourReport {
  const line = (text = ''): void => void out.write(`${text}\n`);
  return {
    step: (number, text) => line(`\n${number}. ${text}`),
    news: (text) => line(`   ${text}`),
    check({ node, code, expected, actual, passed, elapsedMs }) {
      line(`   n${node}> ${code}`);
      line(`      expected  ${expected}`);
      line(`      actual    ${actual}   ${passed ? 'passed' : 'FAILED'}, ${elapsedMs.toFixed(0)} ms`);
    },
    end(results) {
      const failed = results.filter(({ passed }) => !passed).length;
      line(
        `\n${failed === 0 ? `All ${results.length} checks passed.` : `${failed} of ${results.length} checks failed.`}`,
      );
    },
  };
}

export function createJsonReport(out: Writable): TourReport {
  const line = (event: string, fields: object): void => void out.write(`${JSON.stringify({ event, ...fields })}\n`);
  return {
    step: (number, text) => line('step', { number, text }),
    news: (text) => line('news', { text }),
    check: (result) => line('check', result),
    end: (results) => line('end', { checks: results.length, failed: results.filter(({ passed }) => !passed).length }),
  };
}
