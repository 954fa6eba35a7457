/** The errors of servers, supervisors, registries and tasks, in the format of runtime/error-messages.ts. */
export const OTP_ERRORS = {
  // Calls
  call_noproc: ['noproc', '<operation> failed: there is no such process.'],
  call_timeout: ['timeout', '<operation> got no reply within <timeoutMs> ms.'],
  call_unsent: [
    'timeout',
    '<operation> was not sent: the name was not resolved within <timeoutMs> ms. The server may be starting, or there may be no quorum.',
  ],
  call_noconnection: [
    'noconnection',
    '<operation> got no reply: the connection to <node> was lost or never established.',
  ],
  calling_self: [
    'calling_self',
    '<operation> failed: a process cannot call itself. Its timer and socket callbacks count as the process; wrap the call in run(() => ...).',
  ],
  call_exit: ['exit', '<operation> failed: <why>'],
  answer_taken: [
    'receive_pending',
    'The reply is no longer available: it was already awaited or abandoned, or the process received it as a message (handleInfo). Await each reply once, and await several replies together with Promise.all.',
  ],
  duplicate_request: ['badarg', 'This request is already in the collection.'],
  needs_process: ['badarg', '<operation> must be called in a process. Spawn one, or pass { self }.'],
  stop_options_as_reason: [
    'badarg',
    'stop: the second argument is the exit reason. Write stop(server, undefined, options).',
  ],
  unknown_system_msg: [
    'unknown_system_msg',
    '<operation> of <server>: the process does not support this request. It replied <answer>.',
  ],
  state_not_sendable: ['not_sendable', '<operation> of <server>: <why>'],
  replace_state_remote: [
    'notsup',
    "replaceState: the server runs on another node. Call replaceState on the server's own node.",
  ],
  replace_state_conflict: [
    'timeout',
    'replaceState: the state changed concurrently on every attempt and was not replaced.',
  ],

  // Starting servers
  start_ignored: ['ignore', 'Start of <server> created no process: its init returned ignore.'],
  start_timeout: ['timeout', 'Start of <server> failed: its init timed out.'],
  start_name_taken: ['already_started', 'Start of <server> failed: the name is taken by <pid>.'],
  start_failed: ['start_failed', 'Start of <server> failed: <why>'],
  self_in_constructor: ['badarg', '<server> cannot use self in its constructor. It is available from init onwards.'],
  extra_arguments: ['badarg', '<server>.childSpec takes args and one options object, such as { id, name }.'],
  class_as_argument: [
    'badarg',
    '<base> does not start other classes. Write <server>.start(args), .startLink(args) or .childSpec(args).',
  ],
  missing_starter: ['badarg', 'The request to start <server> has no {Pid, Ref, Parent} to reply to.'],
  remote_children: ['notsup', 'Another node cannot choose the children of <server>.'],
  remote_name: [
    'notsup',
    'A server that is started by another node can only have a local name, a Registry name or a { global } name.',
  ],
  class_without_module: [
    'badarg',
    "<server> cannot be started on another thread. It needs its own 'static module = import.meta.url' and must be exported from that file. For a third-party class, create a subclass.",
  ],
  export_not_server: ['badarg', 'The export <exported> of <module> is not a server or supervisor class.'],
  function_not_sendable: [
    'badarg',
    'A function cannot be sent to <receiver> on another thread or node. Pass <expected>.',
  ],
  agent_thread: [
    'badarg',
    'Agent.start does not accept a thread, because its function cannot be sent. Start the agent from a process on that thread.',
  ],
  agent_operation_twice: [
    'badarg',
    'Agent.operation: <name> is already defined. Define each operation once, at the top of a module.',
  ],
  agent_operation_unknown: [
    'notsup',
    "Agent: the operation <name> is not defined on the agent's node. Call Agent.operation in every instance.",
  ],
  agent_not_registered: [
    'notsup',
    "Agent: <exported> of <module> is not registered on the agent's node, so another node cannot call it. Add it to the option modules of that node.",
  ],

  // Supervisors and applications
  invalid_child_spec: ['bad_child_spec', '<subject>: <field> must be <expected>, but it is <received>.'],
  unknown_child_spec_field: ['bad_child_spec', '<subject>: there is no field <field>. The fields are <known>.'],
  invalid_supervisor_flag: [
    'bad_supervisor_flags',
    'Supervisor flags: <field> must be <expected>, but it is <received>.',
  ],
  unknown_supervisor_flag: [
    'bad_supervisor_flags',
    'Supervisor flags: there is no field <field>. The fields are <known>.',
  ],
  request_refused: ['start_failed', '<operation> failed: <why>'],
  needs_child_arguments: ['badarg', '<operation> failed. For a simpleOneForOne supervisor, use startDynamicChild.'],
  needs_child_spec: [
    'start_failed',
    '<operation> failed. Unless the supervisor is simpleOneForOne, use startChild: <why>',
  ],
  already_running: ['already_started', '<operation> failed: <pid> is already running.'],
  not_a_supervisor: ['badarg', '<operation> failed: the process does not seem to be a supervisor. It replied <why>'],
  unknown_tree: ['not_found', 'This application has no running tree named <name>. Its trees are: <known>.'],
  stop_hook_timeout: ['timeout', "prepareStop or stopped did not finish within the tree's stopTimeoutMs."],

  // Names and registries
  no_global_registry: [
    'no_global_registry',
    'The name { global: <name> } needs a cluster-wide registry, and this thread has none. Start the store with startQuorate, or call setGlobalRegistry.',
  ],
  registry_without_module: [
    'badarg',
    'A server with a name in this registry cannot be started on another thread. The registry needs the fields module (import.meta.url) and exported.',
  ],
  wrong_server_kind: [
    'badarg',
    '<name> is a different kind of server. Each supervisor, Registry and Pg scope needs its own name.',
  ],
  already_registered: ['already_registered', '<operation> failed: the key is already registered by <pid>.'],
  keys_not_unique: ['badarg', '<operation> requires a registry with unique keys.'],
  join_remote: [
    'badarg',
    'Pg.join: one of the processes belongs to another node. A process must join on its own node.',
  ],

  // Tasks
  not_task_owner: [
    'badarg',
    '<operation>: the task belongs to <owner>, not to <pid>. Only the owner can receive its result.',
  ],
  stream_killed: ['noproc', "Task.asyncStream: the stream's process was killed, or its node is stopping."],
  stream_timeout: ['timeout', 'Task.asyncStream: a task took longer than <timeoutMs> ms.'],
} as const;
