/**
 * Wraps a value that only processes of the same node may send, such as code or the name of code to run.
 *
 * The wrapper survives between threads, although functions inside it are dropped. Input from another node decodes to
 * the bare value. A process that receives a `NodeLocal` therefore knows that its own node sent it, whatever the rest of
 * the message claims.
 */
export class NodeLocal {
  /** It must not be modified after sending, because a receiver on the same thread gets it without a copy. */
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}
