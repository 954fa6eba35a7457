/**
 * The browser files, gzipped and in base64. The build (scripts/setup/page.mjs) overwrites the compiled output of
 * this module with the real contents. They are in a module so that they are included when an application is bundled.
 */
export const PAGE_FILES: Readonly<Record<string, string>> = {};
