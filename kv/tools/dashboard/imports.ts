/**
 * Loads the browser files on first use. The dynamic import has its own file for the reason given in runtime/imports.ts.
 */
import type * as Page from './page-files.ts';

export const importPage = (): Promise<typeof Page> => import('./page-files.ts');
