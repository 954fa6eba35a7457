/** Lets the system thread call the application's password function, which cannot be sent to another thread. */
import { once } from 'node:events';
import { BroadcastChannel } from 'node:worker_threads';
import { realEnv } from '../../../runtime/internal.ts';
import { randomId } from '../../random-id.ts';
import type { Login } from './config.ts';
import { postgresError } from './error-messages.ts';

type Answer = { readonly password: string } | { readonly why: string };

const channelNames = new WeakMap<object, string>();

/** Answers requests on this thread. Returns the name to pass to `askPassword`. */
export function servePassword(getPassword: (login: Login) => unknown): string {
  const known = channelNames.get(getPassword);
  if (known !== undefined) return known;
  const name = randomId(realEnv);
  channelNames.set(getPassword, name);
  const requests = new BroadcastChannel(name).unref();
  requests.addEventListener('message', (event) => {
    const { replyTo, login } = (event as MessageEvent).data as { replyTo: string; login: Login };
    void answerOf(() => getPassword(login)).then((answer) => {
      const replies = new BroadcastChannel(replyTo);
      replies.postMessage(answer);
      replies.close();
    });
  });
  return name;
}

async function answerOf(getPassword: () => unknown): Promise<Answer> {
  try {
    const password = await getPassword();
    return typeof password === 'string' ? { password } : { why: 'It did not return a string.' };
  } catch (error) {
    return { why: String(error) };
  }
}

export async function askPassword(name: string, login: Login, signal: AbortSignal): Promise<string> {
  const [requests, replies] = [new BroadcastChannel(name), new BroadcastChannel(randomId(realEnv))];
  try {
    requests.postMessage({ replyTo: replies.name, login });
    const [{ data }] = (await once(replies, 'message', { signal })) as [{ data: Answer }];
    if ('why' in data) throw postgresError('postgres_password_function', data);
    return data.password;
  } finally {
    requests.close();
    replies.close();
  }
}
