/**
 * Decides when this node starts, finishes and cancels a state transfer (PROTOCOL.md, 7.4 to 7.9). The transfer itself
 * is in transfer-client.ts.
 */
import { sameMember } from '../paxos/quorum.ts';
import { isReset, selectSources, transferQuorum } from '../paxos/transfer.ts';
import { withoutTables } from '../storage/hard-state.ts';
import type { NodeStatus } from './messages.ts';
import type { Roster } from './roster.ts';
import {
  backOff,
  ownProposal,
  rosterOf,
  type Context,
  type State,
  type Transfer,
  type TransferEvent,
} from './state.ts';

const RETRY_MS = 200;
const RETRY_MS_MAX = 5000;

export function driveTransfer(state: State, context: Context): void {
  const roster = rosterOf(state);
  if (roster === null) return;
  if (state.transfer !== null && !continueTransfer(state, state.transfer, roster, context)) {
    state.transfer = null;
    context.effects.push({ kind: 'cancelTransfer' });
  }
  if (state.transfer !== null || state.isOpening) return;
  if (hasUselessDamage(state, roster)) discardTables(state, context);
  else if (context.nowMs >= state.backoffs.transfer.retryAtMs) beginTransfer(state, roster, context);
}

export function onTransferEvent(state: State, event: TransferEvent, context: Context): void {
  const { transfer, backoffs } = state;
  if (transfer?.id !== event.id) return;
  switch (event.kind) {
    case 'transferProgress':
      transfer.copiedKeys = event.copiedKeys;
      return;
    case 'transferCopied':
      transfer.phase = 'copied';
      return;
    case 'transferFailed':
      state.transfer = null;
      // A single failure is normal when a source restarts or the configuration changes.
      if (backoffs.transfer.failures > 0)
        context.effects.push({ kind: 'log', event: { code: 'transfer_failed', detail: event.detail } });
      return backOff(backoffs.transfer, context, RETRY_MS, RETRY_MS_MAX);
    case 'transferDone':
      state.hard = { ...state.hard, syncedEpoch: transfer.epoch };
      state.transfer = null;
      state.hasPartialCopy = false;
      backoffs.transfer.failures = 0;
      context.effects.push({ kind: 'removeOldTables' });
  }
}

const isJoining = (state: State): boolean => ownProposal(state)?.copiesFirst === true;

const isBehind = (state: State, roster: Roster): boolean => roster.standingOf(state.hard) === 'behind';

/** A former member would report its damaged tables forever, although the cluster no longer needs them repaired. */
function hasUselessDamage({ trouble, hard }: State, roster: Roster): boolean {
  if (trouble?.kind !== 'damaged' || roster.standingOf(hard) !== null) return false;
  return roster.nodesThatAre('complete').length >= transferQuorum(roster.config);
}

function discardTables(state: State, { effects }: Context): void {
  Object.assign(state, { hard: withoutTables(state.hard), isOpening: true });
  effects.push({ kind: 'openTables' });
}

function beginTransfer(state: State, roster: Roster, context: Context): void {
  const { config } = roster;
  const joins = isJoining(state);
  if (!joins && !isBehind(state, roster)) return;
  const sources = selectSources(
    config,
    possibleSources(roster).filter(({ epoch }) => epoch === config.epoch),
  );
  if (sources === null) return;
  // Keys may have been purged without this node while it was not a member. Its old entries would bring them back.
  const mustBeEmpty = joins || (state.hard.syncedEpoch === 0 && !isReset(config));
  if (mustBeEmpty && (state.hard.syncedEpoch > 0 || state.hasPartialCopy || state.trouble !== null))
    return discardTables(state, context);
  const id = ++state.transfersStarted;
  state.transfer = { id, phase: joins ? 'bulk' : 'sealed', epoch: config.epoch, sources, copiedKeys: 0 };
  state.hasPartialCopy = true;
  context.effects.push({ kind: 'startTransfer', transfer: { ...state.transfer }, config });
}

/** Returns the healthy nodes, with those that are shutting down last. */
function possibleSources({ healthy }: Roster): NodeStatus[] {
  return healthy.sort((a, b) => Number(a.isStopping) - Number(b.isStopping));
}

/** Advances the transfer to its next phase if possible. Returns false if the transfer must be canceled. */
function continueTransfer(state: State, transfer: Transfer, roster: Roster, { effects }: Context): boolean {
  const { config } = roster;
  if (state.trouble !== null) return false;
  if (transfer.phase === 'bulk') return transfer.epoch === config.epoch && isJoining(state);
  if (transfer.phase === 'sealed') return transfer.epoch === config.epoch;
  if (!isBehind(state, roster)) return isJoining(state) || state.round !== null;
  const sources = roster.healthy.filter((node) => transfer.sources.some((source) => sameMember(source, node)));
  if (sources.length < transfer.sources.length || selectSources(config, sources) === null) return false;
  if (sources.some(({ epoch }) => epoch !== config.epoch)) return true;
  Object.assign(transfer, { phase: 'sealed', epoch: config.epoch });
  effects.push({ kind: 'finishTransfer', config });
  return true;
}
