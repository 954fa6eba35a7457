/** Finds the variables that look like settings of quorate but are none, and the names that were probably meant. */

export interface Misspelling {
  readonly variable: string;
  /** The most similar known name. */
  readonly suggestion: string;
  /** Whether the variable was evidently meant to be `suggestion`. */
  readonly isEvident: boolean;
}

const PREFIX = 'QUORATE_';
/**
 * Variables that are not options. `quorate lock` sets the token, and Kubernetes sets the others for a service named
 * `quorate`.
 */
const SET_BY_OTHERS = /^QUORATE_LOCK_TOKEN$|_SERVICE_(?:HOST|PORT)|_PORT(?:_\d+_|$)/;
const TYPOS_MAX = 2;
/** Other words for a setting, in the name or at the start of the value. */
const SYNONYMS: readonly (readonly [RegExp, string])[] = [
  [/^(?:VALKEY|[^=]*=\W*rediss?\b)/i, 'QUORATE_REDIS'],
  [/^(?:PG|DATABASE|DB|[^=]*=\W*postgres)/i, 'QUORATE_POSTGRES'],
  [/^(?:NODES|HOSTS|MEMBERS|SEEDS|[^=]*=\W*paxos)/i, 'QUORATE_PEERS'],
  [/^(?:DATA|DATA_PATH|DIR|DIRECTORY|STATE_DIR)=/, 'QUORATE_DATA_DIR'],
];

export function findMisspellings(variables: ReadonlyMap<string, string>, known: readonly string[]): Misspelling[] {
  return [...variables].flatMap(([variable, value]): Misspelling[] => {
    const name = variable.replace(/_FILE$/, '');
    if (!name.startsWith('Q') || known.includes(name) || SET_BY_OTHERS.test(variable)) return [];
    const [nearest = ''] = [...known].sort((one, other) => distance(name, one) - distance(name, other));
    if (distance(name, nearest) <= TYPOS_MAX) return [{ variable, suggestion: nearest, isEvident: true }];
    if (!name.startsWith(PREFIX)) return [];
    const entry = `${name.slice(PREFIX.length)}=${value}`;
    const meant = known.find((one) => name.startsWith(one)) ?? SYNONYMS.find(([words]) => words.test(entry))?.[1];
    return [{ variable, suggestion: meant ?? nearest, isEvident: meant !== undefined }];
  });
}

/** The Levenshtein distance between two strings. */
function distance(one: string, other: string): number {
  let row = Array.from({ length: other.length + 1 }, (_, i) => i);
  for (const [i, letter] of [...one].entries()) {
    const next = [i + 1];
    for (const [j, wanted] of [...other].entries()) {
      const [above, before, left] = [row[j + 1], row[j], next[j]] as [number, number, number];
      next.push(Math.min(above + 1, left + 1, before + (letter === wanted ? 0 : 1)));
    }
    row = next;
  }
  return row[other.length] as number;
}
