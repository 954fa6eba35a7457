/**
 * The files of the page, each as base64 of its gzip. The build puts them here, in the place of this module's output
 * (test/tooling/setup/page.mjs): so they come along wherever the package is bundled.
 */
export const PAGE_FILES: Readonly<Record<string, string>> = {};
