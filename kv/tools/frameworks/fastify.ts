/** `quorate/fastify`: a plugin that ties a node to the lifecycle of a Fastify application. */
import type {} from 'fastify';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import type { Quorate } from '../../node/quorate.ts';
import { startQuorate } from '../start.ts';
import { beginClosing } from './closing.ts';

// The compiler ignores this in a project without Fastify.
declare module 'fastify' {
  interface FastifyInstance {
    readonly quorate: Quorate;
  }
}

/** The part of a `FastifyInstance` that the plugin uses. */
export interface FastifyApp {
  /** Adds a property to the Fastify instance. */
  decorate(name: string, value: unknown): unknown;
  /** Registers a function that runs when the Fastify instance closes. */
  addHook(name: 'onClose', hook: () => Promise<void>): unknown;
  /** Registers a function that runs before the Fastify instance waits for its open requests. */
  addHook(name: 'preClose', hook: () => Promise<void>): unknown;
}

/**
 * A Fastify plugin that starts a node with the options of `startQuorate` and provides it as `app.quorate`. The
 * registration fails with the errors of `startQuorate`. `app.close()` shuts the node down after the open requests have
 * been answered. It ends watches and event streams after 2 s, so that a response that streams them ends too.
 */
export const fastifyQuorate: (app: FastifyApp, options: QuorateOptions) => Promise<void> = Object.assign(
  async (app: FastifyApp, options: QuorateOptions) => {
    const quorate = await startQuorate(options);
    app.addHook('preClose', async () => beginClosing(quorate));
    app.addHook('onClose', () => quorate.stop());
    app.decorate('quorate', quorate);
  },
  // Without `skip-override`, Fastify would show the decoration only to the plugin itself.
  { [Symbol.for('skip-override')]: true, [Symbol.for('plugin-meta')]: { name: 'quorate' } },
);
