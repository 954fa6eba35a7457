/**
 * Whether this copy was compiled for `require`. With `node --eval` there is a global `module` too, which is none of
 * ours.
 */
export const isRequired: boolean = typeof module === 'object' && module !== (globalThis as { module?: unknown }).module;
