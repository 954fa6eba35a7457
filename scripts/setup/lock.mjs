/**
 * A lock between OS processes. It is a file that contains the owner's pid, and it is taken over if the owner has died.
 */
import { linkSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readIfThere, say } from './report.mjs';

const RETRY_MS = 50;

function tryLock(file) {
  const own = `${file}.${process.pid}`;
  writeFileSync(own, String(process.pid));
  try {
    // A hard link appears atomically with its content, so a lock file is never empty.
    linkSync(own, file);
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
    return false;
  } finally {
    rmSync(own, { force: true });
  }
}

function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** Removes the lock of a dead owner. If another run has just taken the lock over, its lock is restored. */
function breakLock(file, deadOwner) {
  const moved = `${file}.broken-by-${process.pid}`;
  try {
    renameSync(file, moved);
    if (readIfThere(moved) !== deadOwner) linkSync(moved, file);
  } catch (error) {
    if (error.code !== 'ENOENT' && error.code !== 'EEXIST') throw error;
  } finally {
    rmSync(moved, { force: true });
  }
}

/** Runs `work` while holding the lock. */
export async function withLock(file, work) {
  mkdirSync(dirname(file), { recursive: true });
  for (let announced = false; !tryLock(file);) {
    const owner = readIfThere(file);
    if (owner === undefined) continue;
    if (!isAlive(Number(owner))) {
      breakLock(file, owner);
      continue;
    }
    if (!announced) say(`waiting for another setup run (pid ${owner}) ...`);
    announced = true;
    await sleep(RETRY_MS);
  }
  try {
    return work();
  } finally {
    rmSync(file, { force: true });
  }
}
