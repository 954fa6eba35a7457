/** Replaces an actor's class within a test, as a deploy does. */
import { Actor, actors, type ActorClass, type Actors } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { TYPE } from './kit.ts';

type Deploy = <A extends Actor>(Class: ActorClass<A>) => Promise<Actors<A>>;

/** Runs the test on one node. `deploy` lets all actors fall asleep, and replaces their class. */
export function simulateDeploys(body: (deploy: Deploy) => Promise<void>): Promise<void> {
  const deploy: Deploy = async (Class) => (await sleep(1000), actors(TYPE, Class, { idleMs: 200 }));
  return simulate({ nodes: 1, storage: 'memory' }, ({ nodes: [n1] }) => n1.run(() => body(deploy)));
}

interface Having extends Actor {
  state: Record<string, unknown>;
  read(): unknown;
  assign(fields: object): void;
  remove(name: string): void;
}

/** A class with this initial state. */
export function having(initial: () => Record<string, unknown>): new () => Having {
  return class extends Actor {
    state = initial();

    read(): unknown {
      return this.state;
    }

    assign(fields: object): void {
      Object.assign(this.state, fields);
    }

    remove(name: string): void {
      delete this.state[name];
    }
  };
}
