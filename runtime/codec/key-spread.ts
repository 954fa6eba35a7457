/**
 * Keys that are numbers, as Maps and Sets spread them over their buckets. The engine hashes text with a secret of its
 * own, but integers and floats by fixed functions, and of a large integer only the last 64 bits: whoever knows them can
 * send thousands of keys that share one bucket, each of which is compared with all before it. That is paid for from
 * what a message may cost: some thousands are taken, as networks of IPv6 are such numbers.
 */
const UNCHECKED_MAX = 64;
/** Of one comparison, as if it were bytes; that of integers which have more goes through all of theirs. */
const COMPARING_COST = 16;
/** So many share a bucket by chance. */
const USUAL_MAX = 2;
const UINT32_MAX = 0xffff_ffff;

const floatBytes = new DataView(new ArrayBuffer(8));

export class KeySpread {
  readonly #keys: ReadonlySet<unknown> | ReadonlyMap<unknown, unknown>;
  #counts: Uint32Array | null = null;
  #fullest = 0;

  /** Its buckets grow with what is in it, whatever size was announced. */
  constructor(keys: ReadonlySet<unknown> | ReadonlyMap<unknown, unknown>) {
    this.#keys = keys;
  }

  /** Of comparing one that is about to be added with the keys that have the same bucket. */
  costOf(key: unknown): number {
    const { size } = this.#keys;
    if (size <= UNCHECKED_MAX || !isNumber(key)) return 0;
    if (this.#counts === null || size > 2 * this.#counts.length) {
      this.#counts = new Uint32Array(2 ** (Math.ceil(Math.log2(size)) - 1));
      for (const known of this.#keys.keys()) if (isNumber(known)) this.#count(this.#counts, known);
    }
    const unusual = this.#count(this.#counts, key) - USUAL_MAX;
    if (unusual <= 0) return 0;
    return unusual * Math.max(COMPARING_COST, typeof key === 'bigint' ? key.toString(16).length >> 1 : 0);
  }

  /**
   * Of finding a key that is there already. Keys that are no numbers meet a crowded bucket only by chance, but one that
   * has met it, as the text "0" does in every process, can come again and again.
   */
  get costOfRepeat(): number {
    return COMPARING_COST * this.#fullest;
  }

  /** How many were in its bucket before. */
  #count(counts: Uint32Array, key: number | bigint): number {
    const bucket = hashOf(key) & (counts.length - 1);
    const before = counts[bucket] as number;
    counts[bucket] = before + 1;
    this.#fullest = Math.max(this.#fullest, before);
    return before;
  }
}

const isNumber = (key: unknown): key is number | bigint => typeof key === 'number' || typeof key === 'bigint';

function hashOf(key: number | bigint): number {
  if (typeof key === 'bigint') return hashLong(BigInt.asUintN(64, key < 0n ? -key : key));
  if ((key | 0) === key) return hashInteger(key);
  floatBytes.setFloat64(0, key);
  return hashLong(floatBytes.getBigUint64(0));
}

export function hashInteger(key: number): number {
  let hash = (~key + (key << 15)) | 0;
  hash ^= hash >>> 12;
  hash = (hash + (hash << 2)) | 0;
  hash ^= hash >>> 4;
  hash = Math.imul(hash, 2057);
  return (hash ^ (hash >>> 16)) & 0x3fff_ffff;
}

function hashLong(key: bigint): number {
  let hash = BigInt.asUintN(64, (key << 18n) - key - 1n);
  hash = BigInt.asUintN(64, (hash ^ (hash >> 31n)) * 21n);
  hash ^= hash >> 11n;
  hash = BigInt.asUintN(64, hash + (hash << 6n));
  return Number((hash ^ (hash >> 22n)) & BigInt(UINT32_MAX)) & 0x3fff_ffff;
}
