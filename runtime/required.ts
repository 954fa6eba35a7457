/**
 * Whether this copy of the library was compiled to CommonJS. `node --eval` defines a global `module`, which does not
 * count.
 */
export const isRequired: boolean = typeof module === 'object' && module !== (globalThis as { module?: unknown }).module;
