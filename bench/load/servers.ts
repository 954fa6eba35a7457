/** Starts the programs of other systems, waits until they answer, and calls those that speak HTTP. */
import { spawn } from 'node:child_process';
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const READY_TIMEOUT_MS = 60_000;
const RETRY_MS = 50;

/** The program ends with this OS process. If it ends earlier, this OS process fails. */
export function spawnServer(program: string, args: readonly string[], cwd: string): void {
  // An empty environment keeps the user's variables from overriding the addresses and settings.
  const server = spawn(program, args, { cwd, env: {}, stdio: ['ignore', 'inherit', 'inherit'] });
  process.prependOnceListener('exit', () => server.kill('SIGKILL'));
  server.once('exit', (code, signal) => {
    throw new Error(`${program} ended with ${signal ?? code}`);
  });
}

export async function retryUntilReady(server: string, attempt: () => Promise<unknown>): Promise<void> {
  const deadline = performance.now() + READY_TIMEOUT_MS;
  for (;;) {
    try {
      await attempt();
      return;
    } catch (error) {
      if (performance.now() > deadline) throw new Error(`${server} did not start: ${String(error)}`, { cause: error });
      await sleep(RETRY_MS);
    }
  }
}

const agent = new Agent({ keepAlive: true });

/** Sends and receives JSON. The caller shares the cores with the server, and `fetch` would use more CPU time. */
export function post(url: string, body: unknown = null): Promise<unknown> {
  return new Promise<string>((resolve, reject) => {
    const outgoing = request(url, { agent, method: 'POST', headers: { 'content-type': 'application/json' } });
    outgoing.once('error', reject).once('response', (response) => {
      const { statusCode = NaN } = response;
      let text = '';
      response.once('error', reject).on('data', (chunk: Buffer) => (text += chunk.toString()));
      response.once('end', () =>
        statusCode < 300 ? resolve(text) : reject(new Error(`${url} answered ${statusCode}: ${text}`)),
      );
    });
    outgoing.end(JSON.stringify(body));
  }).then((text): unknown => JSON.parse(text));
}
