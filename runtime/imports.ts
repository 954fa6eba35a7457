/**
 * What is loaded only when it is needed. In the package this is a small file of its own: tsx rewrites each file that
 * has a dynamic import in it, on every thread and at every start, which takes seconds for the whole library.
 */
import type * as Http from 'node:http';
import type * as Pool from 'piscina';

export const importModule = (specifier: string): Promise<Readonly<Record<string, unknown>>> => import(specifier);

export const importPiscina = (): Promise<typeof Pool> => import('piscina');

export const importHttp = (): Promise<typeof Http> => import('node:http');
