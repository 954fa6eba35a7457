/** A fast, deterministic hash, with which all nodes compute the same order or assignment of keys. */

/** The 32-bit FNV-1a hash of the string's code units. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
