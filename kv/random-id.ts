/** Random ids in hexadecimal, for members, clusters and lock holders. */
import type { Env } from '../runtime/index.ts';

export function randomId(env: Env, bytes = 16): string {
  return Buffer.from(env.randomBytes(bytes)).toString('hex');
}
