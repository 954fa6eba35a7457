/** The public types of the process API: `Self`, and the options and results of its methods. */
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { TupleOf } from '../term/tuple.ts';

/**
 * A registered name on a specific node, like Erlang's `{Name, Node}`. Build it with `tuple(atom(name), atom(node))`.
 */
export type RemoteName = TupleOf<readonly [Atom, Atom]>;

/** The receiver of a message: a pid or `Self`, a local registered name, a name on a specific node, or an alias. */
export type Destination = Pid | Self | Atom | string | RemoteName | Ref;

/** The process to monitor: a pid or `Self`, a local registered name, or a name on a specific node. */
export type MonitorTarget = Pid | Self | Atom | string | RemoteName;

/** A `Predicate` that is also a type guard, so that `receive` resolves to a typed message. */
export type Matcher<T> = (message: unknown) => message is T;

/**
 * Selects messages for `receive`. It must be synchronous and free of side effects, because it can run inside another
 * process's `send`.
 */
export type Predicate = (message: unknown) => boolean;

/** Options for a `receive` that rejects when it times out. */
export interface ReceiveOptions {
  /**
   * How long to wait, in milliseconds, before `receive` rejects with `timeout`. With 0, only the messages already in
   * the mailbox are considered. Default: no timeout.
   */
  readonly timeoutMs?: number;
}

/** Options for a `receive` that resolves to a fallback value when it times out, like Erlang's `after` clause. */
export interface ReceiveOrOptions<D> {
  /** How long to wait, in milliseconds. With 0, only the messages already in the mailbox are considered. */
  readonly timeoutMs: number;
  /** The value that `receive` resolves to on timeout. */
  readonly otherwise: D;
}

/**
 * Determines when an alias is deactivated. `unalias` deactivates an alias of any mode.
 *
 * - `explicitUnalias`: only by `unalias`.
 * - `reply`: after the first message to the alias.
 * - `demonitor`: when its monitor fires or is removed.
 * - `replyDemonitor`: like `demonitor`, and the first message to the alias also removes the monitor.
 */
export type AliasMode = 'explicitUnalias' | 'demonitor' | 'reply' | 'replyDemonitor';

/** Options for `monitor`, as in Erlang's `monitor/3`. */
export interface MonitorOptions {
  /** Replaces `'DOWN'` as the first element of the `Down` message. */
  readonly tag?: unknown;
  /** Makes the monitor's reference an alias of the caller too, with this `AliasMode`. Default: no alias. */
  readonly alias?: 'explicitUnalias' | 'demonitor' | 'replyDemonitor';
}

/** Options for `demonitor`, as in Erlang's `demonitor/2`. */
export interface DemonitorOptions {
  /** If the monitor has already fired, removes its `Down` message from the mailbox. Default: false. */
  readonly flush?: boolean;
  /** Makes `demonitor` return false if the monitor had already fired or been removed. Default: false. */
  readonly info?: boolean;
}

/** Options for `Self.send`, as in Erlang's `erlang:send/3`. */
export interface SendOptions {
  /** If the receiver's node is not connected, sends nothing and returns `noconnect`. Default: false. */
  readonly noconnect?: boolean;
}

/** `ok` if the message was sent, which does not imply delivery. `noconnect` if its node is not connected. */
export type SendResult = 'ok' | 'noconnect';

/**
 * The body of a process. The process exits with `normal` when the function returns or its promise resolves. If the
 * function throws an error or its promise rejects, the process exits with `{Error, Stack}`.
 */
export type ProcessFunction = (self: Self) => unknown;

/** Options for spawning a function, which always runs on the caller's thread. */
export interface SpawnOptions {
  /** Links the new process to the calling process, if there is one, before it starts. Default: false. */
  readonly link?: boolean;
  /** Registers the process under this name before it starts. The spawn fails with `badarg` if the name is taken. */
  readonly name?: string | Atom;
  /** Makes the process trap exits from the start. Default: false. */
  readonly trapExit?: boolean;
  /** Whether `self()` and functions such as `receive` work in the process. Default: the node's `implicitSelf`. */
  readonly implicitSelf?: boolean;
}

/**
 * Selects the thread for a process that is spawned by module:
 *
 * - A number: that thread. Thread 0 is the thread that started the node.
 * - `caller`: the caller's thread.
 * - `system`: the thread that runs the connections and the store. This is thread 1, or thread 0 with `threads: 0`. Code
 *   that blocks it delays the whole node.
 * - `roundRobin`: each worker thread in turn.
 * - `leastLoaded`: the least busy worker thread. Among similarly busy threads, the one with the fewest processes.
 *
 * On a named node, `roundRobin` and `leastLoaded` avoid the system thread unless it is the only worker thread. They
 * also avoid a thread that is being replaced. A spawn that needs such a thread waits for up to 30 seconds.
 *
 * Use `isolated` for code that may block or crash its thread.
 */
export type Placement = number | 'caller' | 'system' | 'roundRobin' | 'leastLoaded';

/** Options for spawning by module and export name, which can target another thread or node. */
export interface PlacedSpawnOptions {
  /** Links the new process to the caller before it starts. Default: false. */
  readonly link?: boolean;
  /** Registers the process under this name before it starts. It cannot be used for a process on another node. */
  readonly name?: string | Atom;
  /** The thread to run on. Default: the node's `placement`. */
  readonly thread?: Placement;
  /**
   * Runs the process on a dedicated thread. `exit(pid, 'kill')` then stops it even in an infinite loop, and running out
   * of memory ends only that thread. It cannot be combined with `thread` or `node`. Default: false.
   *
   * - Functions that the process spawns run on the same thread, and the thread ends when its last process exits.
   * - If the thread is blocked, `kill` terminates it with all of its processes. Other exit signals wait until it
   *   yields.
   * - If code still blocks the thread 5 seconds after its last process was ended, the thread is terminated.
   * - Messages from the thread are sent immediately instead of in batches.
   */
  readonly isolated?: boolean;
  /**
   * The maximum JavaScript heap size of an `isolated` thread, in megabytes (at least 16). Buffers do not count.
   * Default: the limit of Node.js.
   *
   * A large allocation that exceeds the limit, such as a growing array, can still abort the whole OS process, because
   * V8 fails before Node.js can stop the thread.
   */
  readonly memoryLimitMb?: number;
  /**
   * The node to run on. Another node runs only the functions in its `modules` option, and the spawn fails with `notsup`
   * for any other function. Default: this node.
   */
  readonly node?: Atom | string;
}

/** The additional option of `spawnMonitor`. */
export interface WithMonitor {
  /** Options for the monitor that is created together with the process. */
  readonly monitor?: MonitorOptions;
}

/** Options for `Self.spawnRequest`, as in Erlang's `spawn_request/5`. */
export interface SpawnRequestOptions extends PlacedSpawnOptions {
  /** Monitors the new process, using the reference that `spawnRequest` returns. Pass `{}` for default options. */
  readonly monitor?: MonitorOptions;
  /** Which reply messages to deliver. Default: `yes`, which delivers both success and failure. */
  readonly reply?: 'yes' | 'no' | 'errorOnly' | 'successOnly';
  /** Replaces `spawn_reply` as the first element of the reply. */
  readonly replyTag?: unknown;
}

/** A snapshot of a process, like the result of Erlang's `process_info/1`. */
export interface ProcessInfo {
  readonly pid: Pid;
  /** The registered name of the process, if it has one. */
  readonly registeredName: Atom | undefined;
  /** The processes that are linked to this process. */
  readonly links: readonly Pid[];
  /** The processes that this process monitors, by pid or by name. */
  readonly monitors: readonly (Pid | RemoteName)[];
  /** The processes that monitor this process. */
  readonly monitoredBy: readonly Pid[];
  /** Whether the process traps exits. */
  readonly trapExit: boolean;
  /** The number of messages in the mailbox. */
  readonly messageQueueLen: number;
  /** The messages in the mailbox, oldest first. `LocalNode.processes` leaves this list empty. */
  readonly messages: readonly unknown[];
  /** `waiting` if the process is waiting for a message or a reply, otherwise `running`. */
  readonly status: 'waiting' | 'running';
  /** The name of the function that was spawned, or of the server class that runs in the process. */
  readonly initialCall: string;
  /** Whether the process is a plain process, a server or a supervisor. */
  readonly kind: 'process' | 'server' | 'supervisor';
  /** The children of a supervisor. While a child is starting, this includes all newly linked processes. */
  readonly children: readonly Pid[];
}

/**
 * The interface of a process to itself. A process function receives it as its first argument, and `self()` returns it.
 *
 * Signals from one process to another, including messages, arrive in the order in which they were sent. Methods throw
 * `badarg` for invalid arguments, or reject with it if they are asynchronous.
 *
 * JavaScript cannot be interrupted, so code can keep running after its process has exited. From then on, every method
 * fails with `noproc`, a pending `receive` never settles, and `signal` is aborted.
 */
export interface Self {
  /** The process identifier, like Erlang's `self/0`. */
  readonly pid: Pid;
  /** The name of this node, such as `app@127.0.0.1`. */
  readonly node: string;
  /** The name of this node as an atom, like Erlang's `node/0`. */
  readonly nodeAtom: Atom;
  /** Aborted when the process exits. Pass it to the I/O that the process awaits, so that the I/O is canceled too. */
  readonly signal: AbortSignal;

  /**
   * Sends a copy of `message` and returns immediately, like Erlang's `!` operator. The message is dropped silently if
   * the receiver has exited or its node is unreachable. Monitor the receiver to detect that.
   *
   * Sends to other nodes have backpressure. When more than `limits.highWaterBytes` (default 1 MiB) is queued for the
   * node, the sender's next `receive` and its timeout are delayed until half of the queue is sent or the node is lost.
   * A process that sends many messages without receiving should await `drained()`.
   *
   * @throws `not_sendable` if the message contains a value that cannot be copied; `badarg` if `to` is a local name that
   * is not registered
   */
  send(to: Destination, message: unknown): void;
  /** Sends a message with options and reports whether it was sent, like Erlang's `erlang:send/3`. */
  send(to: Destination, message: unknown, options: SendOptions): SendResult;
  /**
   * Like `send`, but sends nothing and returns false if the connection to the receiver's node is over its high-water
   * mark. It corresponds to Erlang's `erlang:send_nosuspend/2`.
   */
  sendNosuspend(to: Destination, message: unknown): boolean;
  /** Resolves when backpressure on this process has ended, because the connections have drained or closed. */
  drained(): Promise<void>;
  /**
   * Exempts this process from backpressure and returns the previous setting, like Erlang's
   * `process_flag(async_dist, Flag)`. Messages to a slow node then accumulate in memory. The connection is closed when
   * they exceed `limits.backlogBytesMax` (default 512 MiB).
   */
  setAsyncDist(flag: boolean): boolean;

  /**
   * Removes and returns the oldest message, and waits for one if the mailbox is empty, like Erlang's `receive`.
   *
   * @throws `receive_pending` if the process is already waiting in another `receive`
   */
  receive(): Promise<unknown>;
  /**
   * Removes and returns the oldest message that `match` accepts. Other messages stay in the mailbox. Rejects with
   * `timeout` if no message matches within `timeoutMs`.
   */
  receive<T>(match: Matcher<T>, options?: ReceiveOptions): Promise<T>;
  /** Receives the oldest message that `match` accepts, or resolves to `otherwise` on timeout. */
  receive<T, D>(match: Matcher<T>, options: ReceiveOrOptions<D>): Promise<T | D>;
  /** Receives the oldest message that `match` accepts, for a predicate that is not a type guard. */
  receive(match: Predicate, options?: ReceiveOptions | ReceiveOrOptions<unknown>): Promise<unknown>;
  /** Receives the oldest message, or rejects with `timeout`. */
  receive(options: ReceiveOptions): Promise<unknown>;
  /** Receives the oldest message, or resolves to `otherwise` on timeout. */
  receive<D>(options: ReceiveOrOptions<D>): Promise<unknown>;

  /**
   * Links this process and `pid` in both directions, like Erlang's `link/1`. When one exits, the other receives an exit
   * signal. That signal ends it too, unless it traps exits or the reason is `normal`.
   *
   * If `pid` does not exist, the signal has the reason `noproc`. If its node is unreachable or the connection is lost
   * later, the reason is `noconnection`.
   *
   * @throws `noproc`, instead of the signal, if `pid` is a dead process of this node and the caller does not trap exits
   */
  link(pid: Pid | Self): void;
  /**
   * Removes the link to `pid` if there is one, like Erlang's `unlink/1`. The link has no further effect, but an
   * `ExitMessage` that is already in the mailbox stays there.
   */
  unlink(pid: Pid | Self): void;
  /**
   * Monitors a process and returns the monitor's reference, like Erlang's `monitor/3`. The caller receives exactly one
   * `Down` message when the target exits.
   *
   * The reason is `noproc` if the process or name does not exist. It is `noconnection` if the target's node is
   * unreachable or the connection is lost, in which case the target may still be running.
   */
  monitor(target: MonitorTarget, options?: MonitorOptions): Ref;
  /**
   * Removes a monitor, like Erlang's `demonitor/2`. A `Down` message that has already arrived stays in the mailbox
   * unless `flush` is set. Returns true, or with `info`, whether the monitor was still active.
   */
  demonitor(ref: Ref, options?: DemonitorOptions): boolean;

  /**
   * Exits this process with `reason`, like Erlang's `exit/1`. It throws a `ProcessExit`, so `finally` blocks run. The
   * strings `'normal'`, `'shutdown'` and `'kill'` are converted to atoms.
   */
  exit(reason: unknown): never;
  /**
   * Sends an exit signal to `pid`, like Erlang's `exit/2`. The strings `'normal'`, `'shutdown'` and `'kill'` are
   * converted to atoms.
   *
   * - `kill` always ends the process, with the reason `killed`.
   * - If the process traps exits, any other reason arrives as an `ExitMessage`.
   * - Otherwise the process exits with that reason, except that it ignores `normal` from another process.
   */
  exit(pid: Pid | Self, reason: unknown): void;
  /**
   * Sets whether exit signals arrive as `ExitMessage`s instead of ending this process, and returns the previous
   * setting. `exit(pid, 'kill')` cannot be trapped. It corresponds to Erlang's `process_flag(trap_exit, Flag)`.
   */
  trapExit(flag: boolean): boolean;

  /** Returns a reference that is unique in the cluster, like Erlang's `make_ref/0`. */
  makeRef(): Ref;
  /**
   * Creates an alias, like Erlang's `alias/1`. An alias is a reference that addresses this process until it is
   * deactivated. Later messages to it are dropped. The default mode is `explicitUnalias` (see `AliasMode`).
   */
  alias(mode?: 'explicitUnalias' | 'reply'): Ref;
  /** Deactivates an alias, like Erlang's `unalias/1`. Returns false if it is not an active alias of this process. */
  unalias(alias: Ref): boolean;

  /**
   * Registers `pid`, by default this process, under a name on this node, like Erlang's `register/2`. The name is
   * released when the process exits.
   *
   * @throws `badarg` if the name is taken, or the process is dead, is on another node or already has a name;
   * `system_limit` if a node with worker threads already has 6,000 names
   */
  register(name: string | Atom, pid?: Pid | Self): void;
  /**
   * Removes a registered name, like Erlang's `unregister/1`.
   *
   * @throws `badarg` if the name is not registered
   */
  unregister(name: string | Atom): void;
  /** Returns the process that is registered under `name` on this node, or undefined, like Erlang's `whereis/1`. */
  whereis(name: string | Atom): Pid | undefined;

  /** Starts `fn` as a process on this thread and returns its pid, like Erlang's `spawn/1`. */
  spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
  /**
   * Starts an exported function as a process on any thread or node, like Erlang's `spawn/4`. The function receives
   * `self` and then copies of `args`. See the function `spawn` for module specifiers and errors.
   */
  spawn(module: string, exported: string, args?: readonly unknown[], options?: PlacedSpawnOptions): Promise<Pid>;
  /** Starts `fn` as a process and links to it atomically, like Erlang's `spawn_link/1`. */
  spawnLink(fn: ProcessFunction, options?: SpawnOptions): Pid;
  /** Starts `fn` as a process and monitors it atomically, like Erlang's `spawn_monitor/1`. */
  spawnMonitor(fn: ProcessFunction, options?: SpawnOptions & WithMonitor): [Pid, Ref];
  /**
   * Starts an exported function on any thread or node and monitors it atomically, like Erlang's `spawn_monitor/4`. It
   * rejects with the same errors as `spawn`.
   */
  spawnMonitor(
    module: string,
    exported: string,
    args?: readonly unknown[],
    options?: PlacedSpawnOptions & WithMonitor,
  ): Promise<[Pid, Ref]>;
  /**
   * Requests a spawn without waiting for it, like Erlang's `spawn_request/5`, and returns the request's reference.
   *
   * The result arrives as the message `{spawn_reply, Ref, ok, Pid}` or `{spawn_reply, Ref, error, Reason}`, before any
   * message from the new process. `Reason` is an atom such as `notsup`, `noconnection` or `badopt`.
   */
  spawnRequest(module: string, exported: string, args?: readonly unknown[], options?: SpawnRequestOptions): Ref;

  /**
   * Sends a copy of `message` after `delayMs` milliseconds and returns the timer's reference, like Erlang's
   * `erlang:send_after/3`. The timer is canceled if this thread ends, or if `to` is the pid of a process on this thread
   * and that process exits.
   */
  sendAfter(delayMs: number, to: Destination, message: unknown): Ref;
  /**
   * Cancels a timer, like Erlang's `erlang:cancel_timer/1`. Returns the remaining milliseconds, or false if the timer
   * has already fired or is unknown. A timer of another thread is canceled asynchronously, and the result is false.
   */
  cancelTimer(timer: Ref): number | false;

  /** The number of messages in the mailbox. It takes constant time, so it is suitable for load shedding. */
  readonly messageQueueLen: number;
  /** Returns a snapshot of this process, including all of its messages and links, like Erlang's `process_info/1`. */
  processInfo(): ProcessInfo;
  /**
   * Resolves to a snapshot of a process of this node, or to undefined if it is not alive. The snapshot reflects all
   * signals that the caller sent to it earlier.
   *
   * @throws (rejects) `badarg` for a process of another node
   */
  processInfo(pid: Pid | Self): Promise<ProcessInfo | undefined>;
  /**
   * Returns whether a process of this node is alive, like Erlang's `is_process_alive/1`. An exit signal to another
   * thread may still be in flight. To wait for its effect, use `await self.processInfo(pid)` instead.
   *
   * @throws `badarg` for a process of another node
   */
  isAlive(pid: Pid | Self): boolean;

  /**
   * Monitors the connection to a node and connects if necessary, like Erlang's `monitor_node/2`. The caller receives
   * `{nodedown, Node}` when the connection closes or cannot be made. Each call adds one monitor, and `flag: false`
   * removes one.
   */
  monitorNode(node: Atom | string, flag?: boolean): void;
  /**
   * Closes the connection to a node after the messages that this process has sent to it, like Erlang's
   * `disconnect_node/1`. Resolves to false if the node was not connected.
   */
  disconnectNode(node: Atom | string): Promise<boolean>;
  /** Returns the names of all connected nodes, including hidden nodes, like Erlang's `nodes(connected)`. */
  nodes(): readonly string[];
}
