/** Commands that ask the cluster's process of a running node: `status`, `resize`, `replace`, `force-reset`. */
import { realEnv } from '../../runtime/index.ts';
import type { ClusterRequest } from '../membership/state.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { counted } from '../server/list-names.ts';
import { atAnyMember, demand, findCuts, startAsking, statusAt, type Asking } from './asking.ts';
import type { AskCommand, ReplaceCommand } from './commands.ts';
import { EXIT_CODES } from './exit-codes.ts';
import { printJson, printLines, tell } from './print.ts';
import { describeStatus } from './status-text.ts';

const FORCE_MS = 10_000;
const LOOK_MS = 2000;

export async function runAskCommand(command: AskCommand): Promise<number> {
  const asking = await startAsking(command);
  try {
    const asked = requestOf(command);
    if (command.command === 'replace') tellIfReplaced(command, await statusAt(asking));
    const status = await (asked === null ? statusAt(asking) : carryOut(asking, asked.request, asked.timeoutMs));
    if (command.json) printJson(status);
    else printLines(describeStatus(status, asked === null ? await findCuts(asking, status) : []));
    if (command.command === 'force-reset' && !command.json)
      printLines([
        `it has ${counted(status.clusterSize, 'seat', 'seats')} now: if it had more, quorate resize <seats> gives them back`,
      ]);
    return EXIT_CODES.ok.code;
  } finally {
    await asking.stop();
  }
}

/** Resolves with the status afterwards. */
function carryOut(first: Asking, request: ClusterRequest, timeoutMs: number): Promise<ClusterStatus> {
  let until: number | undefined;
  const attempt = async (asking: Asking): Promise<ClusterStatus> => {
    const now = Math.floor(realEnv.now());
    until ??= now + timeoutMs;
    await demand(asking, request, Math.max(0, until - now)).finally(tellWaits(asking));
    return statusAt(asking);
  };
  // there it matters who is asked: that node stays
  const isForOne = request.kind === 'force' || (request.kind === 'resize' && request.clusterSize === 1);
  return isForOne ? attempt(first) : atAnyMember(first, attempt);
}

/** It may be the operator who is waited for, to start or stop a node. Gives the function that ends the telling. */
function tellWaits(asking: Asking): () => void {
  let told: readonly string[] = [];
  let isOver = false;
  const look = async (): Promise<void> => {
    // of a node that is lost the request itself tells
    const { waits } = await statusAt(asking).catch(() => ({ waits: told }));
    if (isOver) return;
    for (const text of waits) if (!told.includes(text)) tell(text);
    told = waits;
    timer = realEnv.setTimer(LOOK_MS, () => void look());
  };
  let timer = realEnv.setTimer(LOOK_MS, () => void look());
  return () => {
    isOver = true;
    timer.cancel();
  };
}

/** That counts as done, so that it can be asked again; but it is also how names look that were mixed up. */
function tellIfReplaced({ leaving, joining }: ReplaceCommand, { members }: ClusterStatus): void {
  if (members.includes(leaving) || !members.includes(joining)) return;
  tell(
    `no seat changes hands: ${joining} has one already, and ${leaving} has none. ` +
      `If ${joining} is the one that shall leave: quorate replace ${joining} ${leaving}`,
  );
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
