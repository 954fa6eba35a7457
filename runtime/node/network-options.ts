/** What the thread with the connections is told of the options of its node. */
import type { NetworkOptions } from '../thread/control.ts';
import type { NodeOptions } from './options.ts';
import { defaultListenHost } from './reach.ts';

const DEFAULT_SILENCE_MS = 5000;
/** Where one thread does everything, a program that computes is as silent as one that stands still. */
const ONE_THREAD_SILENCE_MS = 15_000;
const DEFAULT_TICKTIME_MS = 60_000;

export function silenceMsOf({ silenceMs, threads, netTicktimeMs = DEFAULT_TICKTIME_MS }: NodeOptions): number {
  return silenceMs ?? Math.min(threads === 0 ? ONE_THREAD_SILENCE_MS : DEFAULT_SILENCE_MS, netTicktimeMs);
}

export function networkOptions(
  node: Pick<NetworkOptions, 'nodeName' | 'creation' | 'admission'>,
  options: NodeOptions,
): Omit<NetworkOptions, 'tls'> {
  const { cookie = '', hidden = true, listen = {}, netTicktimeMs = DEFAULT_TICKTIME_MS } = options;
  return {
    ...node,
    cookie,
    hidden,
    listen: { host: listen.host ?? defaultListenHost(options), port: listen.port ?? 0 },
    epmd: options.epmd ?? null,
    netTicktimeMs,
    silenceMs: silenceMsOf(options),
    limits: options.limits ?? {},
    keepFloats: options.keepFloats ?? false,
  };
}
