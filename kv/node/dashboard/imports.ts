/** The page is loaded when it is served. Apart for the same reason as runtime/imports.ts. */
import type * as Page from './page-files.ts';

export const importPage = (): Promise<typeof Page> => import('./page-files.ts');
