/**
 * Makes each thread use the same copy of the library as the application.
 *
 * A loader that compiles modules for `require` creates a second copy beside the one that `import` returns. tsx does
 * this in CommonJS applications, and in piscina's threads, because piscina tries `require` first. The two copies do not
 * recognize each other's atoms, pids and processes.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { isRequired } from '../required.ts';
import { bundled } from './bundled.ts';
import { registerTsx } from './tsx.ts';

/** Matches the URLs of this library's modules in the published package (see scripts/bundle.ts). */
const IN_PACKAGE = /^(?:quorate:\/|.*\/dist\/package\/)(.+)$/;

/** Like `import(url)`, but loads this library's own modules in the same way as the running copy was loaded. */
export async function importModule(url: string): Promise<Readonly<Record<string, unknown>>> {
  const own = bundled?.modules[IN_PACKAGE.exec(url)?.[1] ?? ''];
  if (own !== undefined) return own();
  const directory = import.meta.url.replace(/runtime\/node\/own-copy\.js$/, '');
  if (isRequired && url.startsWith(directory)) {
    return createRequire(import.meta.url)(fileURLToPath(url)) as Readonly<Record<string, unknown>>;
  }
  return import(url) as Promise<Readonly<Record<string, unknown>>>;
}

/** The part of a thread's task that identifies the application's copy of the library. */
export interface CopyChoice {
  /** The URL of the module that exports the thread's function. */
  readonly entry: string;
  /** The value of `isRequired` on the thread that started the node. */
  readonly required: boolean;
}

/**
 * Wraps a thread's function for the case that the library is loaded twice. If this module is not the copy that the
 * application uses, the task goes to the copy that `import` loads.
 */
export function inApplicationCopy<Task extends CopyChoice, Result>(
  run: (task: Task) => Promise<Result>,
): (task: Task) => Promise<Result> {
  return async (task) => {
    if (!isRequired || task.required) return run(task);
    await registerTsx();
    const other = (await import(task.entry)) as { readonly default: typeof run };
    return (other.default as typeof run)({ ...task, required: true });
  };
}
