/**
 * The source code of the I/O thread. It runs one synchronous `fs` call per message and replies in order.
 *
 * It is a string because the thread must start wherever the library runs: a bundled application has no file to load,
 * and a loader such as tsx would otherwise start once more. All logic that can live elsewhere is in typed modules.
 */
export const THREAD_SCRIPT = `
const fs = require('node:fs');

function write(fd, bytes, position, sync) {
  for (let at = 0; at < bytes.length; ) at += fs.writeSync(fd, bytes, at, bytes.length - at, position + at);
  if (sync) fs.fdatasyncSync(fd);
}

function serve(port, revoked) {
  const descriptors = new Set();
  port.on('message', ([name, ...args]) => {
    if (name === 'connect') return serve(...args);
    if (Atomics.load(revoked, 0) !== 0) return port.close();
    try {
      if (name === 'close') descriptors.delete(args[0]);
      const value = name === 'write' ? write(...args) : fs[name + 'Sync'](...args);
      if (name === 'open') descriptors.add(value);
      port.postMessage({ value });
    } catch (error) {
      port.postMessage({ error: { ...error, message: error.message } });
    }
  });
  port.on('close', () => {
    for (const fd of descriptors) {
      try {
        fs.closeSync(fd);
      } catch {}
    }
  });
}

serve(require('node:worker_threads').parentPort, new Int32Array(1));
`;
