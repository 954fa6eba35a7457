/** The commands that call the cluster service of a running node: `status`, `resize`, `replace` and `force-reset`. */
import { realEnv } from '../../../runtime/internal.ts';
import type { ClusterRequest } from '../../membership/state.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import { atAnyMember, demand, findPartitions, startAsking, statusAt, type Asking } from './asking.ts';
import type { AskCommand, ReplaceCommand } from './commands.ts';
import { EXIT_CODES } from './exit-codes.ts';
import { printJson, printLines, tell } from './print.ts';
import { describeStatus } from './status-text.ts';

const FORCE_MS = 10_000;
const POLL_MS = 2000;

export async function runAskCommand(command: AskCommand): Promise<number> {
  const asking = await startAsking(command);
  try {
    const asked = requestOf(command);
    if (command.command === 'replace') tellIfReplaced(command, await statusAt(asking));
    const status = await (asked === null ? statusAt(asking) : carryOut(asking, asked.request, asked.timeoutMs));
    if (command.json) printJson(status);
    else printLines(describeStatus(status, asked === null ? await findPartitions(asking, status) : []));
    if (command.command === 'force-reset' && !command.json)
      printLines([`The cluster size is now ${status.clusterSize}. To grow it again, run quorate resize N.`]);
    return EXIT_CODES.ok.code;
  } finally {
    await asking.stop();
  }
}

/** Sends a membership request, and resolves to the status after the change. */
function carryOut(first: Asking, request: ClusterRequest, timeoutMs: number): Promise<ClusterStatus> {
  let until: number | undefined;
  const attempt = async (asking: Asking): Promise<ClusterStatus> => {
    const now = Math.floor(realEnv.now());
    until ??= now + timeoutMs;
    await demand(asking, request, Math.max(0, until - now)).finally(tellWaits(asking));
    return statusAt(asking);
  };
  // These requests keep the contacted node as a voter, so they cannot be retried at another member.
  const isForOne = request.kind === 'force' || (request.kind === 'resize' && request.clusterSize === 1);
  return isForOne ? attempt(first) : atAnyMember(first, attempt);
}

/** Prints new conditions until the returned function is called, as the operator may have to start or stop a node. */
function tellWaits(asking: Asking): () => void {
  let told: readonly string[] = [];
  let isOver = false;
  const poll = async (): Promise<void> => {
    // If the node is lost, the request itself reports that.
    const { waits } = await statusAt(asking).catch(() => ({ waits: told }));
    if (isOver) return;
    for (const text of waits) if (!told.includes(text)) tell(text);
    told = waits;
    timer = realEnv.setTimer(POLL_MS, () => void poll());
  };
  let timer = realEnv.setTimer(POLL_MS, () => void poll());
  return () => {
    isOver = true;
    timer.cancel();
  };
}

/**
 * A completed replacement succeeds again so that it can be retried. Swapped arguments look the same, so this prints a
 * hint.
 */
function tellIfReplaced({ leaving, joining }: ReplaceCommand, { members }: ClusterStatus): void {
  if (members.includes(leaving) || !members.includes(joining)) return;
  tell(`${joining} is already a voter. To replace it instead, run quorate replace ${joining} ${leaving}`);
}

function requestOf(command: AskCommand): { readonly request: ClusterRequest; readonly timeoutMs: number } | null {
  switch (command.command) {
    case 'status':
      return null;
    case 'resize':
      return { request: { kind: 'resize', clusterSize: command.clusterSize }, timeoutMs: command.waitMs };
    case 'replace': {
      const { leaving, joining } = command;
      return { request: { kind: 'replaceMember', leaving, joining }, timeoutMs: command.waitMs };
    }
    case 'force-reset': {
      const { cluster, members } = command;
      return { request: { kind: 'force', cluster, members }, timeoutMs: FORCE_MS };
    }
  }
}
