/** Starts holder-program.ts in its own OS process. */
import type { QuorateOptions } from '../../../kv/index.ts';
import { testProgram } from '../../kit/package.ts';
import { startProgram, type Owner, type Program } from '../../kit/programs.ts';

/** Resolves when the program holds the lock. */
export async function startHolder(test: Owner, lock: string, options: QuorateOptions): Promise<Program> {
  const args = [testProgram('kv/kit/holder-program.js'), lock, JSON.stringify(options)];
  const program = startProgram(test, process.execPath, args);
  await program.printed(/^holding$/m);
  return program;
}
