/** `ChildStarter`: a server that starts local processes as the children of supervisors on other nodes. */
import { isTagged, type Atom, type Self } from '../../runtime/index.ts';
import { nameAtom, reasonOf, textOf, tuple2 } from '../../runtime/internal.ts';
import { ERROR, UNKNOWN_REQUEST, NOTSUP } from '../atoms.ts';
import { GenServer } from '../server/gen-server.ts';
import { Next, type Call, type CallResult, type From, type InitResult } from '../server/gen-server-types.ts';
import { assertRunnable, startClass, type RunnableClass } from '../start/start-class.ts';
import { startTerm } from '../start/start.ts';

const START_LINK: Atom = nameAtom('start_link');
const NOT_REGISTERED: Atom = nameAtom('not_registered');

/** The classes that a `ChildStarter` may start, keyed by the name that other nodes use. */
export type StartableClasses = Readonly<Record<string, RunnableClass>>;

/**
 * Lets a supervisor on another node (Erlang, Elixir or quorate) have children on this node. Start it under a name, with
 * the classes that may be started. An Erlang supervisor then needs only a child spec:
 *
 * ```erlang
 * #{id => counter,
 *   start => {gen_server, call, [{starter, 'ts@host'}, {start_link, counter, 5}, infinity]}}
 * ```
 *
 * The calling supervisor becomes the parent of the new process and is linked to it. The reply is `{ok, Pid}`, `ignore`
 * or `{error, Reason}`, and is sent when `init` has finished. An unknown class gives `{error, {not_registered, Name}}`.
 * Several starts can run concurrently.
 */
export class ChildStarter extends GenServer<null, Call<unknown, unknown>, never, unknown, StartableClasses> {
  #classes: StartableClasses = {};

  override init(classes: StartableClasses): InitResult<null> {
    for (const one of Object.values(classes)) assertRunnable(one, 'ChildStarter');
    this.#classes = classes;
    return Next.ok(null);
  }

  override handleCall(request: unknown, from: From): CallResult<null, unknown> {
    if (!isTagged(request, START_LINK, 3)) return Next.reply(tuple2(ERROR, tuple2(UNKNOWN_REQUEST, request)), null);
    const [, name, args] = request;
    const key = textOf(name);
    const found = Object.hasOwn(this.#classes, key) ? this.#classes[key] : undefined;
    if (found === undefined) return Next.reply(tuple2(ERROR, tuple2(NOT_REGISTERED, name)), null);
    if (found.loadsModulesFrom?.(args) === true) return Next.reply(tuple2(ERROR, NOTSUP), null);
    this.self.spawn((helper) => startFor(helper, found, args, from));
    return Next.noreply(null);
  }
}

async function startFor(helper: Self, startable: RunnableClass, args: unknown, from: From): Promise<void> {
  let answer: unknown;
  try {
    answer = startTerm(await startClass(helper, startable, args, { parent: from[0] }, false));
  } catch (error) {
    answer = tuple2(ERROR, reasonOf(error));
  }
  GenServer.reply(from, answer, { self: helper });
}
