/**
 * Runs the child of `quorate lock` in its own session and process group, so that its descendants can be stopped with
 * it. That happens on a signal, after the child has exited, and when this command is killed.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { hasCode, type Env } from '../../../runtime/index.ts';
import { pause } from '../../waiting.ts';

/**
 * A watchdog script, which runs in a separate session and reads the id of the child's process group from stdin. If
 * stdin then closes without a second line, this command was killed, and the script kills all groups of the child's
 * session.
 */
const WATCHDOG = `read -r group && ! read -r word || exit
kill -s KILL -- "-$group"
LC_ALL=C grep -hsF " $group " /proc/[0-9]*/stat | while read -r stat; do
  set -- \${stat##*) } && [ "$4" = "$group" ] && [ "$3" -gt 1 ] && kill -s KILL -- "-$3"
done`;
/**
 * The child writes its own id to the watchdog, and only then becomes the command. If this process wrote the id, a kill
 * between the start and the write would leave the command unguarded.
 */
const GUARDED = 'echo $$ >&3 && exec "$@" 3>&-';
const POLL_MS = 10;
/** The exit codes of POSIX shells. */
const NOT_RUNNABLE = 126;
const BY_SIGNAL = 128;

export function exitCodeOf(signal: NodeJS.Signals): number {
  return BY_SIGNAL + constants.signals[signal];
}

export class ProcessGroup {
  /** Resolves to the child's exit code, as a shell would report it. Its descendants may still be running. */
  readonly ended: Promise<number>;
  readonly #env: Env;
  /** The child's pid, which is also the id of its group and session. Undefined if the child could not be started. */
  #pid: number | undefined;
  readonly #watchdog: ChildProcess;

  constructor(env: Env, command: readonly string[], variables: NodeJS.ProcessEnv) {
    this.#env = env;
    this.#watchdog = spawn('/bin/sh', ['-c', WATCHDOG], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    // Without sh, the child cannot start either, and that is reported.
    this.#watchdog.on('error', () => undefined);
    this.#watchdog.unref();
    // The watchdog may have been killed.
    this.#watchdog.stdin?.on('error', () => undefined);
    this.ended = new Promise<number>((resolve, reject) => {
      const child = spawn('/bin/sh', ['-c', GUARDED, 'quorate', ...withAllVariables(command)], {
        detached: true,
        stdio: ['inherit', 'inherit', 'inherit', this.#watchdog.pid === undefined ? 'ignore' : this.#watchdog.stdin],
        env: { ...process.env, ...variables },
      });
      this.#pid = child.pid;
      child.once('error', reject).once('exit', (code, signal) => resolve(code ?? exitCodeOf(signal as NodeJS.Signals)));
    }).catch((error: Error) => {
      process.stderr.write(`quorate: Cannot start sh, which runs and guards the command: ${error.message}\n`);
      return NOT_RUNNABLE;
    });
  }

  /** Signals the child's process group. Returns false if the group is empty or has only processes of another user. */
  kill(signal: NodeJS.Signals | 0): boolean {
    return this.#pid !== undefined && killGroup(this.#pid, signal);
  }

  /** Sends SIGTERM to all groups of the session, and SIGKILL to those that remain after `withinMs`. */
  async end(withinMs: number): Promise<void> {
    const leader = this.#pid;
    if (leader === undefined) return;
    const deadline = this.#env.now() + withinMs;
    const killAll = (groups: readonly number[], signal: NodeJS.Signals | 0): number[] =>
      groups.filter((group) => killGroup(group, signal));
    // Scanning /proc is slow on a busy machine, so the child's own group is signaled before the scan.
    const first = withinMs > 0 ? 'SIGTERM' : 'SIGKILL';
    let left = [...killAll([leader], first), ...killAll(otherGroups(leader), first)];
    while (left.length > 0 && this.#env.now() < deadline) {
      await pause(this.#env, Math.min(POLL_MS, deadline - this.#env.now()));
      left = killAll(left, 0);
      if (left.length === 0) left = killAll(otherGroups(leader), 0);
    }
    if (left.length === 0) return;
    killAll(left, 'SIGKILL');
    killAll(otherGroups(leader), 'SIGKILL');
  }

  /** Dismisses the watchdog. Call this after the child has been stopped. */
  close(): void {
    this.#watchdog.stdin?.end(this.#pid === undefined ? '' : 'over\n');
  }
}

/** Some shells drop variables with names such as `log.level`, so `env` restores them. */
function withAllVariables(command: readonly string[]): readonly string[] {
  const dropped = Object.entries(process.env).filter(([name]) => !/^[a-z_]\w*$/i.test(name));
  return dropped.length === 0
    ? command
    : ['/usr/bin/env', '--', ...dropped.map((entry) => entry.join('=')), ...command];
}

function killGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch (error) {
    if (hasCode(error, 'ESRCH') || hasCode(error, 'EPERM')) return false;
    throw error;
  }
}

/**
 * The other process groups in the leader's session, such as those that `timeout` and shells with job control create.
 * They are read from proc(5), so they are found only on Linux.
 */
function otherGroups(leader: number): number[] {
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
