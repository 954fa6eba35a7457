/**
 * Loaders that compile modules for `require` (tsx does so in CommonJS programs, and in every thread of piscina, which
 * tries `require` first) make a copy of this library beside the one that `import` gives, and neither copy knows the
 * other's atoms, pids and processes. So a thread runs the copy that the program's own modules get, and finds the other
 * modules of this library in the way that its copy came.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { isRequired } from '../required.ts';
import { bundled } from './bundled.ts';
import { registerTsx } from './tsx.ts';

/** URLs of this library's modules, as its package has them (test/tooling/bundle.ts). */
const IN_PACKAGE = /^(?:quorate:\/|.*\/dist\/package\/)(.+)$/;

/** As `import(url)`, for modules of the program and for those of this library. */
export async function importModule(url: string): Promise<Readonly<Record<string, unknown>>> {
  const own = bundled?.modules[IN_PACKAGE.exec(url)?.[1] ?? ''];
  if (own !== undefined) return own();
  const folder = import.meta.url.replace(/runtime\/node\/own-copy\.js$/, '');
  if (isRequired && url.startsWith(folder)) {
    return createRequire(import.meta.url)(fileURLToPath(url)) as Readonly<Record<string, unknown>>;
  }
  return import(url) as Promise<Readonly<Record<string, unknown>>>;
}

/** What piscina hands to the function of a thread, to tell which copy is the program's. */
export interface CopyChoice {
  /** URL of the module that exports the function. */
  readonly entry: string;
  /** `isRequired` of the thread that started the node. */
  readonly required: boolean;
}

/** The function of a thread: `run` of this copy, or the default export of the copy that `import` gives. */
export function inRightCopy<Task extends CopyChoice, Result>(
  run: (task: Task) => Promise<Result>,
): (task: Task) => Promise<Result> {
  return async (task) => {
    if (!isRequired || task.required) return run(task);
    await registerTsx();
    const other = (await import(task.entry)) as { readonly default: typeof run };
    return (other.default as typeof run)({ ...task, required: true });
  };
}
