/**
 * The behaviors of OTP 25 and Elixir 1.14, built on quorate's processes: servers, state machines, supervisors, tasks,
 * agents, registries and process groups.
 *
 * Guarantees:
 * - A server handles one message at a time. The messages of each sender are handled in the order in which they were
 *   sent.
 * - A call ends with the reply, the exit of the server or a timeout. A late reply is never delivered.
 * - A supervisor starts its children in order and stops them in reverse order.
 *
 * If a call times out, or its server or node fails, the server may still have handled it. A cast is lost if its
 * receiver fails.
 */
export { Agent, type AgentFunction, type AgentPid, type AgentRef } from './server/agent.ts';
export { Application, type ApplicationEnd, type ApplicationOptions } from './application/application.ts';
export type { ApplicationSpec } from './application/application.ts';
export type { BehaviorClass, CallOptions } from './server/behavior.ts';
export type { CallerOptions } from './start/caller.ts';
export type {
  AutoShutdown,
  ChildOptions,
  ChildSpec,
  ChildType,
  ClassStart,
  ExportedStart,
  Restart,
  Shutdown,
  Start,
  StartPlace,
  StartFunction,
  StartReturn,
} from './start/child-spec.ts';
export { ChildStarter, type StartableClasses } from './supervisor/child-starter.ts';
export { DynamicSupervisor } from './supervisor/dynamic-supervisor.ts';
export type { DynamicSupervisorClass, DynamicSupervisorInit } from './supervisor/dynamic-supervisor.ts';
export { CallError, ChildSpecError, StartError, SupervisorError } from './errors.ts';
export type { CallErrorCode, StartErrorCode } from './errors.ts';
export { GenServer } from './server/gen-server.ts';
export type { AnyServer, ServerClass } from './server/gen-server.ts';
export { Next } from './server/gen-server-types.ts';
export type {
  After,
  AnyCall,
  ArgsOf,
  Call,
  CallResult,
  CallsOf,
  CastResult,
  CastsOf,
  From,
  InitResult,
  MaybePromise,
  Outcome,
  ReplyTo,
  RequestOf,
  NameOfServer,
  SpecOfServer,
  ServerPid,
  ServerRef,
} from './server/gen-server-types.ts';
export type { ModuleStart } from './start/load.ts';
export type { DirectRef, GlobalName, NameRegistry, ServerName, ViaName } from './start/names.ts';
export { Pg, type PgOptions } from './registry/pg.ts';
export { Registry, type RegistryRef } from './registry/registry.ts';
export type { RegistryEntry, RegistryOptions } from './registry/registry-server.ts';
export { checkResponse, RequestCollection } from './server/request.ts';
export type { MultiCallResult, RequestId, Response } from './server/request.ts';
export { startable } from './start/start-class.ts';
export type { Monitored, RunnableClass } from './start/start-class.ts';
export type { AwaitStartOptions, StartArguments, StartOptions, StartResult } from './start/start.ts';
export { GenStateMachine, type MachineClass, type StateFunctions } from './state-machine/state-machine.ts';
export { Action, Transition } from './state-machine/state-machine-types.ts';
export type {
  AnyEvent,
  CallEvent,
  EnterResult,
  MachineAction,
  MachineEvent,
  MachineInit,
  Step,
  StepResult,
} from './state-machine/state-machine-types.ts';
export { Supervisor } from './supervisor/supervisor.ts';
export type { ChildCount, ChildInfo, SupervisorClass } from './supervisor/supervisor.ts';
export type { Strategy, SupervisorFlags, SupervisorInit } from './supervisor/supervisor-flags.ts';
export { getState, getStatus, replaceState, resume, suspend, trace } from './server/system.ts';
export type { ServerStatus, SystemOptions } from './server/system.ts';
export { Task, type TaskOptions } from './task/task.ts';
export type { TaskFunction, TaskOutcome } from './task/task-result.ts';
export type { StreamOptions } from './task/task-stream.ts';
export { TaskSupervisor, type SupervisedFunction, type SupervisedTaskOptions } from './task/task-supervisor.ts';
