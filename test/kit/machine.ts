/**
 * What a test does to the machine as root: small disks of its own, process ids of their own. Where that is not allowed
 * the test is skipped, except in CI.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** For the `skip` option of a test. */
export function skipWithoutMounts(): string | false {
  return skipWhenRefused(['unshare', '--mount', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt'], 'mounting');
}

/** For the `skip` option of a test. */
export function skipWithoutPidNamespaces(): string | false {
  return skipWhenRefused([...OWN_PIDS, 'true'], 'a PID namespace');
}

/** For the `skip` option of a test. */
export function skipWithoutDrives(): string | false {
  return skipWithoutMounts() || skipWhenRefused(['sh', '-c', 'losetup --find && mkfs.ext4 -V'], 'a drive in a file');
}

/** For the `skip` option of a test. */
export function skipWithoutOtherOwners(): string | false {
  return skipWhenRefused(['sh', '-c', 'test "$(id -u)" = 0'], 'giving a file to another user');
}

/** Before a command: it counts process ids from 1, as in a container. */
export const OWN_PIDS: readonly string[] = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'];

function skipWhenRefused([command = '', ...args]: readonly string[], what: string): string | false {
  if (spawnSync(command, args).status === 0 || process.env['CI'] === 'true') return false;
  return `${what} is refused here, it needs root (with CI=true this is a failure)`;
}

export interface SmallDisk {
  readonly folder: string;
  /** Mounts it again with other options, as `ro`. */
  remount(options: string): void;
  remove(): void;
}

/** A disk in memory. */
export function mountDisk(size: string): SmallDisk {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-disk-'));
  mount('-t', 'tmpfs', '-o', `size=${size},mode=700`, 'tmpfs', folder);
  return {
    folder,
    remount: (options) => mount('-o', `remount,${options}`, folder),
    remove() {
      // what still runs there does not keep the test from ending
      spawnSync('umount', ['--lazy', folder]);
      rmSync(folder, { recursive: true });
    },
  };
}

export interface Drive {
  readonly folder: string;
  /** What the system had only in its cache is lost. Nothing may be open there. */
  losePower(): void;
  /** Whoever writes there waits, until it is thawed. */
  freeze(): void;
  thaw(): void;
  remove(): void;
}

/** An ext4 in a file, whose content is what the system has given to the drive. */
export function mountDrive(size: string): Drive {
  const place = mkdtempSync(join(tmpdir(), 'quorate-drive-'));
  const [folder, image, copy] = [join(place, 'mounted'), join(place, 'image'), join(place, 'copy')];
  mkdirSync(folder);
  run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0', image, size);
  // a commit of its own would change the file while it is copied
  const plugIn = (): void => mount('-o', 'loop,commit=600', image, folder);
  plugIn();
  return {
    folder,
    losePower() {
      run('cp', '--sparse=always', image, copy);
      run('umount', folder);
      renameSync(copy, image);
      plugIn();
    },
    freeze: () => run('fsfreeze', '--freeze', folder),
    thaw: () => run('fsfreeze', '--unfreeze', folder),
    remove() {
      spawnSync('fsfreeze', ['--unfreeze', folder]);
      spawnSync('umount', ['--lazy', folder]);
      rmSync(place, { recursive: true });
    },
  };
}

export interface ThinDrive {
  readonly folder: string;
  /** From now on the system takes writes to new blocks, and their syncs fail. */
  exhaust(): void;
  giveRoom(): void;
  /** In order; the system forgets its cache. Nothing may be open there. */
  mountAgain(): void;
  remove(): void;
}

/** An ext4 on a volume that promises more room than it has. */
export function mountThinDrive(): ThinDrive {
  const pool = mountDisk('140m');
  const [folder, image, filler] = [
    join(pool.folder, 'mounted'),
    join(pool.folder, 'image'),
    join(pool.folder, 'filler'),
  ];
  mkdirSync(folder);
  run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0', image, '128m');
  // the journal always has room, or the whole drive would turn read-only
  run('fallocate', '--length', '128m', image);
  mount('-o', 'loop', image, folder);
  return {
    folder,
    exhaust() {
      run('sync', '--file-system', folder);
      run('fstrim', folder);
      spawnSync('dd', ['if=/dev/zero', `of=${filler}`, 'bs=1M']);
    },
    giveRoom: () => rmSync(filler),
    mountAgain() {
      run('umount', folder);
      mount('-o', 'loop', image, folder);
    },
    remove: () => pool.remove(),
  };
}

function mount(...args: string[]): void {
  run('mount', ...args);
}

function run(command: string, ...args: string[]): void {
  const { status, stderr, error } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${error?.message ?? stderr}`);
}
