/**
 * FNV-1a over the code units, 32 bits: the same number on every member, for orders and shares that all must agree on.
 */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
