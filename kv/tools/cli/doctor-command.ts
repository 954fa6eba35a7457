/** `quorate doctor` checks a deployment with the settings that the application would use. */
import { hasCode, LocalNode, QuorateError } from '../../../runtime/index.ts';
import { savedVariables } from '../../../runtime/environment.ts';
import { hostOf, logTextOf, plainLines } from '../../../runtime/internal.ts';
import { NODE_LOG } from '../../node/log-messages.ts';
import { findMisspellings } from '../../node/misspellings.ts';
import { backendOf, planExternal } from '../../node/modes/external.ts';
import { lastingLocalDirectory } from '../../node/modes/local-directory.ts';
import { assertOutlivesRelease } from '../../node/modes/releases.ts';
import { selectMode } from '../../node/modes/select.ts';
import { findSurroundings } from '../../node/modes/surroundings.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import { isRestoreIncomplete } from '../../node/restored.ts';
import { readSettings, tlsOf, VARIABLES } from '../../node/settings.ts';
import { userDataDirectory } from '../../storage/default-directory.ts';
import { checkDisk } from '../doctor/disk.ts';
import { checkClock, checkEncryption, error, ok, warning, type Finding } from '../doctor/finding.ts';
import { checkPostgres } from '../doctor/postgres.ts';
import { checkRedis } from '../doctor/redis.ts';
import { askInstances, type InstanceReport } from './ask-instances.ts';
import type { DoctorCommand } from './commands.ts';
import { connectToCluster, findPartitions, statusAt } from './connection.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printJson, printLines } from './print.ts';
import { problemsOf } from './status-text.ts';
import { externalOptionsOf } from './target.ts';

type Report = (...findings: readonly Finding[]) => void;

export async function runDoctorCommand(command: DoctorCommand): Promise<number> {
  const findings: Finding[] = [];
  const report: Report = (...found) => {
    findings.push(...found);
    if (!command.json)
      printLines(
        found.flatMap(({ level, check, message }) =>
          `${level.padEnd(7)} ${check}: ${plainLines(message, Infinity)}`.split('\n'),
        ),
      );
  };
  for (const { variable, suggestion } of findMisspellings(savedVariables(), VARIABLES))
    report(warning('mode', logTextOf(NODE_LOG, { code: 'unknown_variable', variable, suggestion })));
  try {
    const external = externalOptionsOf(command);
    await (external === null ? checkVoters(command, report) : checkBackend(command, external, report));
  } catch (cause) {
    if (!(cause instanceof QuorateError) || hasCode(cause, 'usage')) throw cause;
    report(error(hasCode(cause, 'badarg') ? 'mode' : 'store', cause.message));
  }
  if (command.json) printJson(findings);
  return (findings.some(({ level }) => level === 'error') ? EXIT_CODES.failed : EXIT_CODES.ok).code;
}

async function checkBackend(command: DoctorCommand, options: QuorateOptions, report: Report): Promise<void> {
  await planExternal(options);
  const [backend, namespace] = [backendOf(options), options.namespace ?? 'default'];
  report(ok('mode', `The store is the namespace ${namespace} on ${backend.kind}.`));
  const node = await LocalNode.start({ threads: 0, logger: false });
  const load = (name: string, exported = 'default'): Promise<unknown> =>
    node.scheduler.spawner.loadExport(name, exported, 'doctor');
  const findings = await (
    backend.kind === 'postgres'
      ? checkPostgres(backend.settings, { load, namespace })
      : checkRedis(backend.urls, { load, namespace })
  ).finally(() => node.stop());
  report(...findings);
  if (findings.some(({ level, check }) => level === 'error' && check !== 'persistence')) return;
  await withGuest(command, async (guest) => {
    if (await isRestoreIncomplete(guest.node, true))
      report(error('store', 'A restore is incomplete. If it is no longer running, run it again with the same file.'));
    const instances = await askInstances(guest.node.scheduler, (await guest.status()).nonVoters);
    report(
      ...(instances.length === 0
        ? [ok('store', 'The store answers. No instance is running.')]
        : instances.flatMap(checkInstance)),
      ...checkWaits(instances, []),
    );
  }).catch((cause: unknown) => {
    const condition = (cause as QuorateError).details?.['condition'];
    if (condition !== 'store_missing' && condition !== 'store_outdated') throw cause;
    report(warning('store', (cause as Error).message));
  });
}

/** The reasons why instances are not healthy, except those that have been reported. */
function checkWaits(instances: readonly InstanceReport[], reported: readonly string[]): Finding[] {
  return instances.flatMap(({ node, answer }) =>
    (answer?.waits ?? [])
      .filter((wait) => !reported.includes(wait))
      .map((wait) => warning('store', `${node}: ${wait}`)),
  );
}

function checkInstance({ node, answer }: InstanceReport): Finding[] {
  if (answer === null)
    return [
      warning(
        'reachability',
        `${node} does not answer. If it is running, give this command its cookie and its TLS settings.`,
      ),
    ];
  const relayed = Object.values(answer.links).filter((kind) => kind === 'relay').length;
  return [
    ok(
      'reachability',
      `${node} answers${relayed === 0 ? '' : `, and reaches ${relayed} of the instances through the relay`}.`,
    ),
    checkClock(node, answer.clockAheadMs),
  ];
}

async function checkVoters(command: DoctorCommand, report: Report): Promise<void> {
  const { name, peers, dataDir, isLocal } = command;
  const given = { ...(isLocal && { local: true }), ...(dataDir !== undefined && { dataDir }) };
  const isRemote = (name ?? peers) !== undefined;
  const { options } = readSettings(given, process.env);
  const surroundings = findSurroundings(process.env);
  const mode = isRemote ? 'peers' : selectMode(options, surroundings);
  const directory =
    options.dataDir ?? (mode === 'local' ? lastingLocalDirectory(null, surroundings.deployed) : userDataDirectory());
  if (!isRemote) assertOutlivesRelease(directory, process.cwd());
  report(ok('mode', mode === 'local' ? `Local mode keeps the data in ${directory}.` : 'The voters agree by Paxos.'));
  if (!isRemote || dataDir !== undefined) report(await checkDisk(directory));
  const connection = await connectToCluster(command).catch((cause: unknown) => {
    if (!(cause instanceof CommandError)) throw cause;
    const isStopped = mode === 'local' && cause.exit === 'unreachable';
    report(isStopped ? ok('reachability', 'No instance is running.') : error('reachability', cause.message));
  });
  if (connection === undefined) return;
  try {
    const status = await statusAt(connection);
    const problems = problemsOf(status, await findPartitions(connection, status));
    const remedy = 'set QUORATE_TLS_CERT, _KEY and _CA on all nodes';
    report(
      checkEncryption(connection.name, hostOf(connection.name), tlsOf(process.env).tls !== undefined, remedy),
      ...problems.waits.map((text) => (status.hasQuorum ? warning : error)('store', text)),
      ...problems.warnings.map((text) => warning('replication', text)),
    );
    const instances = await askInstances(connection.node.scheduler, [...status.members, ...status.nonVoters]);
    report(...instances.flatMap(checkInstance), ...checkWaits(instances, status.waits));
  } finally {
    await connection.stop();
  }
}
