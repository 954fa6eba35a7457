/**
 * Lets supervisors of other nodes - Erlang's, Elixir's, ours - have processes of this one as their children. A starter
 * is a server with a name that knows which classes may be started. A supervisor on an Erlang node needs no code of its
 * own:
 *
 * ```erlang
 * #{id => counter,
 *   start => {gen_server, call, [{starter, 'ts@host'}, {start_link, counter, 5}, infinity]}}
 * ```
 *
 * The call comes from the supervisor, which becomes the parent of the new process: linked to it, told to shut down by
 * it, ended with it or its node. The answer is that of a start function: `{ok, Pid}`, `ignore`, `{error, Reason}`. A
 * start waits for init; starts do not wait for each other.
 */
import { isTagged, type Atom, type Self } from '../../runtime/index.ts';
import { nameAtom, reasonOf, textOf, tuple2 } from '../../runtime/internal.ts';
import { ERROR, UNKNOWN_REQUEST, NOTSUP } from '../atoms.ts';
import { GenServer } from '../server/gen-server.ts';
import { Next, type Call, type CallResult, type From, type InitResult } from '../server/gen-server-types.ts';
import { assertRunnable, startClass, type RunnableClass } from '../start/start-class.ts';
import { startTerm } from '../start/start.ts';

const START_LINK: Atom = nameAtom('start_link');
const NOT_REGISTERED: Atom = nameAtom('not_registered');

/** The server and supervisor classes that may be started, by the name that others know them by. */
export type StartableClasses = Readonly<Record<string, RunnableClass>>;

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
