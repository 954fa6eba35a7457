/**
 * All dynamic imports of the library. They stay in a separate small file in the package, because tsx rewrites every
 * file that contains a dynamic import. For the whole library, that would take seconds on every thread at every start.
 */
import type * as Http from 'node:http';
import type * as Pool from 'piscina';

export const importModule = (specifier: string): Promise<Readonly<Record<string, unknown>>> => import(specifier);

export const importPiscina = (): Promise<typeof Pool> => import('piscina');

export const importHttp = (): Promise<typeof Http> => import('node:http');
