/** The bucket of locks and actors, whose keys are the registers themselves. Other threads reach them through it. */
import type { Needs } from '../../bucket/context.ts';
import type { CellPage, PageRequest } from '../../bucket/external.ts';
import type { OperationRequest, Settled } from '../../bucket/requests.ts';
import { asStoreError } from '../../errors.ts';
import type { Cell } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Selector } from '../../selector.ts';
import { prefixOf, type ChangeHint, type Registers, type RegisterState } from '../registers.ts';
import { topicOf, type Topic } from '../subscriptions.ts';
import type { Contents } from './contents.ts';
import { ballotAt, bareCell } from './stored-cell.ts';

export class RegisterContents implements Contents {
  readonly #shared: Needs<'bucket' | 'learner'>;
  readonly #registers: Registers;

  constructor(shared: Needs<'bucket' | 'learner'>, registers: Registers) {
    this.#shared = shared;
    this.#registers = registers;
  }

  async run(_operation: Operation, request: OperationRequest): Promise<Settled> {
    const { key, timeoutMs } = request;
    if (request.kind === 'get')
      return { kind: 'ok', result: null, cell: cellOf(await this.#registers.read(key, { timeoutMs })) };
    if (request.kind !== 'swap') return { kind: 'refused', message: `bucket ${this.#shared.bucket} is reserved` };
    const options = { timeoutMs, bytes: request.value?.length ?? 0 };
    const { isWritten, current } = await this.#registers.swap(key, request.version, request.value, options);
    return isWritten
      ? { kind: 'ok', result: current.version, cell: null }
      : { kind: 'ok', result: 0, cell: cellOf(current) };
  }

  async page({ range, limit, valueBytes }: PageRequest): Promise<CellPage> {
    const { from, to, isReverse = false } = range;
    const { registers, rest } = await this.#registers.page({ from, to }, limit, { valueBytes, isReverse });
    const own = registers.filter(({ key }) => !key.startsWith(BUCKETS));
    return { cells: own.map((register) => [register.key, cellOf(register) as Cell]), rest };
  }

  topicOf(selector: Selector): Topic {
    return topicOf(selector);
  }

  onHint({ key, bytes, version }: ChangeHint): void {
    const learn = (state: RegisterState): void =>
      void (state.version > 0 && this.#shared.learner?.onChosen(key, cellOf(state) as Cell));
    if (bytes === undefined) this.#registers.read(key).then(learn, asStoreError);
    else learn({ bytes, version });
  }
}

const BUCKETS = prefixOf('$bucket');

function cellOf({ bytes, version }: RegisterState): Cell | null {
  return version === 0 ? null : bareCell(bytes, [ballotAt(version)]);
}
