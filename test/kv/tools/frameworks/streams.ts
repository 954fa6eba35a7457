/** The streams that a response can forward, and a client that keeps such responses open. */
import { Agent, get, type IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { Actor, actors, kv, leader } from '../../../../kv/index.ts';

class Chat extends Actor {
  state = { count: 0 };
  say(text: string): void {
    this.emit(text);
  }
}

/** Resolves to a function that opens the stream of a path. Each stream has a first event. */
export async function prepareStreams(): Promise<(path: string) => Readable> {
  const chats = actors('chat', Chat);
  await Promise.all([chats.get('room').say('hello'), kv.set('key', 1)]);
  const streams: Readonly<Record<string, () => AsyncIterable<unknown>>> = {
    '/events': () => chats.events('room'),
    '/state': () => chats.watch('room'),
    '/key': () => kv.watch('key'),
    '/leader': () => leader.observe('election'),
  };
  async function* lines(path: string): AsyncGenerator<string> {
    for await (const event of streams[path]?.() ?? []) yield `${JSON.stringify(event)}\n`;
    yield await kv.update('last', () => 'The store still works.');
  }
  return (path) => Readable.from(lines(path));
}

/** Opens all streams on connections that the client never closes. Each `body` resolves at the end of its response. */
export function subscribeToAll(url: string): Promise<{ readonly body: Promise<string> }[]> {
  const agent = new Agent({ keepAlive: true });
  const subscribe = async (path: string): Promise<{ readonly body: Promise<string> }> => {
    const response = await new Promise<IncomingMessage>((resolve) => get(url + path, { agent }, resolve));
    let text = '';
    response.on('data', (chunk: Buffer) => (text += String(chunk)));
    return { body: finished(response).then(() => text) };
  };
  return Promise.all(['/events', '/state', '/key', '/leader'].map(subscribe));
}
