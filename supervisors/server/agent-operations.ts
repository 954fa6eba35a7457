/** Functions of agents that travel by name. Each thread knows those that its own code has defined. */
import { readVariable } from '../../runtime/environment.ts';
import { invalidType } from '../../runtime/internal.ts';
import { otpError } from '../errors.ts';
import type { ModuleStart } from '../start/load.ts';

/** The `module` of an operation. */
export const OPERATION = 'quorate:agent-operation';

type Operation = (state: unknown, ...args: unknown[]) => unknown;

export const operations: Map<string, Operation> = new Map();

/** @throws `badarg` */
export function defineOperation(name: string, fn: Operation): (...args: unknown[]) => ModuleStart {
  if (typeof name !== 'string') throw invalidType('Agent.operation', 'name', 'a string', name);
  if (typeof fn !== 'function') throw invalidType('Agent.operation', 'fn', 'a function', fn);
  // Development servers and test runners evaluate modules again without a restart.
  const mayReload = /^(?:development|test)$/i.test(readVariable('NODE_ENV'));
  if ((operations.get(name) ?? fn) !== fn && !mayReload) throw otpError('agent_operation_twice', { name });
  operations.set(name, fn);
  return (...args) => ({ module: OPERATION, exported: name, args });
}
