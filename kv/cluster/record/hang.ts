/**
 * A disk that hangs, as a network drive does while it is away, gives no error. It is taken for one that fails when it
 * has done nothing for so many looks: these are counted, as the time that the program stood still is not the disk's.
 */

export const LOOK_MS = 2000;
export const LOOKS_MAX = 5;

export const HANGS: string = `the disk has not answered for ${(LOOKS_MAX * LOOK_MS) / 1000} s`;
