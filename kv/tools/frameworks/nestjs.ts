/** `quorate/nestjs`: a module that runs a node, and a decorator that makes a `@Cron` method run once per tick. */
import { invalidArgument } from '../../coordination/error-messages.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import type { Quorate } from '../../node/quorate.ts';
import { startQuorate } from '../start.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { claimTick } from './claim-tick.ts';
import { beginClosing } from './closing.ts';
import { latestTick, type CronMetadata } from './nestjs-ticks.ts';

/** The injection token of the running node: `@Inject(QUORATE) quorate: Quorate`. */
export const QUORATE: unique symbol = Symbol.for('quorate');

/** The part of Nest's `DynamicModule` that `forRoot` returns. */
export interface QuorateDynamicModule {
  module: typeof QuorateModule;
  global: true;
  /** The provider of `QUORATE`, and the provider that stops the node on shutdown. */
  providers: {
    provide: symbol;
    inject?: symbol[];
    /** Creates the provided value. */
    useFactory: (quorate: Quorate) => unknown;
  }[];
  exports: symbol[];
}

/** A global Nest module that runs a quorate node. Import `QuorateModule.forRoot(options)` in the root module. */
export class QuorateModule {
  /**
   * Starts a node with the options of `startQuorate` and provides it to all modules as `QUORATE`. The node shuts down
   * in `onApplicationShutdown`, after Nest has stopped its cron jobs and closed its server. Watches and event
   * streams end 2 s after Nest has begun to close the server, so that a response that streams them ends too.
   */
  static forRoot(options: QuorateOptions = {}): QuorateDynamicModule {
    const shutdownHook = (quorate: Quorate): object => ({
      beforeApplicationShutdown: () => beginClosing(quorate),
      onApplicationShutdown: () => quorate.stop(),
    });
    return {
      module: QuorateModule,
      global: true,
      providers: [
        { provide: QUORATE, useFactory: () => startQuorate(options) },
        { provide: Symbol('quorate shutdown'), inject: [QUORATE], useFactory: shutdownHook },
      ],
      exports: [QUORATE],
    };
  }
}

/** What the `reflect-metadata` package, which Nest loads, adds to `Reflect`. */
interface Metadata {
  getMetadataKeys(target: object): unknown[];
  getMetadata(key: unknown, target: object): unknown;
  defineMetadata(key: unknown, value: unknown, target: object): void;
}

type Method = (this: object, ...args: unknown[]) => unknown;

const metadata = Reflect as unknown as Metadata;
const CLAIM_TIMEOUT_MS = 30_000;

/**
 * Makes a `@Cron` method run on one instance per tick. It may be placed above or below `@Cron`. The job is identified
 * by the `name` option of `@Cron`, or else by the names of the class and the method.
 *
 * A tick runs at most once. It waits up to 30 s for a quorum, and is then skipped with a `timeout` error. Calls from
 * the application's own code always run.
 */
export function OncePerTick(): MethodDecorator {
  return (prototype, key, descriptor: PropertyDescriptor) => {
    const method = descriptor.value as Method;
    async function runIfClaimed(instance: object, args: unknown[]): Promise<unknown> {
      // `@Cron` may be applied after this decorator, so its options are read from the finished method.
      const cron = metadata.getMetadata('SCHEDULE_CRON_OPTIONS', Reflect.get(prototype, key) as Method);
      const methodName = `${instance.constructor.name}.${String(key)}`;
      if (cron === undefined) throw invalidArgument('OncePerTick', methodName, 'a method with @Cron');
      const { name = methodName } = cron as CronMetadata;
      const tickMs = latestTick(cron as CronMetadata, currentScheduler().env.systemTime());
      return (await claimTick(name, tickMs, CLAIM_TIMEOUT_MS)) ? method.apply(instance, args) : undefined;
    }
    const wrapper: Method = function (...args) {
      return isFromScheduler(args) ? runIfClaimed(this, args) : method.apply(this, args);
    };
    // Nest attaches metadata to the function, so the decorators that were applied before would be lost.
    for (const name of metadata.getMetadataKeys(method))
      metadata.defineMetadata(name, metadata.getMetadata(name, method), wrapper);
    descriptor.value = wrapper;
  };
}

/** The `cron` package passes its `onComplete` callback to every tick, and Nest leaves that callback undefined. */
function isFromScheduler(args: readonly unknown[]): boolean {
  return args.length === 1 && args[0] === undefined;
}
