/** The directories that the site is built from and into. */
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const siteRoot = dirname(fileURLToPath(import.meta.url));
export const repositoryRoot = join(siteRoot, '..', '..');
/** The Markdown that VitePress reads: copies of the pages, and the generated API reference. */
export const pagesRoot = join(siteRoot, 'build', 'pages');
export const htmlRoot = join(siteRoot, 'build', 'html');
export const apiNavigationFile = join(siteRoot, 'build', 'api-navigation.json');
