/** Fast, deterministic hashes, with which all nodes compute the same order or assignment of keys. */

/** The 32-bit FNV-1a hash of the string's code units. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}

/** Rendezvous hashing: when a candidate is added or removed, only its own share of the keys moves. */
export function chooseByHash<T>(key: string, candidates: readonly T[], nameOf: (one: T) => string): T | undefined {
  const hash = hashText(key);
  let best: T | undefined;
  let bestRank = -Infinity;
  for (const candidate of candidates) {
    const rank = mix(hash ^ mix(hashText(nameOf(candidate))));
    if (rank > bestRank) [best, bestRank] = [candidate, rank];
  }
  return best;
}

/** The finalizer of MurmurHash3, after which every bit depends on every bit of the input. */
function mix(input: number): number {
  const first = Math.imul(input ^ (input >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
