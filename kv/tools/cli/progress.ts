/** A progress bar on one line of the terminal. It prints nothing if stderr is not a terminal. */
import { realEnv } from '../../../runtime/internal.ts';

const INTERVAL_MS = 200;
const WIDTH = 30;

export class Progress {
  #nextMs = 0;

  show(keys: number, total: number): void {
    if (realEnv.now() < this.#nextMs) return;
    this.#nextMs = realEnv.now() + INTERVAL_MS;
    const share = Math.min(1, keys / Math.max(1, total));
    replaceLine(`[${'#'.repeat(Math.floor(share * WIDTH)).padEnd(WIDTH)}] ${Math.floor(100 * share)}%, ${keys} keys`);
  }

  end(): void {
    this.#nextMs = Infinity;
    replaceLine('');
  }
}

function replaceLine(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
}
