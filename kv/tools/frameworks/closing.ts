/** Keeps the responses that stream a watch or events from blocking a server that closes. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server } from 'node:http';
import { closeStreams } from '../../calls/streams.ts';
import type { Quorate } from '../../node/quorate.ts';

const RESPONSE_FINISHED = 'http.server.response.finish';

/** Called before the framework waits for its open requests. They can still use the node. */
export function beginClosing({ node }: Quorate): void {
  if (node.isStopping) return;
  closeStreams(node.scheduler);
  // `server.close()` only closes the connections that are idle at that moment. A response that ends later would leave
  // its connection open for the keep-alive timeout, which is 72 s in Fastify.
  const onFinished = (message: unknown): void => {
    const { server } = message as { readonly server: Partial<Server> };
    if (server.listening === false) node.scheduler.env.yieldTurn(() => server.closeIdleConnections?.());
  };
  subscribe(RESPONSE_FINISHED, onFinished);
  node.afterStop(() => unsubscribe(RESPONSE_FINISHED, onFinished));
}
