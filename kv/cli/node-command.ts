/**
 * `quorate node N`: starts a node, then runs the code that was given, or piped in, or typed; without any of these it
 * serves until SIGINT or SIGTERM. Every way out stops the node.
 */
import { once } from 'node:events';
import { fstatSync } from 'node:fs';
import { realEnv } from '../../runtime/env.ts';
import { stringOf } from '../../runtime/errors.ts';
import { writeOrLose } from '../../runtime/log.ts';
import { Evaluator } from './evaluator.ts';
import { EXIT_CODES } from './exit-codes.ts';
import type { NodeCommand } from './commands.ts';
import { jsonLine } from './print.ts';
import { exitCodeOf } from './program-group.ts';
import { describeEvaluation } from './reply.ts';
import type { Session, SessionEvents } from './session.ts';
import { createJsonOutput, createTextOutput, runCode, runPiped } from './shell.ts';
import type { Evaluate } from './shell.ts';
import { runTerminal } from './terminal.ts';
import type { OnShow } from './terminal.ts';

export type StartSession = (command: NodeCommand, events: SessionEvents) => Promise<Session>;

/** So long the timers and loops of given code outlast a node that a signal has stopped. */
const LEFT_BEHIND_MS = 1000;

export async function runNodeCommand(command: NodeCommand, startSession: StartSession): Promise<number> {
  const stopping = new AbortController();
  let show = (line: string): void => writeOrLose(`${line}\n`);
  const tell = (event: string, fields: object, line: string): void => {
    if (command.json) writeOrLose(jsonLine({ event, ...fields }), process.stdout);
    else show(line);
  };
  const onSignal = (signal: NodeJS.Signals): void => stopping.abort(signal);
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal);
  let session: Session | null = null;
  try {
    session = await startSession(command, {
      onNews: (text) => tell('news', { text }, text),
    });
    const { name } = session;
    tell('started', { name }, `${name} has started`);
    // a rolling restart goes by this word
    session.ready().then(
      () => tell('ready', { name }, `${name} is ready`),
      () => undefined, // it was stopped before
    );
    return await serve(command, session, stopping.signal, (terminal) => (show = terminal));
  } finally {
    await session?.stop();
    process.off('SIGINT', onSignal).off('SIGTERM', onSignal);
    if (stopping.signal.aborted) realEnv.setTimer(LEFT_BEHIND_MS, exitWhenWritten, true);
  }
}

function exitWhenWritten(): void {
  process.stdout.write('', () => process.stderr.write('', () => process.exit()));
}

/** Resolves to the exit code. */
async function serve(command: NodeCommand, session: Session, signal: AbortSignal, onShow: OnShow): Promise<number> {
  const { stdin, stdout } = process;
  const { ok, failed } = EXIT_CODES;
  // a node that only serves has done its work; given code has not
  let isAtWork = command.code !== undefined;
  const aborted = (signal.aborted ? Promise.resolve() : once(signal, 'abort')).then(() =>
    isAtWork ? exitCodeOf(signal.reason as NodeJS.Signals) : ok.code,
  );
  if (signal.aborted) return aborted;
  if (command.repl ?? (command.code === undefined && stdin.isTTY && stdout.isTTY)) {
    await runTerminal({ session, input: stdin, output: stdout, signal, onShow });
    return ok.code;
  }
  if (command.code === undefined && (command.repl === false || !hasPipedInput())) return aborted;
  const given = runGiven(command, session, signal, (is) => (isAtWork = is));
  return Promise.race([given.then((isWell) => (isWell ? ok : failed).code), aborted]);
}

/** Runs the code of the arguments, or else of the standard input. True when none threw. */
async function runGiven(
  command: NodeCommand,
  session: Session,
  signal: AbortSignal,
  onWork: (isAtWork: boolean) => void,
): Promise<boolean> {
  const { stdin, stdout, stderr } = process;
  const evaluator = new Evaluator({
    bindings: session.bindings,
    runInside: (fn) => session.runInside(fn),
    onStrayError: (error) => void stderr.write(`error in code that had returned: ${stringOf(error)}\n`),
  });
  const colors = !command.json && stdout.isTTY;
  // the input is read meanwhile: a line that waits is work not done
  const waited = session.waitForQuorum(command.waitMs);
  const evaluate: Evaluate = async (code) => {
    onWork(true);
    await waited;
    signal.throwIfAborted();
    const evaluation = await evaluator.evaluate(code);
    onWork(false);
    return describeEvaluation(evaluation, colors);
  };
  const output = command.json ? createJsonOutput(stdout) : createTextOutput(stdout, stderr);
  try {
    const { code, json: mayBeQuoted } = command;
    const ran =
      code === undefined ? runPiped(evaluate, stdin, { output, signal, mayBeQuoted }) : runCode(evaluate, code, output);
    const [isWell] = await Promise.all([ran, waited]);
    return isWell;
  } finally {
    evaluator.close();
  }
}

/** Whether somebody stands behind the standard input; a terminal without REPL and /dev/null are nobody. */
function hasPipedInput(): boolean {
  try {
    const stat = fstatSync(0);
    return stat.isFIFO() || stat.isFile() || stat.isSocket();
  } catch {
    return false;
  }
}
