/** `quorate status` in Postgres and Redis mode, which have instances instead of voters. */
import { counted } from '../../membership/list-names.ts';
import { isRestoreIncomplete } from '../../node/restored.ts';
import { askInstances, type InstanceReport } from './ask-instances.ts';
import type { StatusCommand } from './commands.ts';
import { EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printJson, printLines } from './print.ts';

export function runInstancesCommand(command: StatusCommand): Promise<number> {
  return withGuest(command, async (guest) => {
    const [isRestoring, buckets] = [await isRestoreIncomplete(guest.node, true), await guest.buckets()];
    const { backend, cluster: namespace, nonVoters, hasQuorum, waits } = await guest.status();
    const instances = await askInstances(guest.node.scheduler, nonVoters);
    const problems = [
      ...waits,
      ...(instances.length === 0 ? ['No instance is running, so messages, timers and schedules wait.'] : []),
      ...(isRestoring ? ['A restore is incomplete. If it is no longer running, run it again with the same file.'] : []),
      ...instances.flatMap(({ node, answer }) =>
        answer === null ? `${node} has a lease, but does not answer.` : answer.waits.map((wait) => `${node}: ${wait}`),
      ),
    ];
    if (command.json) printJson({ backend, namespace, hasQuorum, buckets, instances, problems });
    else
      printLines([
        `[${backend}:${hasQuorum ? 'available' : 'unavailable'}] namespace ${namespace}, ${counted(instances.length, 'instance', 'instances')}`,
        ...instances.map(describeInstance),
        `buckets: ${buckets.join(', ')}`,
        ...(problems.length === 0 ? ['healthy'] : problems.map((text) => `warning: ${text}`)),
      ]);
    return EXIT_CODES.ok.code;
  });
}

function describeInstance({ node, answer }: InstanceReport): string {
  if (answer === null) return `instance ${node}`;
  const kinds = Object.values(answer.links);
  const count = (kind: string): number => kinds.filter((one) => one === kind).length;
  return `instance ${node}: pid ${answer.osPid}, since ${answer.startedAt}, links: ${count('direct')} direct, ${count('relay')} by relay`;
}
