/**
 * The I/O thread writes the data directory. libuv's pool cannot be used for that, because the application can fill it
 * with calls such as `crypto.pbkdf2`, and every vote would wait behind them.
 *
 * The thread that starts the nodes owns the I/O thread, and their worker threads connect to it. It starts with the
 * first call and, like libuv's pool, stays until its owner ends. It runs one call at a time, so a call that returns
 * proves that no earlier call is still in progress.
 *
 * It does not use piscina or comlink: it has to start without loading any module, and each durable write waits for a
 * round trip to it.
 */
import { MessageChannel, Worker, type MessagePort } from 'node:worker_threads';
import { IoConnection } from './connection.ts';
import { THREAD_SCRIPT } from './thread-script.ts';

let owned: IoConnection<Worker> | null = null;
let connect: () => IoConnection = ownThread;
let current: IoConnection | null = null;

function ownThread(): IoConnection<Worker> {
  // The empty `execArgv` and `env` keep the application's loaders and preloaded modules out of the thread.
  if (owned?.isOpen !== true)
    owned = new IoConnection(new Worker(THREAD_SCRIPT, { eval: true, execArgv: [], env: {} }));
  return owned;
}

export function ioConnection(): IoConnection {
  if (current?.isOpen !== true) current = connect();
  return current;
}

/** Makes a worker thread use the I/O thread of its node. `sendPort` must pass the port to `IoAccess.connect`. */
export function shareIoThread(sendPort: (port: MessagePort) => Promise<void>): void {
  connect = () => {
    const { port1, port2 } = new MessageChannel();
    sendPort(port2).catch(() => port1.close());
    return new IoConnection(port1);
  };
}

/** The access of one worker thread to the I/O thread. Its files are closed when the worker thread ends. */
export class IoAccess {
  readonly #revoked = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

  connect(port: MessagePort): void {
    ownThread().endpoint.postMessage(['connect', port, this.#revoked], [port]);
  }

  /**
   * Discards the calls that have not started. Call it before anything else may use the worker's files. Without it:
   *
   * 1. The worker queues a write behind a slow call and is killed.
   * 2. Its successor connects. Node.js does not order the messages of different ports.
   * 3. The successor reads the file, and then the old write changes it.
   */
  revoke(): void {
    Atomics.store(this.#revoked, 0, 1);
  }
}
