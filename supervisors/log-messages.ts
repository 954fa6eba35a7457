/** The level and text of every log line of `Application`, by code. Supervisor reports are logged by the runtime. */
import { error, info, warn, type LogTable } from '../runtime/internal.ts';

export interface ApplicationLogFields {
  shutdown_requested: { signal: string };
  shutdown_forced: { signal: string };
  shutdown_step_failed: { detail: string };
  shutdown_timed_out: { killed: readonly string[] };
  tree_exited: { tree: string; reason: string };
  uncaught_during_shutdown: { detail: string };
}

export const APPLICATION_LOG: LogTable<ApplicationLogFields> = {
  shutdown_requested: info((f) => `Received ${f.signal}. Shutting down gracefully.`),
  shutdown_forced: warn((f) => `Received ${f.signal} during shutdown. Exiting immediately.`),
  shutdown_step_failed: error((f) => `A shutdown step failed: ${f.detail}`),
  shutdown_timed_out: warn((f) => `Killed ${f.killed.join(', ')} after the shutdown timeout.`),
  tree_exited: error((f) => `Supervision tree ${f.tree} exited (${f.reason}). Stopping the other trees.`),
  uncaught_during_shutdown: error((f) => `Uncaught error during shutdown: ${f.detail}`),
};
