/** Suggests the option that a caller probably meant, for the errors of all APIs. */

/** Names from other libraries, in lower case, and what they are called here. */
const SYNONYMS: readonly (readonly [RegExp, string])[] = [
  [/^(ex|px|expire|expires|expiry|expiration|expiresin|expirationttl|maxage)$/, 'ttlMs'],
  [/^(exat|pxat|expireat|expiresat)$/, 'until'],
  [/^(abort|abortsignal)$/, 'signal'],
  [/^(lock|fence|token)$/, 'holding'],
  [/^namespace$/, 'bucket'],
  [/^concurrency$/, 'maxConcurrency'],
  [/^tz$/, 'timezone'],
];
const UNIT = /(in)?(ms|millis|milliseconds|secs?|seconds|minutes)$/;
const NAME_LENGTH_MAX = 64;

/** Returns a sentence with a leading space, such as " Did you mean ttlMs, in milliseconds?", or an empty string. */
export function suggestOption(given: string, known: readonly string[]): string {
  const name = given.length > NAME_LENGTH_MAX ? undefined : nearest(simplified(given), known);
  if (name === undefined) return '';
  return ` Did you mean ${name}${name.endsWith('Ms') ? ', in milliseconds' : ''}?`;
}

function nearest(given: string, known: readonly string[]): string | undefined {
  const meant = simplified(SYNONYMS.find(([pattern]) => pattern.test(given))?.[1] ?? given);
  const distanceTo = (name: string): number =>
    Math.min(distance(meant, name), distance(meant.replace(UNIT, ''), name.replace(UNIT, '')));
  const ranked = known.map((name) => ({ name, edits: distanceTo(simplified(name)) })).sort((a, b) => a.edits - b.edits);
  const editsMax = Math.min(2, Math.floor(given.length / 4));
  return ranked.find(({ edits }) => edits <= editsMax)?.name;
}

function simplified(name: string): string {
  return name.toLowerCase().replace(/[\s_-]/g, '');
}

/** The number of insertions, deletions, substitutions and swaps of neighbors that turn one string into the other. */
function distance(a: string, b: string): number {
  const rows: number[][] = [];
  const at = (i: number, j: number): number => rows[i]?.[j] ?? Infinity;
  for (let i = 0; i <= a.length; i++) {
    const row = [i];
    rows.push(row);
    for (let j = 1; j <= b.length; j++) {
      const swapped = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(i - 2, j - 2) + 1 : Infinity;
      row.push(Math.min(at(i - 1, j) + 1, at(i, j - 1) + 1, at(i - 1, j - 1) + Number(a[i - 1] !== b[j - 1]), swapped));
    }
  }
  return at(a.length, b.length);
}
