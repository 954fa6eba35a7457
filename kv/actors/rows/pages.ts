/** The pages of one actor in the store. Pages never change, so each thread keeps the recent ones in memory. */
import { HEAP_BYTES_MAX, type Scheduler } from '../../../runtime/internal.ts';
import { bytesOf, termIn } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import { StoreError } from '../../errors.ts';
import { pageKey, type Address, type Serial } from '../addresses.ts';
import { actorError } from '../error-messages.ts';
import { labelOf } from '../messages.ts';
import { create, remove } from '../side-registers.ts';
import type { ReadPage, TreePage } from './tree.ts';

interface CachedPage {
  readonly page: TreePage;
  readonly version: number;
  readonly bytes: number;
}

/** A decoded page takes several times the size of its encoding. */
const CACHED_BYTES_MAX = HEAP_BYTES_MAX / 128;

/** Two generations: a page that is not used while one generation fills up is dropped. */
class PageCache {
  #recent = new Map<string, CachedPage>();
  #older = new Map<string, CachedPage>();
  #bytes = 0;

  get(name: string): CachedPage | undefined {
    const cached = this.#recent.get(name) ?? this.#older.get(name);
    if (cached !== undefined && this.#older.delete(name)) this.set(name, cached);
    return cached;
  }

  set(name: string, cached: CachedPage): void {
    if (this.#bytes > CACHED_BYTES_MAX / 2) [this.#older, this.#recent, this.#bytes] = [this.#recent, new Map(), 0];
    this.#recent.set(name, cached);
    this.#bytes += cached.bytes;
  }

  take(name: string): CachedPage | undefined {
    const cached = this.get(name);
    if (cached !== undefined && this.#recent.delete(name)) this.#bytes -= cached.bytes;
    return cached;
  }
}

const caches: WeakMap<Scheduler, PageCache> = new WeakMap();

/** Keys and values are strings of bytes. As text, each byte above 127 would take two. */
function encodePage([keys, items]: TreePage): string {
  const isLeaf = typeof items[0] === 'string';
  const texts = isLeaf ? [...keys, ...(items as string[])] : keys;
  return bytesOf([texts.map(({ length }) => length), Buffer.from(texts.join(''), 'latin1'), isLeaf ? null : items]);
}

export function pageIn(bytes: string): TreePage {
  const [lengths, joined, children] = termIn({ bytes }) as [number[], Uint8Array, Serial[] | null];
  const all = Buffer.from(joined).toString('latin1');
  let end = 0;
  const texts = lengths.map((length) => all.slice(end, (end += length)));
  const items = children ?? texts.splice(texts.length / 2);
  return [texts, items];
}

/** Whether a read failed because its tree has been replaced and deleted. A newer head then has another tree. */
export function isPageMissing(error: unknown): boolean {
  return error instanceof StoreError && error.code === 'rows_replaced';
}

/** All operations reject with a `StoreError`. */
export class Pages {
  readonly #at: Scheduler;
  readonly #address: Address;

  constructor(at: Scheduler, address: Address) {
    this.#at = at;
    this.#address = address;
  }

  readonly read: ReadPage = (id) => this.#cache.get(this.#nameOf(id))?.page ?? this.#load(id);

  async create(id: Serial, page: TreePage): Promise<void> {
    const bytes = encodePage(page);
    const version = await create(registersAt(this.#at), pageKey(this.#address, id), bytes);
    this.#cache.set(this.#nameOf(id), { page, version, bytes: bytes.length });
  }

  remove(id: Serial): Promise<void> {
    return remove(registersAt(this.#at), pageKey(this.#address, id), this.#cache.take(this.#nameOf(id))?.version);
  }

  get #cache(): PageCache {
    let cache = caches.get(this.#at);
    if (cache === undefined) caches.set(this.#at, (cache = new PageCache()));
    return cache;
  }

  #nameOf([epoch, number]: Serial): string {
    const { type, key } = this.#address;
    return `${epoch} ${number} ${type.length} ${type}${key}`;
  }

  async #load(id: Serial): Promise<TreePage> {
    const { type, key } = this.#address;
    const found = await registersAt(this.#at).read(pageKey(this.#address, id));
    if (found.bytes === null) throw actorError('actor_page_missing', 'not-applied', { actor: labelOf(type, key) });
    const page = pageIn(found.bytes);
    this.#cache.set(this.#nameOf(id), { page, version: found.version, bytes: found.bytes.length });
    return page;
  }
}
