/**
 * A node with two worker threads in its own OS process. The server `front` on thread 1 calls a server on thread 2,
 * which casts to `ledger` on all other nodes.
 *
 * Usage: `node --import tracing-program.js traced-program.js NAME COOKIE EPMD_PORT`
 */
import { isMainThread } from 'node:worker_threads';
import { LocalNode, nodes, tuple, type Pid } from '../../../runtime/index.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { GenServer, Next } from '../../../supervisors/index.ts';
import type { CallResult, From, InitResult } from '../../../supervisors/index.ts';

export class Back extends GenServer {
  static readonly module: string = import.meta.url;

  override handleCall(order: unknown, _from: From, state: unknown): CallResult<unknown, unknown> {
    for (const node of nodes()) GenServer.cast(tuple(nameAtom('ledger'), nameAtom(node)), order);
    return Next.reply('booked', state);
  }
}

export class Front extends GenServer<Pid> {
  static readonly module: string = import.meta.url;

  override async init(): Promise<InitResult<Pid>> {
    return Next.ok(await Back.startLink(undefined, { thread: 2 }));
  }

  override async handleCall(order: unknown, _from: From, back: Pid): Promise<CallResult<Pid, unknown>> {
    return Next.reply(await GenServer.call(back, order), back);
  }
}

if (isMainThread) {
  const [name = '', cookie = '', epmdPort] = process.argv.slice(2);
  await LocalNode.start({ name, cookie, threads: 2, epmd: { port: Number(epmdPort) } });
  await Front.start(undefined, { name: 'front', thread: 1 });
  process.stdin.on('end', () => process.exit(0)).resume();
  process.stdout.write('ready\n');
}
