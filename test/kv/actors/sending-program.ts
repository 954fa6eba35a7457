/** Sends messages that cannot finish, and stops its node. It prints the timers that would keep it running. */
import { setImmediate } from 'node:timers/promises';
import { Actor, actors, startQuorate } from '../../../kv/index.ts';

let onStart: () => void;
const started = new Promise<void>((resolve) => (onStart = resolve));

class Mailer extends Actor {
  fail(): void {
    throw new Error('bounced');
  }

  async hang(): Promise<void> {
    onStart();
    return new Promise(() => undefined);
  }
}

const quorate = await startQuorate({ dataDir: null, logger: false });
const hosted = actors('hosted', Mailer, { readOnly: ['hang'], retryMs: 600_000 });
await actors('unhosted', Mailer, { host: false }).send('a').fail();
await hosted.send('delayed', { delayMs: 100_000 }).fail();
await hosted.send('retried').fail();
await hosted.send('running').hang();
await started;
await hosted.send('just sent').fail();
await quorate.stop();
await setImmediate();
console.log(JSON.stringify(process.getActiveResourcesInfo().filter((name) => name === 'Timeout')));
