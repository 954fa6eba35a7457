/** A server that throws an error with custom fields in `init` or in a call. It can run on any thread or node. */
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../supervisors/index.ts';

export class DbError extends Error {
  override readonly name = 'DbError';
  readonly code = 'ECONNREFUSED';
  readonly errno = -111;
  readonly details: object = { host: 'db1', tried: [5432, 5433] };
  readonly socket: object = { write: (): void => undefined };
}

export class Failing extends GenServer<null, Call<'work', never>, unknown, unknown, 'init' | 'call'> {
  static readonly module: string = import.meta.url;

  override async init(when: 'init' | 'call'): Promise<InitResult<null>> {
    if (when === 'init') throw new DbError('no db', { cause: new TypeError('wrong port') });
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, never> {
    throw new DbError('no db', { cause: new TypeError('wrong port') });
  }
}

export function failingTask(): never {
  throw new DbError('no db', { cause: new TypeError('wrong port') });
}
