/**
 * Everything that supervisors/ and kv/ use from the runtime beyond its public API. Those layers import public names
 * from index.ts or erlang/index.ts and all other names from this file, which scripts/tidy.ts enforces. The package
 * does not export this file.
 */

// Environment, errors, logging and general utilities
export { logChannel, subscribe, subscribeToLog } from './channels.ts';
export { describeCopies } from './copies.ts';
export { afterTurn, realEnv, refuseNextTurn, repeat, sleep } from './env.ts';
export {
  BadArgumentError,
  errorFactory,
  messageOf,
  NotSendableError,
  renderError,
  runtimeError,
  stringOf,
  WireError,
  type ConditionWithCode,
  type ErrorFactory,
  type ErrorFields,
  type ErrorTable,
  toPlainError,
  type PlainError,
} from './errors.ts';
export { Fifo, FifoSet } from './fifo.ts';
export { isFileAt, isOverQuota, makeDirectory, openDirectory, syncDirectory } from './files.ts';
export { HEAP_BYTES_MAX } from './heap.ts';
export { io, type IoFile } from './io/io.ts';
export { importHttp } from './imports.ts';
export { interruptible } from './interruptible.ts';
export { invalidArgument, invalidType } from './invalid-argument.ts';
export { knownEvent, notifyListeners } from './listeners.ts';
export { error, info, logTextOf, warn, type EventOf, type LogTable } from './log-table.ts';
export { formatLine, logLine, stderrLogger, writeLog, writeOrLose, type LogLine } from './log.ts';
export { suggestOption } from './nearest-option.ts';
export { abortWith, onAbort, signalOption, withAnyOf } from './on-abort.ts';
export { plainLines, plainText } from './plain-text.ts';
export { addTo, removeFrom } from './sets.ts';
export { showFileError, showPath } from './show-path.ts';
export { SteadyMap } from './steady-map.ts';

// Terms: the values that processes can send
export { ATOM_CHARACTERS_MAX, canBeName, nameAtom } from './term/atom.ts';
export { copyInner, copyTerm, isSendable } from './term/copy.ts';
export { describeValue, textOf } from './term/describe-value.ts';
export { describeTerm, showSafely } from './term/describe.ts';
export { equalTerms } from './term/equal.ts';
export { fitError } from './term/error-fields.ts';
export { normalizeReason, mayBeThreadEnd } from './term/exit-reason.ts';
export { addExplanation, explainReason, nameOf, type Explained, type Explanation } from './term/explain.ts';
export { isPlain, kindOf } from './term/kind.ts';
export { setField } from './term/set-field.ts';
export { HASHED_CHARACTERS_MAX, shortened, termKey } from './term/map-keys.ts';
export { NodeLocal } from './term/node-local.ts';
export { makePid, placeholderPid, pidCount, pidThread, samePid } from './term/pid.ts';
export { sameRef } from './term/ref.ts';
export { assertSendable, largestPath } from './term/sendable.ts';
export { tuple2, tuple3, tupleOf } from './term/tuple.ts';

// Encoding and decoding of terms
export { OWN_ATOMS } from './codec/atom-budget.ts';
export { KEY_COST } from './codec/byte-reader.ts';
export { TOO_LARGE, type ByteWriter } from './codec/byte-writer.ts';
export { canonicalKey, decodeCanonicalKey } from './codec/canonical.ts';
export { FrameParser } from './codec/frame.ts';
export { readLatin1, writeLatin1 } from './codec/latin1.ts';
export { TermReader } from './codec/term-reader.ts';
export { TermWriter } from './codec/term-writer.ts';
export { decodeTerm, encodeTerm, hasTooManyPatterns, termToText, textToTerm } from './codec/terms.ts';

// Sockets and TLS
export { tcpTransport } from './transport/tcp.ts';
export {
  LOCALLY_BLOCKED,
  WILDCARD_HOSTS,
  isLoopback,
  isOutOfDescriptors,
  NO_EVENTS,
  type Address,
  type CloseReason,
  type Connection,
  type ConnectionEvents,
} from './transport/transport.ts';
export type { LinkKind, Relay } from './transport/relay.ts';
export type { NodeThread } from './thread/node-thread.ts';

// Node names and discovery
export { listenWhenFree } from './dist/address-reuse.ts';
export { isUnresponsive } from './dist/epmd-client.ts';
export { hostOf, parseNodeName } from './dist/node-name.ts';

// Process internals, for behaviors and store servers
export {
  assertFlags,
  assertKnown,
  assertOptions,
  assertTimeout,
  withoutUndefined,
  hasFields,
  type OptionNames,
} from './process/assert-options.ts';
export { currentSelf, isThenable, runAs, runOutside } from './process/context.ts';
export { isCleanExit, type ServerInfo } from './process/crash.ts';
export { createDeadError, ProcessError, reasonOf, stackLines } from './process/exit.ts';
export { unwrapSelf } from './process/targets.ts';
export { assertAlive, neverResume, withTurnBudget, flushTo, innerOf } from './process/internal-self.ts';
export {
  aliasOf,
  requestRefOf,
  createDown,
  DOWN,
  GEN_CALL,
  GEN_CAST,
  isReplyTo,
  isCast,
  isFrom,
} from './process/message.ts';
export { reserveNames } from './process/names.ts';
export { REQUEST_MONITOR, type ProcessState, type LocalProcess } from './process/process-state.ts';
export { retriedOnNoproc, truncateReason } from './process/reason-limit.ts';
export type { MailMark } from './process/receiver.ts';
export { runProcess } from './process/run.ts';
export type { Scheduler } from './process/scheduler.ts';
export type { Timer } from './process/timers.ts';
export {
  traceHooks,
  keepTraceContext,
  sendTraced,
  setTraceHooks,
  type TraceHooks,
  type TraceStep,
} from './process/tracing.ts';

// The node and its options
export {
  findScheduler,
  hasStopped,
  noNode,
  currentEnv,
  runningScheduler,
  scheduler,
  withScheduler,
} from './node/default-scheduler.ts';
export { assertFreeDescriptors, asSystemLimit } from './node/file-descriptors.ts';
export { LogLimit } from './node/log-limit.ts';
export { createEpmd } from './node/open-directory.ts';
export { assertHost, assertNodeOptions, NODE_OPTIONS } from './node/options.ts';
export {
  addressInName,
  hasMachineTag,
  isOnOtherMachine,
  isTransientName,
  machineTag,
  nameOfAddress,
} from './dist/port-names.ts';
