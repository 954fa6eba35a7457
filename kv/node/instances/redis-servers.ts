/** The call by which an operator adds or removes a server in Redis mode. */
import { QuorateError } from '../../../runtime/index.ts';
import { assertKnown, assertTimeout, toPlainError } from '../../../runtime/internal.ts';
import { GenServer, type Call } from '../../../supervisors/index.ts';
import { redisError } from '../../backends/redis/error-messages.ts';
import { askService } from '../../membership/ask.ts';
import { ClusterServer } from '../../membership/cluster-server.ts';
import type { RequestAnswer } from '../../membership/state.ts';
import { CLUSTER } from '../../servers/casts.ts';
import { isString, isDuration, union, type Shape } from '../../servers/shape.ts';

type Operation = 'addRedisServer' | 'removeRedisServer';

/** The reply is the addresses of the servers afterwards, or an error. */
export type RedisCall = Call<
  { readonly kind: Operation; readonly url: string; readonly timeoutMs: number },
  string[] | NonNullable<RequestAnswer>
>;

const FIELDS = { url: isString, timeoutMs: isDuration };
export const isRedisCall: Shape = union({ addRedisServer: FIELDS, removeRedisServer: FIELDS });

export async function changeRedisServers(
  kind: Operation,
  url: string,
  options: { readonly timeoutMs?: number } = {},
): Promise<string[]> {
  assertKnown(options, { timeoutMs: true }, kind);
  assertTimeout(options, kind);
  if (typeof url !== 'string') throw redisError('redis_invalid_url', { argument: 'url' });
  const { timeoutMs = 60_000 } = options;
  const answer = await askService(async (self) => {
    const { backend } = await ClusterServer.call(CLUSTER, { kind: 'status' }, { self });
    if (backend !== 'redis') return toPlainError(redisError('redis_mode_only', { operation: kind }));
    return (await GenServer.call(
      CLUSTER,
      { kind, url, timeoutMs },
      { self, timeoutMs: Infinity },
    )) as RedisCall['reply'];
  });
  if (Array.isArray(answer)) return answer;
  throw new QuorateError(answer.code, answer.message, { details: answer.details });
}
