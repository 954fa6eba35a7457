/** The contract of `Registers` on a simulated cluster of three voters and one non-voting node. */
import { PaxosRegisters } from '../../../kv/backends/paxos.ts';
import type { Registers } from '../../../kv/backends/registers.ts';
import { LOCK_BUCKET } from '../../../kv/coordination/lock-server/messages.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import { withWorld } from '../kit/lease-world.ts';
import { describeContract, type WithStore } from './contract.ts';

function onNodes([a, b, c]: [number, number, number], connect: (at: Scheduler) => Registers): WithStore {
  return (check) =>
    withWorld({ nodes: 4 }, (world) => {
      const clientOn = (node: number): Registers => connect(world.quorate(node).node.scheduler);
      const sleep = (ms: number): Promise<void> => new Promise((resolve) => world.clockwork.after(ms, resolve));
      let disruptions = 0;
      // Delayed messages arrive after their operation has timed out, and those of a broken connection never arrive.
      const disrupt = async (): Promise<void> => {
        const node = [a, b, c][disruptions++ % 3] as number;
        world.isolate(node);
        await sleep(700);
        if (disruptions > 3) world.disconnect(node);
        world.network.heal();
        await sleep(disruptions > 3 ? 2500 : 100);
      };
      return world.finish(check({ clients: [clientOn(a), clientOn(b), clientOn(c)], sleep, disrupt }));
    });
}

const direct = (at: Scheduler): Registers => new PaxosRegisters(at, LOCK_BUCKET);

describeContract('PaxosRegisters on a voter', onNodes([1, 2, 3], direct));
describeContract('PaxosRegisters on a non-voting node', onNodes([4, 1, 2], direct));
describeContract('the registers behind the lock server', onNodes([1, 4, 2], registersAt));
