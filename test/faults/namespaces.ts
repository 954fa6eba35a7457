/**
 * A network in which each node has its own Linux network namespace, with an interface on a bridge. Unlike the proxies
 * of proxies.ts, it drops packets below TCP. It requires root and `ip`. Slow and lossy interfaces also require `tc`
 * with netem, and are not used if the kernel lacks it.
 */
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import type { Random } from '../../kv/tools/testing/random.ts';
import { drawSubset, type Breakage, type Network, type Place, type Route } from './network.ts';

const execute = promisify(execFile);
const PORT = 9_100;
/** A MAC address that no interface on the bridge has, so packets to it are dropped silently. */
const UNUSED_MAC = '02:00:00:00:de:ad';

/** Returns why network namespaces are unavailable, or null if they are available. */
export function whyNoNamespaces(): string | null {
  if (process.platform !== 'linux') return 'network namespaces require Linux';
  const name = `qf-probe-${process.pid}`;
  const made = spawnSync('ip', ['netns', 'add', name], { encoding: 'utf8' });
  if (made.error !== undefined) return '`ip` is not on the PATH (apt-get install iproute2)';
  if (made.status !== 0) return `cannot create a network namespace (root is required): ${made.stderr.trim()}`;
  const veth = spawnSync('ip', ['-n', name, 'link', 'add', 'name', 'qa', 'type', 'veth', 'peer', 'name', 'qb'], {
    encoding: 'utf8',
  });
  spawnSync('ip', ['netns', 'del', name]);
  return veth.status === 0 ? null : `cannot create a network interface: ${veth.stderr.trim()}`;
}

/** Returns the `skip` option of a test. With CI=true the test is never skipped, so it fails without namespaces. */
export function skipWithoutNamespaces(): string | false {
  return process.env['CI'] === 'true' ? false : (whyNoNamespaces() ?? false);
}

export class NamespaceNetwork implements Network {
  readonly #numbers: readonly number[];
  readonly #prefix: string;
  #hasNetem = false;

  private constructor(numbers: readonly number[]) {
    this.#numbers = numbers;
    this.#prefix = `qf${process.pid}-`;
  }

  static async open(numbers: readonly number[]): Promise<NamespaceNetwork> {
    const network = new NamespaceNetwork(numbers);
    try {
      await network.#build();
    } catch (error) {
      await network.close();
      throw error;
    }
    return network;
  }

  placeOf(number: number): Place {
    const routes = new Map<number, Route>();
    for (const to of this.#numbers) if (to !== number) routes.set(to, { host: addressOf(to), port: PORT });
    return {
      listen: { host: addressOf(number), port: PORT },
      routes,
      execPath: 'ip',
      execArgv: ['netns', 'exec', this.#space(number), process.execPath],
    };
  }

  moved(): void {
    // The address of a node in a namespace never changes.
  }

  draw(random: Random, numbers: readonly number[]): Breakage {
    const part = drawSubset(random, numbers);
    const others = numbers.filter((number) => !part.includes(number));
    const victim = random.pick(part);
    switch (random.below(this.#hasNetem ? 4 : 3)) {
      case 0:
        return this.#commands(`all packets of ${victim} are dropped`, [
          [this.#inHub('link', 'set', hubEnd(victim), 'down'), this.#inHub('link', 'set', hubEnd(victim), 'up')],
        ]);
      case 1:
        return this.cut(part, others, 'both ways');
      case 2:
        return this.cut(part, others, 'one way');
      default: {
        const [delayMs, loss] = [random.between(5, 150).toFixed(0), random.between(0, 20).toFixed(0)];
        const tc = (...args: string[]): string[] => ['netns', 'exec', this.#space(victim), 'tc', 'qdisc', ...args];
        return this.#commands(`packets of ${victim} are delayed by ${delayMs} ms, ${loss} % are lost`, [
          [
            tc('replace', 'dev', 'e0', 'root', 'netem', 'delay', `${delayMs}ms`, '10ms', 'loss', `${loss}%`),
            tc('del', 'dev', 'e0', 'root'),
          ],
        ]);
      }
    }
  }

  /** Drops the packets from the nodes `from` to the nodes `to`, and optionally those in the opposite direction. */
  cut(from: readonly number[], to: readonly number[], ways: 'one way' | 'both ways'): Breakage {
    const commands = from.flatMap((a) =>
      to.flatMap((b) =>
        ways === 'one way' ? [this.#dropCommands(a, b)] : [this.#dropCommands(a, b), this.#dropCommands(b, a)],
      ),
    );
    const between = ways === 'one way' ? (['from', 'to'] as const) : (['between', 'and'] as const);
    return this.#commands(
      `packets ${between[0]} ${from.join('+')} ${between[1]} ${to.join('+')} are dropped`,
      commands,
    );
  }

  async close(): Promise<void> {
    for (const space of [...this.#numbers.map((number) => this.#space(number)), this.#hub]) {
      await ip('netns', 'del', space).catch(() => undefined);
    }
  }

  get #hub(): string {
    return `${this.#prefix}hub`;
  }

  async #build(): Promise<void> {
    await ip('netns', 'add', this.#hub);
    await ip(...this.#inHub('link', 'add', 'name', 'br0', 'type', 'bridge'));
    await ip(...this.#inHub('link', 'set', 'br0', 'up'));
    for (const number of this.#numbers) {
      const space = this.#space(number);
      const inside = ['-n', space];
      await ip('netns', 'add', space);
      await ip(
        ...inside,
        'link',
        'add',
        'name',
        'e0',
        'type',
        'veth',
        'peer',
        'name',
        hubEnd(number),
        'netns',
        this.#hub,
      );
      await ip(...this.#inHub('link', 'set', hubEnd(number), 'master', 'br0', 'up'));
      await ip(...inside, 'addr', 'add', `${addressOf(number)}/24`, 'dev', 'e0');
      await ip(...inside, 'link', 'set', 'e0', 'up');
      await ip(...inside, 'link', 'set', 'lo', 'up');
    }
    const probe = ['netns', 'exec', this.#space(1), 'tc', 'qdisc'];
    this.#hasNetem = await ip(...probe, 'add', 'dev', 'lo', 'root', 'netem', 'delay', '1ms').then(
      () => true,
      () => false,
    );
    if (this.#hasNetem) await ip(...probe, 'del', 'dev', 'lo', 'root');
  }

  /** Returns the `ip` arguments that start and stop dropping the packets from one node to another. */
  #dropCommands(from: number, to: number): [begin: string[], end: string[]] {
    const neighbor = ['-n', this.#space(from), 'neigh'];
    const where = [addressOf(to), 'dev', 'e0'];
    return [
      [...neighbor, 'replace', addressOf(to), 'lladdr', UNUSED_MAC, 'dev', 'e0', 'nud', 'permanent'],
      [...neighbor, 'del', ...where],
    ];
  }

  #commands(
    text: string,
    commands: readonly (readonly [begin: readonly string[], end: readonly string[]])[],
  ): Breakage {
    return {
      text,
      begin: async () => void (await Promise.all(commands.map(([begin]) => ip(...begin)))),
      // If two faults overlap, the first to end repairs both, so the second command may fail.
      end: async () => void (await Promise.all(commands.map(([, end]) => ip(...end).catch(() => undefined)))),
    };
  }

  #inHub(...args: string[]): string[] {
    return ['-n', this.#hub, ...args];
  }

  #space(number: number): string {
    return `${this.#prefix}${number}`;
  }
}

function hubEnd(number: number): string {
  return `n${number}`;
}

function addressOf(number: number): string {
  return `10.77.0.${number}`;
}

async function ip(...args: string[]): Promise<void> {
  await execute('ip', args);
}
