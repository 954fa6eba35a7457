/** The node's registers from any thread. A change function cannot cross threads, so it runs here between swaps. */
import type { Scheduler } from '../../runtime/internal.ts';
import {
  KEEP,
  type BackendOptions,
  type ChangeResult,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type Versioned,
} from '../backends/registers.ts';
import { unwrapChecked, encodeValue } from '../key.ts';
import { coordinationError } from './error-messages.ts';
import { callService, clientAt, OPERATION_MS } from './lock-server/client.ts';

/** Operations reject with `no_bucket` if the node has no lock service. */
export function registersAt(at: Scheduler): Registers {
  return new RemoteRegisters(at);
}

class RemoteRegisters implements Registers {
  readonly #at: Scheduler;

  constructor(at: Scheduler) {
    this.#at = at;
  }

  read(key: RegisterKey, options: BackendOptions = {}): Promise<Versioned | null> {
    return callService(this.#at, { kind: 'read', key, options }, options.timeoutMs ?? OPERATION_MS);
  }

  async change(key: RegisterKey, change: RegisterChange, options: BackendOptions = {}): Promise<ChangeResult> {
    const { env } = this.#at;
    const deadlineMs = env.now() + (options.timeoutMs ?? OPERATION_MS);
    for (let current = await this.read(key, options); ;) {
      const value = change(current);
      if (value === KEEP) return { current, isWritten: false };
      unwrapChecked('change', encodeValue(value));
      const timeoutMs = deadlineMs - env.now();
      if (timeoutMs <= 0)
        throw coordinationError('lock_service_timeout', 'not-applied', {
          timeoutMs: options.timeoutMs ?? OPERATION_MS,
        });
      const swap = {
        kind: 'swap',
        key,
        options: { ...options, timeoutMs },
        expected: current?.version ?? 0,
        value,
      } as const;
      const result = await callService(this.#at, swap, timeoutMs);
      if (result.isWritten)
        return { isWritten: true, current: value === null ? null : { value, version: result.version } };
      current = result.current;
    }
  }

  async *list(prefix: RegisterKey): AsyncGenerator<Versioned & { readonly key: RegisterKey }> {
    yield* await callService(this.#at, { kind: 'list', prefix }, Infinity);
  }

  onChange(prefix: RegisterKey, listener: HintListener): () => void {
    return clientAt(this.#at).subscribe({ kind: 'subscribe', prefix }, (event) => {
      if (event.kind === 'hint') listener(event.hint);
    });
  }
}
