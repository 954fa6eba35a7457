/**
 * Test facilities that need root: small file systems and PID namespaces. Without the privileges, the tests are skipped,
 * except with `CI=true`, where they fail.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The `skip` option of a test that mounts a tmpfs. */
export function skipWithoutMounts(): string | false {
  return skipWhenRefused(['unshare', '--mount', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt'], 'mounting');
}

/** The `skip` option of a test that creates a PID namespace. */
export function skipWithoutPidNamespaces(): string | false {
  return skipWhenRefused([...IN_PID_NAMESPACE, 'true'], 'a PID namespace');
}

/** The `skip` option of a test that mounts an ext4 image. */
export function skipWithoutDrives(): string | false {
  return (
    skipWithoutMounts() || skipWhenRefused(['sh', '-c', 'losetup --find && mkfs.ext4 -V'], 'mounting an ext4 image')
  );
}

/** The `skip` option of a test that changes the owner of a file. */
export function skipWithoutOtherOwners(): string | false {
  return skipWhenRefused(['sh', '-c', 'test "$(id -u)" = 0'], 'changing the owner of a file');
}

/** A command prefix that runs the command in a new PID namespace, as a container does. */
export const IN_PID_NAMESPACE: readonly string[] = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'];

function skipWhenRefused([command = '', ...args]: readonly string[], what: string): string | false {
  if (spawnSync(command, args).status === 0 || process.env['CI'] === 'true') return false;
  return `${what} needs root privileges (with CI=true this is a failure)`;
}

export interface SmallDisk {
  readonly directory: string;
  /** Remounts the disk with other options, such as `ro`. */
  remount(options: string): void;
  remove(): void;
}

/** Mounts a tmpfs of the given size. */
export function mountDisk(size: string): SmallDisk {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-disk-'));
  mount('-t', 'tmpfs', '-o', `size=${size},mode=700`, 'tmpfs', directory);
  return {
    directory,
    remount: (options) => mount('-o', `remount,${options}`, directory),
    remove() {
      // A lazy unmount succeeds even if an OS process still has files open on the disk.
      spawnSync('umount', ['--lazy', directory]);
      rmSync(directory, { recursive: true });
    },
  };
}

export interface Drive {
  readonly directory: string;
  /** Simulates a power loss by discarding the page cache. No file on the drive may be open. */
  losePower(): void;
  /** Blocks all writes to the drive until `thaw` is called. */
  freeze(): void;
  thaw(): void;
  remove(): void;
}

/** Mounts an ext4 image. The image file contains only the writes that the kernel has flushed to the drive. */
export function mountDrive(size: string): Drive {
  const root = mkdtempSync(join(tmpdir(), 'quorate-drive-'));
  const [directory, image, copy] = [join(root, 'mounted'), join(root, 'image'), join(root, 'copy')];
  mkdirSync(directory);
  run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0', image, size);
  // The long commit interval prevents a journal commit from changing the image while `losePower` copies it.
  const plugIn = (): void => mount('-o', 'loop,commit=600', image, directory);
  plugIn();
  return {
    directory,
    losePower() {
      run('cp', '--sparse=always', image, copy);
      run('umount', directory);
      renameSync(copy, image);
      plugIn();
    },
    freeze: () => run('fsfreeze', '--freeze', directory),
    thaw: () => run('fsfreeze', '--unfreeze', directory),
    remove() {
      spawnSync('fsfreeze', ['--unfreeze', directory]);
      spawnSync('umount', ['--lazy', directory]);
      rmSync(root, { recursive: true });
    },
  };
}

export interface ThinDrive {
  readonly directory: string;
  /** Fills the underlying volume. The kernel still accepts writes to new blocks, but syncing them fails. */
  exhaust(): void;
  freeSpace(): void;
  /** Unmounts cleanly and mounts again, which discards the page cache. No file on the drive may be open. */
  mountAgain(): void;
  remove(): void;
}

/** Mounts an ext4 image on a thinly provisioned volume, which can run out of space before the file system does. */
export function mountThinDrive(): ThinDrive {
  const pool = mountDisk('140m');
  const [directory, image, filler] = [
    join(pool.directory, 'mounted'),
    join(pool.directory, 'image'),
    join(pool.directory, 'filler'),
  ];
  mkdirSync(directory);
  run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0', image, '128m');
  // The journal's blocks must be allocated, or a failed journal write would make the whole drive read-only.
  run('fallocate', '--length', '128m', image);
  mount('-o', 'loop', image, directory);
  return {
    directory,
    exhaust() {
      run('sync', '--file-system', directory);
      run('fstrim', directory);
      spawnSync('dd', ['if=/dev/zero', `of=${filler}`, 'bs=1M']);
    },
    freeSpace: () => rmSync(filler),
    mountAgain() {
      run('umount', directory);
      mount('-o', 'loop', image, directory);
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
