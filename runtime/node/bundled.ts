/**
 * Provides the library's modules when a bundler has inlined them, in which case worker threads have no files to load.
 * Bundlers resolve the `module` condition in package.json, which Node.js ignores. It selects a build in which
 * scripts/bundle.ts has replaced this file.
 */
export interface Bundled {
  /** Loaders for the modules that are referenced by URL, keyed by their path in the package. */
  readonly modules: Readonly<Record<string, () => Promise<Readonly<Record<string, unknown>>>>>;
  /** Loads the library as a single script for worker threads. The script runs bundled-entry.ts. */
  loadThreadCode(): Promise<{ readonly default: string }>;
}

/** Null when Node.js loads the library from its files. */
export const bundled = null as Bundled | null;
