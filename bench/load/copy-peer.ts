/**
 * One of the two forked OS processes of copies.ts: `copy-peer.js [DIRECTORY]`. It replies with one byte per stored
 * line.
 */
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { openCopy } from './copies.ts';

let writer: Socket | undefined;
const keep = await openCopy(process.argv[2], (count) => writer?.write('.'.repeat(count), 'latin1'));
const server = createServer({ noDelay: true }, (socket) => {
  writer = socket;
  let rest = '';
  socket.on('data', (bytes: Buffer) => {
    const text = rest + bytes.toString('latin1');
    const end = text.lastIndexOf('\n') + 1;
    rest = text.slice(end);
    keep(text.slice(0, end));
  });
  socket.on('error', () => socket.destroy());
});
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
process.on('disconnect', () => process.exit(0));
