/** The first byte of each record between threads. records.ts describes the formats. */

export const SIGNAL = 1;
export const FORWARD = 2;
export const WATCH = 3;
export const NODE_UP = 4;
export const NODE_LOST = 5;
export const REMOTE = 6;
export const MALFORMED = 7;
export const MESSAGE = 8;
export const ALIAS = 9;
export const QUESTION = 10;
export const ANSWER = 11;
export const REMOTE_FLOATS = 12;
export const ACCEPTED = 13;
export const ACCEPTED_LARGE = 14;
export const LOSS_SEEN = 15;
export const CALL_MONITOR = 16;
