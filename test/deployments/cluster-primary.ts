/** A primary of node:cluster that keeps four workers of program.ts running. It has no node of its own. */
import cluster from 'node:cluster';
import { fileURLToPath } from 'node:url';

const WORKERS = 4;

cluster.setupPrimary({ exec: fileURLToPath(new URL('./program.js', import.meta.url)) });
cluster.on('exit', () => cluster.fork());
for (let i = 0; i < WORKERS; i++) cluster.fork();
