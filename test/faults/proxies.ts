/** A network of TCP proxies on loopback, one for each ordered pair of nodes. */
import type { Random } from '../../kv/tools/testing/random.ts';
import { Link, type LinkMode } from './link.ts';
import { drawSubset, type Breakage, type Network, type Place, type Route } from './network.ts';

const OPEN: LinkMode = { kind: 'open' };
const FLAP_MS = { least: 50, most: 400 };

interface NodePair {
  readonly from: number;
  readonly to: number;
}

export class ProxyNetwork implements Network {
  readonly #numbers: readonly number[];
  readonly #links: ReadonlyMap<string, Link>;
  /** The active faults of each direction. A link opens only when all of its faults have ended. */
  readonly #broken = new Map<string, LinkMode[]>();

  private constructor(numbers: readonly number[], links: ReadonlyMap<string, Link>) {
    this.#numbers = numbers;
    this.#links = links;
  }

  static async open(numbers: readonly number[], random: Random): Promise<ProxyNetwork> {
    const links = new Map<string, Link>();
    for (const from of numbers) {
      for (const to of numbers) if (from !== to) links.set(nameOf({ from, to }), await Link.open(() => random.unit()));
    }
    return new ProxyNetwork(numbers, links);
  }

  placeOf(number: number): Place {
    const routes = new Map<number, Route>();
    for (const to of this.#numbers) {
      if (to !== number) routes.set(to, { host: '127.0.0.1', port: this.#link({ from: number, to }).port });
    }
    return { listen: { host: '127.0.0.1' }, routes };
  }

  moved(number: number, port: number | null): void {
    for (const from of this.#numbers) if (from !== number) this.#link({ from, to: number }).setTarget(port);
  }

  draw(random: Random, numbers: readonly number[]): Breakage {
    const part = drawSubset(random, numbers);
    const others = numbers.filter((number) => !part.includes(number));
    const isPair = random.chance(0.4);
    const here = isPair ? [random.pick(part)] : part;
    const there = isPair ? [random.pick(others)] : others;
    const pairs = here.flatMap((from) =>
      there.flatMap((to) => [
        { from, to },
        { from: to, to: from },
      ]),
    );
    const between = `${here.join('+')} and ${there.join('+')}`;
    switch (random.below(5)) {
      case 0:
        return this.#breakage(`cut between ${between}`, pairs, () => ({ kind: 'cut' }));
      case 1:
        return this.#breakage(`silence between ${between}`, pairs, () => ({ kind: 'silent', towards: 'both' }));
      case 2:
        return this.#breakage(`silence from ${here.join('+')} to ${there.join('+')}`, pairs, ({ from }) => ({
          kind: 'silent',
          towards: here.includes(from) ? 'there' : 'back',
        }));
      case 3: {
        const delayMs = random.between(20, 400);
        const mode: LinkMode = { kind: 'slow', delayMs, jitterMs: random.between(0, 200) };
        return this.#breakage(`${delayMs.toFixed(0)} ms between ${between}`, pairs, () => mode);
      }
      default:
        return this.#flapping(`flapping between ${between}`, pairs, random);
    }
  }

  /** Applies the mode to all connections. */
  everywhere(text: string, mode: LinkMode): Breakage {
    const pairs = this.#numbers.flatMap((from) =>
      this.#numbers.filter((to) => to !== from).map((to) => ({ from, to })),
    );
    return this.#breakage(text, pairs, () => mode);
  }

  /** Applies the mode to all connections between one node and the others. */
  around(number: number, mode: LinkMode): Breakage {
    const others = this.#numbers.filter((other) => other !== number);
    const pairs = others.flatMap((other) => [
      { from: number, to: other },
      { from: other, to: number },
    ]);
    return this.#breakage(`${mode.kind} around ${number}`, pairs, () => mode);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#links.values()].map((link) => link.close()));
  }

  #breakage(text: string, pairs: readonly NodePair[], modeOf: (pair: NodePair) => LinkMode): Breakage {
    const modes = pairs.map((pair) => ({ way: pair, mode: modeOf(pair) }));
    return {
      text,
      begin: () => Promise.resolve(modes.forEach(({ way: pair, mode }) => this.#add(pair, mode))),
      end: () => Promise.resolve(modes.forEach(({ way: pair, mode }) => this.#remove(pair, mode))),
    };
  }

  /** Cuts the connections repeatedly, with short intervals in which they can reconnect. */
  #flapping(text: string, pairs: readonly NodePair[], random: Random): Breakage {
    const cut: LinkMode = { kind: 'cut' };
    let timer: NodeJS.Timeout | null = null;
    let isCut = false;
    const turn = (): void => {
      isCut = !isCut;
      for (const pair of pairs)
        if (isCut) this.#add(pair, cut);
        else this.#remove(pair, cut);
      timer = setTimeout(turn, random.between(FLAP_MS.least, FLAP_MS.most));
    };
    return {
      text,
      begin: () => Promise.resolve(turn()),
      end() {
        if (timer !== null) clearTimeout(timer);
        if (isCut) turn();
        if (timer !== null) clearTimeout(timer);
        return Promise.resolve();
      },
    };
  }

  #add(pair: NodePair, mode: LinkMode): void {
    const name = nameOf(pair);
    const modes = [...(this.#broken.get(name) ?? []), mode];
    this.#broken.set(name, modes);
    this.#link(pair).set(mode);
  }

  #remove(pair: NodePair, mode: LinkMode): void {
    const name = nameOf(pair);
    const modes = [...(this.#broken.get(name) ?? [])];
    modes.splice(modes.indexOf(mode), 1);
    this.#broken.set(name, modes);
    this.#link(pair).set(modes.at(-1) ?? OPEN);
  }

  #link(pair: NodePair): Link {
    const link = this.#links.get(nameOf(pair));
    if (link === undefined) throw new Error(`there is no link ${nameOf(pair)}`);
    return link;
  }
}

function nameOf({ from, to }: NodePair): string {
  return `${from}>${to}`;
}
