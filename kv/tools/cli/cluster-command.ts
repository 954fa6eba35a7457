/** The commands that call the cluster service of a running node: `status`, `resize`, `replace` and `force-reset`. */
import { realEnv } from '../../../runtime/internal.ts';
import { refusal } from '../../membership/error-messages.ts';
import { backendOf } from '../../node/modes/external.ts';
import type { ClusterRequest } from '../../membership/state.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import { askInstances } from './ask-instances.ts';
import { atAnyMember, sendRequest, findPartitions, connectToCluster, statusAt, type Connection } from './connection.ts';
import type { ClusterCommand, ReplaceCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { runInstancesCommand } from './instances-command.ts';
import { printJson, printLines, printNotice } from './print.ts';
import { describeStatus } from './status-text.ts';
import { externalOptionsOf, stoppedDirectoryOf } from './target.ts';

const FORCE_MS = 10_000;
const POLL_MS = 2000;

export async function runClusterCommand(command: ClusterCommand): Promise<number> {
  const external = externalOptionsOf(command);
  if (external !== null && command.command === 'status') return runInstancesCommand(command);
  if (external !== null)
    throw new CommandError('usage', refusal('no_voters', { backend: backendOf(external).kind }).message);
  const stopped = await stoppedDirectoryOf(command, false);
  if (stopped !== null)
    throw new CommandError('unreachable', `No running node answers, because no instance uses ${stopped}.`);
  const connection = await connectToCluster(command);
  try {
    const asked = requestOf(command);
    if (command.command === 'replace') warnIfReplaced(command, await statusAt(connection));
    const status = await (asked === null
      ? statusAt(connection)
      : changeMembership(connection, asked.request, asked.timeoutMs));
    if (command.json) printJson(status);
    else printLines(describeStatus(status, asked === null ? await findWarnings(connection, status) : []));
    if (command.command === 'resize' && status.clusterSize < command.clusterSize)
      printNotice(`The cluster grows to ${command.clusterSize} voters as you start the new nodes.`);
    if (command.command === 'force-reset' && !command.json)
      printLines([`The cluster size is now ${status.clusterSize}. To grow it again, run quorate resize N.`]);
    return EXIT_CODES.ok.code;
  } finally {
    await connection.stop();
  }
}

/** Resolves to the problems that the cluster's status lacks: broken connections, and those of the asked node itself. */
async function findWarnings(connection: Connection, status: ClusterStatus): Promise<string[]> {
  const asked = status.waits.length === 0 ? await askInstances(connection.node.scheduler, [connection.name]) : [];
  return [...(await findPartitions(connection, status)), ...asked.flatMap(({ answer }) => answer?.waits ?? [])];
}

/** Sends a membership request, and resolves to the status after the change. */
function changeMembership(first: Connection, request: ClusterRequest, timeoutMs: number): Promise<ClusterStatus> {
  let until: number | undefined;
  const attempt = async (connection: Connection): Promise<ClusterStatus> => {
    const now = Math.floor(realEnv.now());
    until ??= now + timeoutMs;
    await sendRequest(connection, request, Math.max(0, until - now)).finally(printConditions(connection));
    return statusAt(connection);
  };
  // These requests keep the contacted node as a voter, so they cannot be retried at another member.
  const isPinned = request.kind === 'force' || (request.kind === 'resize' && request.clusterSize === 1);
  return isPinned ? attempt(first) : atAnyMember(first, attempt);
}

/** Prints new conditions until the returned function is called, as the operator may have to start or stop a node. */
function printConditions(connection: Connection): () => void {
  let printed: readonly string[] = [];
  let isStopped = false;
  const poll = async (): Promise<void> => {
    // If the node is lost, the request itself reports that.
    const { waits } = await statusAt(connection).catch(() => ({ waits: printed }));
    if (isStopped) return;
    for (const text of waits) if (!printed.includes(text)) printNotice(text);
    printed = waits;
    timer = realEnv.setTimer(POLL_MS, () => void poll());
  };
  let timer = realEnv.setTimer(POLL_MS, () => void poll());
  return () => {
    isStopped = true;
    timer.cancel();
  };
}

/**
 * Prints a hint if the replacement has already happened. The command then succeeds so that it can be retried, but the
 * user may have swapped the arguments.
 */
function warnIfReplaced({ leaving, joining }: ReplaceCommand, { members }: ClusterStatus): void {
  if (members.includes(leaving) || !members.includes(joining)) return;
  printNotice(`${joining} is already a voter. To replace it instead, run quorate replace ${joining} ${leaving}`);
}

function requestOf(command: ClusterCommand): { readonly request: ClusterRequest; readonly timeoutMs: number } | null {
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
