/**
 * The writer lock on the files of a bucket. An acceptor that has exited may still be closing its files. Without the
 * lock, its successor would miss the last writes and reuse the file names. The lock is a registered process that lives
 * until the writer's last file operation has completed.
 */
import { isDown, type Folder, type Self, type WritableFile } from '../../../runtime/index.ts';
import { assertAlive, innerOf, onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { writerName } from '../../cluster/messages/view.ts';
import { HANGS, LOOK_MS, LOOKS_MAX } from '../../cluster/record/hang.ts';
import { StateError } from '../../errors.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import { markInternal } from '../../server/processes.ts';

const closing: WeakMap<Scheduler, Promise<unknown>> = new WeakMap();

/** Of all tenures of a thread that have begun to end. */
export function allClosed(at: Scheduler): Promise<unknown> {
  return closing.get(at) ?? Promise.resolve();
}

export class Tenure {
  /** Writes what is left, when the tenure ends. */
  writer: { close(): Promise<void> } | null = null;
  /** Called when the process that took it ends, at the latest. */
  readonly end: () => void;
  readonly #self: Self;
  readonly #underWay: Set<Promise<unknown>> = new Set();
  readonly #open: Set<WritableFile> = new Set();
  #isOver = false;

  /** Waits for the one before. Rejects with `state_unusable`, which names `place`, when his disk hangs. */
  static async take(self: Self, bucket: string, place: string): Promise<Tenure> {
    const name = writerName(bucket);
    for (let former = self.whereis(name); former !== undefined; former = self.whereis(name)) {
      const monitor = self.monitor(former);
      if ((await self.receive(isDown(monitor), { timeoutMs: LOOKS_MAX * LOOK_MS, otherwise: null })) !== null) continue;
      self.demonitor(monitor, { flush: true });
      const text = `bucket ${bucket} cannot start again before its files in ${place} are closed (${HANGS}): see to that disk`;
      castTo(self, CLUSTER, { kind: 'said', code: 'bucket_error', text });
      throw new StateError('state_unusable', text);
    }
    return new Tenure(self, name);
  }

  private constructor(self: Self, name: string) {
    this.#self = self;
    const at = innerOf(self).scheduler;
    let onEnd = (): void => undefined;
    const closed = new Promise<void>((resolve) => (onEnd = resolve)).then(() => this.#close());
    const stand = (own: Self): Promise<void> => {
      markInternal(own);
      return closed;
    };
    at.spawn(stand, { name });
    this.end = () => {
      unlisten();
      onEnd();
      closing.set(
        at,
        Promise.allSettled([allClosed(at), closed]).then(() => undefined),
      );
    };
    const unlisten = onAbort(self.signal, this.end);
  }

  /** JavaScript goes on in a process that was killed. */
  assertHeld(): void {
    assertAlive(this.#self);
  }

  /** Afterwards it takes no change, as if the program had been killed. */
  over(folder: Folder): Folder {
    return {
      ...folder,
      create: (name, isLog) => this.#change(async () => this.#keep(await folder.create(name, isLog))),
      patch: (name, patches) => this.#change(() => folder.patch(name, patches)),
      rename: (from, to) => this.#change(() => folder.rename(from, to)),
      remove: (name) => this.#change(() => folder.remove(name)),
    };
  }

  #keep(file: WritableFile): WritableFile {
    this.#open.add(file);
    return {
      write: (bytes) => this.#change(() => file.write(bytes)),
      sync: () => this.#change(() => file.sync()),
      close: () => (this.#open.delete(file) ? file.close() : Promise.resolve()),
    };
  }

  #change<T>(begin: () => Promise<T>): Promise<T> {
    if (this.#isOver) return Promise.reject(new Error('its writer has ended'));
    const work = begin();
    this.#underWay.add(work);
    return work.finally(() => this.#underWay.delete(work));
  }

  async #close(): Promise<void> {
    await this.writer?.close();
    this.#isOver = true;
    await Promise.allSettled(this.#underWay);
    const open = [...this.#open];
    this.#open.clear();
    await Promise.allSettled(open.map((file) => file.close()));
  }
}
