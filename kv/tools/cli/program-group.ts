/**
 * A program that this command runs in a session of its own, so that all of it can be ended: by a signal, when it
 * has ended itself and left something behind, and when this command is killed.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { hasCode, type Env } from '../../../runtime/index.ts';
import { pause } from '../../common/waiting.ts';

/**
 * Stands beside the group, in a session of its own: told which group it is, it ends that and its `furtherGroups`
 * when its input ends without another word, as it does when this command is killed.
 */
const GUARD = `read -r group && ! read -r word || exit
kill -s KILL -- "-$group"
LC_ALL=C grep -hsF " $group " /proc/[0-9]*/stat | while read -r stat; do
  set -- \${stat##*) } && [ "$4" = "$group" ] && [ "$3" -gt 1 ] && kill -s KILL -- "-$3"
done`;
const LOOK_MS = 10;
/** As shells have it. */
const NOT_FOUND = 127;
const NOT_RUNNABLE = 126;
const BY_SIGNAL = 128;

export function exitCodeOf(signal: NodeJS.Signals): number {
  return BY_SIGNAL + constants.signals[signal];
}

export class ProgramGroup {
  /** Resolves to its exit code, as a shell gives it. Others of the group may still be there. */
  readonly ended: Promise<number>;
  readonly #env: Env;
  /** Also of its group and its session. Undefined: it could not be run. */
  #pid: number | undefined;
  readonly #guard: ChildProcess;

  constructor(env: Env, [program = '', ...args]: readonly string[], variables: NodeJS.ProcessEnv) {
    this.#env = env;
    this.#guard = spawn('sh', ['-c', GUARD], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    this.#guard.on('error', () =>
      process.stderr.write('quorate: there is no sh to end the command if this is killed\n'),
    );
    this.#guard.unref();
    // it may have been ended
    this.#guard.stdin?.on('error', () => undefined);
    this.ended = new Promise<number>((resolve, reject) => {
      const child = spawn(program, args, { detached: true, stdio: 'inherit', env: { ...process.env, ...variables } });
      this.#pid = child.pid;
      if (child.pid !== undefined) this.#guard.stdin?.write(`${child.pid}\n`);
      child.once('error', reject).once('exit', (code, signal) => resolve(code ?? exitCodeOf(signal as NodeJS.Signals)));
    }).catch((error: Error) => {
      const isMissing = hasCode(error, 'ENOENT') || program === '';
      process.stderr.write(`quorate: cannot run ${program || "''"}: ${isMissing ? 'not found' : error.message}\n`);
      return isMissing ? NOT_FOUND : NOT_RUNNABLE;
    });
  }

  /** To all of its own group; false when nobody is there, or only those of another user. */
  kill(signal: NodeJS.Signals | 0): boolean {
    return this.#pid !== undefined && killGroup(this.#pid, signal);
  }

  /** Asks all to end, and ends who is left after that time. */
  async end(withinMs: number): Promise<void> {
    const leader = this.#pid;
    if (leader === undefined) return;
    const deadline = this.#env.now() + withinMs;
    const killAll = (groups: readonly number[], signal: NodeJS.Signals | 0): number[] =>
      groups.filter((group) => killGroup(group, signal));
    // looking for groups takes long where there are many processes: those that are known do not wait for it
    const first = withinMs > 0 ? 'SIGTERM' : 'SIGKILL';
    let left = [...killAll([leader], first), ...killAll(furtherGroups(leader), first)];
    while (left.length > 0 && this.#env.now() < deadline) {
      await pause(this.#env, Math.min(LOOK_MS, deadline - this.#env.now()));
      left = killAll(left, 0);
      if (left.length === 0) left = killAll(furtherGroups(leader), 0);
    }
    if (left.length === 0) return;
    killAll(left, 'SIGKILL');
    killAll(furtherGroups(leader), 'SIGKILL');
  }

  /** To be called when it has ended. */
  close(): void {
    this.#guard.stdin?.end(this.#pid === undefined ? '' : 'over\n');
  }
}

function killGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch (error) {
    if (hasCode(error, 'ESRCH') || hasCode(error, 'EPERM')) return false;
    throw error;
  }
}

/** In the session of that leader, as `timeout` and shells with job control make them. Only Linux tells: proc(5). */
function furtherGroups(leader: number): number[] {
  const groups = new Set<number>();
  for (const pid of unlessGone(() => readdirSync('/proc'))?.filter((name) => /^\d+$/.test(name)) ?? []) {
    const stat = unlessGone(() => readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? '';
    const [, , group = 0, session] = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ', 4)
      .map(Number);
    if (session === leader && group !== leader && group > 1) groups.add(group);
  }
  return [...groups];
}

function unlessGone<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
