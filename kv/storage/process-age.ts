/** Asks the operating system about another process, on systems without /proc. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Whether the process is running and had started by that system time. A later process may have reused the id. */
export async function hasRunSince(pid: number, systemMs: number): Promise<boolean> {
  const env = { LC_ALL: 'C', TZ: 'UTC' };
  try {
    const { stdout } = await promisify(execFile)('/bin/ps', ['-o', 'state=', '-o', 'lstart=', '-p', `${pid}`], { env });
    const [state = '', ...started] = stdout.trim().split(/\s+/);
    return !state.startsWith('Z') && Date.parse(`${started.join(' ')} UTC`) <= systemMs;
  } catch (error) {
    // The exit code is 1 if there is no such process.
    if ((error as { code?: unknown }).code === 1) return false;
    throw error;
  }
}
