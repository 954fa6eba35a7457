/** The worker thread script of a bundled application. It runs the default export of the entry module. */
import { workerData } from 'node:worker_threads';
import { importModule } from './own-copy.ts';
import type { BundledTask } from './workers.ts';

const { entry, task, answer } = workerData as BundledTask;

type Run = (task: unknown) => Promise<unknown>;

void importModule(entry).then(async (module) => {
  const { default: run } = module as { readonly default: Run | { readonly default: Run } };
  // `import` wraps the exports of a CommonJS bundle in an extra `default`.
  const result = await (typeof run === 'function' ? run : run.default)(task);
  // Flush the output first, because the thread is terminated as soon as it replies.
  for (const stream of [process.stdout, process.stderr]) await new Promise((done) => stream.write('', done));
  answer.postMessage(result);
});
