/**
 * The runtime's errors: each condition with its code and its message. `<name>` stands for a field of `details`.
 * `<copies>` is empty unless the library is loaded more than once. The codes are explained in docs/reference/errors.md.
 */
export const RUNTIME_ERRORS = {
  // Arguments and options. The upper layers use these entries too.
  invalid_argument: ['badarg', '<operation>: <argument> must be <expected>, not <received>.'],
  invalid_target: ['badarg', '<operation>: <argument> must be <expected>, not <received><copies>.'],
  invalid_variable: ['badarg', '<variable> must be <expected>, not <received>.'],
  unknown_option: ['badarg', '<operation>: there is no option <argument>.<hint> The options are <known>.'],
  misplaced_option: ['badarg', '<operation>: there is no option <argument>. Use listen: { <argument> }.'],
  conflicting_options: ['badarg', '<operation>: <argument> cannot be combined with <other>.'],
  option_requires: ['badarg', '<operation>: <argument> requires <requires>.'],

  // Terms
  not_sendable: ['not_sendable', 'Cannot send <found> at <path>. Only plain data, pids, refs and tuples can be sent.'],
  too_large_to_send: [
    'not_sendable',
    'Cannot send a value whose copy would take more than <limit> bytes, a quarter of the heap. Most of it is at <path>. Holes in an array and repeated references count in full. Send it in parts.',
  ],
  malformed_input: ['bad_frame', 'Malformed input at byte <offset>: <problem>.'],
  invalid_atom: ['badarg', 'Invalid atom: <problem>.'],
  reserved_atom: ['badarg', "'<name>' cannot be used as a name."],

  // Processes
  no_node: [
    'no_node',
    'No node is running in this thread. Await startQuorate first, or LocalNode.start if you only need processes<copies>.',
  ],
  node_was_stopped: [
    'no_node',
    'No node is running in this thread: it was stopped or failed to start. Stop the code that uses the node before you stop the node<copies>.',
  ],
  default_node_stopped: [
    'no_node',
    "The default node of this thread has stopped. To use another node in this thread, make the call inside that node's run().",
  ],
  no_process: [
    'no_process',
    'self(): this code is not running in a process, or its process has implicitSelf: false. Call self() in a function passed to spawn, or use the self that the function receives<copies>.',
  ],
  caller_exited: ['noproc', '<operation>: the calling process has exited.'],
  not_alive: ['noproc', '<operation>: <pid> is not alive.'],
  exited: ['exited', 'The process exited before it returned a result: <why>'],
  not_local: ['badarg', '<operation>: <target> belongs to another node.'],
  not_registered: ['badarg', '<operation>: no process is registered as <name>.'],
  register_not_alive: ['badarg', 'register <name>: <pid> is not alive.'],
  register_second_name: [
    'badarg',
    'register <name>: <pid> is already registered as <other>. A process can have only one name.',
  ],
  register_name_taken: ['badarg', 'register <name>: the name is taken by another process. Unregister it first.'],
  too_many_names: [
    'system_limit',
    'register <name>: this node has reached its limit of <limit> registered names. Use a Registry for large numbers of names.',
  ],
  too_many_processes: ['system_limit', 'spawn: this thread has reached its limit of processes.'],
  invalid_predicate: [
    'badarg',
    'receive: the predicate must return true or false. It cannot be async. For a guard, write isDown(), not isDown.',
  ],
  receive_timeout: ['timeout', 'receive in <pid>: no matching message within <timeoutMs> ms.'],
  receive_pending: [
    'receive_pending',
    'receive in <pid>: the process is already waiting in another receive. Await that receive first, or use a separate process: run(() => ...) from quorate/runtime.',
  ],
  spawn_unreachable: ['noconnection', 'Cannot spawn <target>: its thread or node is unreachable.'],
  spawn_not_allowed: [
    'notsup',
    'Cannot spawn <target>: the other node has not registered that module and function, or does not accept spawns.',
  ],
  spawn_refused: ['failed', 'Cannot spawn <target>: the other node refused with <reason>.'],

  // Modules
  relative_module: [
    'badarg',
    "<operation>: cannot resolve the relative path <module>. Pass import.meta.url, new URL('<module>', import.meta.url).href or a package name.",
  ],
  module_not_found: ['module_not_found', '<operation>: cannot find <module>: <why>'],
  module_failed: ['module_failed', '<operation>: failed to load <module>: <why>'],
  missing_export: ['undef', '<operation>: <module> does not export <exported>. Its exports are: <known>.'],
  export_not_function: ['undef', '<operation>: the export <exported> of <module> is not a function.'],

  // Threads
  no_threads: ['notsup', '<operation>: this node has no worker threads. Start it with threads: 1 or more.'],
  too_many_threads: [
    'system_limit',
    'Cannot spawn an isolated process: this node has reached its limit of <limit> threads.',
  ],
  node_stopping: ['thread_ended', 'Cannot spawn an isolated process: this node is stopping.'],
  thread_ended: ['thread_ended', 'Thread <thread> has ended.'],
  thread_failed: ['thread_ended', 'Thread <thread> has ended: <why>'],
  working_directory_deleted: [
    'thread_ended',
    'Thread <thread> has ended: <why>. Node.js cannot start a thread while the working directory is deleted. Call process.chdir() first.',
  ],
  thread_start_timeout: [
    'thread_ended',
    'Thread <thread> was not ready within <timeoutMs> ms and was terminated. Check that these modules finish loading: <modules>',
  ],
  io_thread_failed: ['thread_ended', 'The I/O thread has ended or could not start: <why>'],
  offload_thread_ended: ['thread_ended', 'offload of <module> <exported>: its thread ended: <why>'],
  offload_aborted: ['aborted', 'offload of <module> <exported> was aborted.'],
  start_in_worker: [
    'badarg',
    "LocalNode.start: this module was loaded in a worker thread of a running node. Wrap code for the main thread in `if (isMainThread) { ... }`, with isMainThread from 'node:worker_threads'.",
  ],
  bundled_without_threads: [
    'badarg',
    'LocalNode.start: quorate was bundled without the code for its worker threads. Enable the `module` condition (esbuild --conditions=module), or leave quorate out of the bundle (--external:quorate).',
  ],
  too_many_open_files: ['system_limit', '<operation>: too many files are open (<why>). Check ulimit -n.'],

  // Starting the network
  invalid_node_name: ['badarg', "'<name>' is not a node name. Use name@host in ASCII, such as n1@127.0.0.1."],
  node_name_with_brackets: [
    'badarg',
    "'<name>' is not a node name. Write an IPv6 address without brackets, as in n1@fd00::1.",
  ],
  node_name_with_port: ['badarg', "'<name>' is not a node name. Leave out the port and pass it as listen: { port }."],
  port_of_epmd: ['badarg', 'Cannot listen on port <port>, which EPMD uses. Choose another port for the node.'],
  port_in_use: [
    'port_in_use',
    'Cannot listen on <host>:<port>: the port is already in use. Free it, or choose another port (0 picks a free one).',
  ],
  port_forbidden: [
    'port_forbidden',
    'Cannot listen on <host>:<port>: permission denied. Choose a port of 1024 or higher.',
  ],
  bad_address: [
    'bad_address',
    'Cannot listen on <host>:<port>: this machine has no such address. Set listen.host to one of its addresses, or to 0.0.0.0 for all of them.',
  ],
  listen_failed: ['listen_failed', 'Cannot listen on <host>:<port>: <why>'],
  epmd_not_running: [
    'epmd_unreachable',
    'No EPMD answers at <host>:<port> (<reason>). Start one (epmd -daemon), let a node on that host serve it, or pass a resolve(name) function.',
  ],
  epmd_unresponsive: [
    'epmd_unreachable',
    'No EPMD answers at <host>:<port> (<reason>). Check the process that listens on that port: it may be hung or out of file descriptors. Alternatively, pass a resolve(name) function.',
  ],
  epmd_full: [
    'system_limit',
    'Cannot start as <name>: the EPMD at <host>:<port> cannot register more names. Stop the application that holds hundreds of names there, or give all nodes another ERL_EPMD_PORT.',
  ],
  name_taken: [
    'name_taken',
    'Cannot start as <name>: the EPMD at <host>:<port> already has a running node named <short>. Choose another name, or stop that node first (with a process manager, use restart instead of reload).',
  ],
  pem_unreadable: [
    'bad_certificate',
    'Cannot read tls.<option>: <source> is neither PEM text nor the path of a readable file (<errno>).',
  ],
  pem_missing: ['bad_certificate', 'Cannot use tls.<option>: <source> contains no <expected> in PEM format.'],
  pem_unusable: ['bad_certificate', 'Cannot use <option>: <why>'],
  pem_escaped_newlines: [
    'bad_certificate',
    'Cannot use <option>: <why>. The PEM text contains \\n instead of line breaks.',
  ],
  renewal_rejected: ['bad_certificate', 'Cannot use the new certificate as a <role> certificate: <why>'],
} as const;
