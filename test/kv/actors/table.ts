/** An actor that offers its rows and its event log to tests. */
import { Actor, type Collection, type RowKey, type RowListOptions } from '../../../kv/index.ts';

export class Table extends Actor {
  protected readonly rows: Collection = this.storage('rows');

  /** About thirty of these values fill a page. */
  static rowOf(key: number): string {
    return String(key).padEnd(100, '.');
  }

  fill(from: number, to: number): void {
    for (let key = from; key < to; key++) this.rows.set(key, Table.rowOf(key));
  }

  clear(from: number, to: number): void {
    for (let key = from; key < to; key++) this.rows.delete(key);
  }

  get(key: RowKey): Promise<unknown> {
    return this.rows.get(key);
  }

  set(key: RowKey, value: unknown): void {
    this.rows.set(key, value);
  }

  delete(key: RowKey): void {
    this.rows.delete(key);
  }

  list(options?: RowListOptions<RowKey>): Promise<{ key: RowKey; value: unknown }[]> {
    return this.rows.list(options);
  }

  async keys(options?: RowListOptions<RowKey>): Promise<RowKey[]> {
    return (await this.list(options)).map(({ key }) => key);
  }

  publish(events: readonly unknown[], isThrowing = false): void {
    for (const event of events) this.emit(event);
    if (isThrowing) throw new RangeError('after the events');
  }

  remove(): void {
    this.destroy();
  }
}
