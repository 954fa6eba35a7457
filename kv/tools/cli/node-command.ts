/**
 * `quorate node N` starts a node, and runs code from `--eval`, from a pipe or from a REPL. Without code, the node runs
 * until SIGINT or SIGTERM. The node is stopped on every exit path.
 */
import { once } from 'node:events';
import { fstatSync } from 'node:fs';
import { PassThrough, type Readable } from 'node:stream';
import {
  describeValue,
  formatLine,
  logLine,
  plainLines,
  realEnv,
  stringOf,
  writeOrLose,
  type LogLine,
} from '../../../runtime/internal.ts';
import { Evaluator, type Evaluation } from './evaluator.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import type { NodeCommand } from './commands.ts';
import { jsonLine } from './print.ts';
import { exitCodeOf } from './process-group.ts';
import { createJsonOutput, createTextOutput, describeEvaluation, runCode, runPiped, type Evaluate } from './script.ts';
import type { Session, SessionEvents } from './session.ts';
import { runTerminal } from './repl.ts';
import type { OnShow } from './repl.ts';
import { NODE_LOG } from '../../node/log-messages.ts';

export type StartSession = (command: NodeCommand, events: SessionEvents) => Promise<Session>;

interface Work extends NodeCommand {
  /** The code of `--eval`, or else the piped input. */
  readonly given: string | Readable | null;
}

/** After a signal has stopped the node, timers of the user's code can keep the OS process alive for this long. */
const LEFT_BEHIND_MS = 1000;

export async function runNodeCommand(command: NodeCommand, startSession: StartSession): Promise<number> {
  const stopping = new AbortController();
  let show = (line: string): void => writeOrLose(`${line}\n`);
  const print = (event: string, line: LogLine): void => {
    const [level, text, fields] = line;
    const time = new Date(realEnv.systemTime());
    if (command.json)
      writeOrLose(jsonLine({ event, time: time.toISOString(), level, ...fields, text }), process.stdout);
    else show(formatLine(time.getTime(), line));
  };
  const onSignal = (signal: NodeJS.Signals): void => stopping.abort(signal);
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal);
  const given = scriptOf(command);
  let session: Session | null = null;
  try {
    // The node can still be refused for its cookie after it has logged its start, so that line waits for the session.
    const started: LogLine[] = [];
    session = await startSession(command, {
      onLog: (...line) => void (line[2].code === 'node_started' ? started.push(line) : print('log', line)),
    });
    for (const line of started) print('started', line);
    const node = session.name;
    // A rolling restart waits for this line.
    session.ready().then(
      () => print('ready', logLine(NODE_LOG, node, { code: 'node_ready', node })),
      () => undefined, // The node was stopped before it became ready.
    );
    return await serve({ ...command, given }, session, stopping.signal, (terminal) => (show = terminal));
  } finally {
    await session?.stop();
    if (given instanceof PassThrough) process.stdin.unpipe(given).pause();
    process.off('SIGINT', onSignal).off('SIGTERM', onSignal);
    if (stopping.signal.aborted) realEnv.setTimer(LEFT_BEHIND_MS, exitWhenWritten, true);
  }
}

/**
 * Returns the code to run: the argument of `--eval`, or piped input. A pipe is read from the start, so that the exit
 * code after a signal can reflect whether code was left to run.
 */
function scriptOf({ code, repl }: NodeCommand): Work['given'] {
  if (code !== undefined || repl !== undefined || !hasPipedInput()) return code ?? null;
  const input = new PassThrough().on('error', () => undefined); // `runPiped` reports the error.
  // `pipeline` would close file descriptor 0, and libuv aborts if that number is later reused for one of its own.
  return process.stdin.on('error', (error) => input.destroy(error)).pipe(input);
}

function exitWhenWritten(): void {
  process.stdout.write('', () => process.stderr.write('', () => process.exit()));
}

/** Resolves to the exit code. */
async function serve(command: Work, session: Session, signal: AbortSignal, onShow: OnShow): Promise<number> {
  const { stdin, stdout } = process;
  const { ok, failed } = EXIT_CODES;
  // A signal is the normal way to stop a node, so it fails the command only if code is running or left to run.
  let isEvaluating = false;
  const { given } = command;
  const hasPendingCode = (): boolean => isEvaluating || typeof given === 'string' || (given?.readableLength ?? 0) > 0;
  const aborted = (signal.aborted ? Promise.resolve() : once(signal, 'abort')).then(() =>
    hasPendingCode() ? exitCodeOf(signal.reason as NodeJS.Signals) : ok.code,
  );
  if (signal.aborted) return aborted;
  if (command.repl ?? (command.code === undefined && stdin.isTTY && stdout.isTTY)) {
    await runTerminal({ session, input: stdin, output: stdout, signal, onShow });
    return ok.code;
  }
  if (given === null) return aborted;
  await Promise.race([session.waitForQuorum(command.waitMs), aborted]);
  if (signal.aborted) return aborted;
  const ran = runScript({ given, json: command.json }, session, signal, (is) => (isEvaluating = is));
  return Promise.race([ran.then((isOk) => (isOk ? ok : failed).code), aborted]);
}

/** Resolves to true if neither the code nor any of its timers threw. */
async function runScript(
  { given, json }: { given: string | Readable; json: boolean },
  session: Session,
  signal: AbortSignal,
  onWork: (isEvaluating: boolean) => void,
): Promise<boolean> {
  const { stdout, stderr } = process;
  let strays = 0;
  let abortLine: (() => void) | undefined;
  const evaluator = new Evaluator({
    bindings: session.bindings,
    runInside: (fn) => session.runInside(fn),
    onStrayError: (error) => {
      strays += 1;
      stderr.write(`Uncaught asynchronous error: ${plainLines(stringOf(error))}\n`);
      // The running line may be waiting for the work that failed. The run is aborted, so that later lines cannot
      // overtake it.
      abortLine?.();
    },
  });
  const colors = !json && stdout.isTTY;
  const evaluate: Evaluate = async (code) => {
    signal.throwIfAborted();
    onWork(true);
    const evaluation = await new Promise<Evaluation>((resolve, reject) => {
      abortLine = () =>
        reject(new CommandError('failed', `Aborted ${describeValue(code.trim())}. The remaining lines were not run.`));
      void evaluator.evaluate(code).then(resolve);
    });
    onWork(false);
    return describeEvaluation(evaluation, colors);
  };
  const output = json ? createJsonOutput(stdout) : createTextOutput(stdout, stderr);
  try {
    const ran =
      typeof given === 'string'
        ? runCode(evaluate, given, output)
        : runPiped(evaluate, given, { output, signal, mayBeQuoted: json });
    return (await ran) && strays === 0;
  } finally {
    evaluator.close();
  }
}

/** Whether stdin is a pipe, a file or a socket, as opposed to a terminal or /dev/null. */
function hasPipedInput(): boolean {
  try {
    const stat = fstatSync(0);
    return stat.isFIFO() || stat.isFile() || stat.isSocket();
  } catch {
    return false;
  }
}
