/**
 * Whose program is at the other end of a TCP connection within this machine, as Linux tells it: each socket stands in a
 * table of the kernel with its user. Elsewhere nobody knows.
 */
import { readFile as readFileThen } from 'node:fs';
import type { Socket } from 'node:net';
import { promisify } from 'node:util';

/** That of `fs/promises` ends at the first short read in Node 20.12, and /proc gives a page at a time. */
const readFile = promisify(readFileThen);
const TABLES: readonly string[] = ['/proc/net/tcp', '/proc/net/tcp6'];
const LOOPBACK_6 = '01000000'.padStart(32, '0');
/** Before an address of IPv4 in the table of IPv6. */
const MAPPED = 'FFFF0000'.padStart(24, '0');
/** Both ends; established (one that is over is said to be root's); queues, timer, retransmissions; the user. */
const ROW = new RegExp(`: (?:${MAPPED})?(\\S+) (?:${MAPPED})?(\\S+) 01 \\S+ \\S+ \\S+ +(\\d+)`, 'g');

/** By both ends of a socket. */
type Users = ReadonlyMap<string, number>;

let reading: Promise<Users> | null = null;
let next: Promise<Users> | null = null;

/** The number of the user; null: unknown. */
export async function userOfSocket(socket: Socket): Promise<number | null> {
  const [other, own] = [
    endText(socket.remoteAddress, socket.remotePort),
    endText(socket.localAddress, socket.localPort),
  ];
  if (other === null || own === null) return null;
  return (await readTables()).get(`${other} ${own}`) ?? null;
}

function endText(address = '', port = 0): string | null {
  const bytes = /(?:\d+\.){3}\d+$/.exec(address)?.[0].split('.').map(Number).reverse();
  const host = address === '::1' ? LOOPBACK_6 : bytes && Buffer.from(bytes).toString('hex');
  return host === undefined ? null : `${host}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}

/** As they are from now on. One reading at a time, however many ask: the tables are as long as others make them. */
function readTables(): Promise<Users> {
  next ??= (reading ?? Promise.resolve()).then(() => {
    next = null;
    reading = Promise.all(TABLES.map((path) => readFile(path, 'latin1').catch(() => ''))).then(
      (texts) =>
        new Map(Array.from(texts.join('').matchAll(ROW), ([, one, other, user]) => [`${one} ${other}`, Number(user)])),
    );
    return reading;
  });
  return next;
}
