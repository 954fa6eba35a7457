/** Negative controls for the rules about epochs, state transfer, configurations and restarts. */
import { patch } from './control.ts';
import type { Control } from './control.ts';

/** An expression for the acceptor's index in the configuration of the request's epoch, or -1 if it is unknown. */
const INDEX_IN_REQUEST_EPOCH =
  '(m.epoch === acceptor.epoch ? acceptor.memberIndex : (acceptor.config?.prev?.members.findIndex((x) => x.name === acceptor.me.name) ?? -1))';

export const EPOCH_CONTROLS: readonly Control[] = [
  {
    name: 'inherited-unpromised',
    rule: 'an Accept promises its next ballot even if the member has inherited its cell',
    replacements: patch('acceptor', 'entry.promised = maxBallot(entry.promised, promised);', ''),
  },
  {
    name: 'no-epoch-check',
    rule: 'requests of another epoch are refused',
    replacements: [
      {
        module: 'acceptor',
        from: 'if (message.epoch !== acceptor.epoch || !acceptor.active) {',
        to: 'if (message.epoch === acceptor.epoch && !acceptor.active) {',
      },
      {
        module: 'acceptor',
        from: "kind: 'accepted', from, epoch,",
        to: `kind: 'accepted', from: ${INDEX_IN_REQUEST_EPOCH}, epoch: m.epoch,`,
      },
      {
        module: 'acceptor',
        from: "{ kind: 'taken', from, epoch,",
        to: `{ kind: 'taken', from: ${INDEX_IN_REQUEST_EPOCH}, epoch: m.epoch,`,
      },
      {
        module: 'acceptor',
        from: "kind: 'promise',\n            from,\n            epoch,",
        to: `kind: 'promise',\n            from: ${INDEX_IN_REQUEST_EPOCH},\n            epoch: m.epoch,`,
      },
    ],
  },
  {
    name: 'round-leads-ballot',
    rule: 'ballots are ordered by epoch first',
    replacements: [
      {
        module: 'ballot',
        from: 'if (a.epoch !== b.epoch)\n        return a.epoch - b.epoch;\n    if (a.round !== b.round)\n        return a.round - b.round;',
        to: 'if (a.round !== b.round)\n        return a.round - b.round;\n    if (a.epoch !== b.epoch)\n        return a.epoch - b.epoch;',
      },
    ],
  },
  {
    name: 'floor-by-round',
    rule: 'a retry compares its offer with the whole low-water mark, because a reset raises only the epoch',
    replacements: patch(
      'decide',
      'isLower(oldest.ballot, reply.lowWaterBefore)',
      'oldest.ballot.round < reply.lowWaterBefore.round',
    ),
  },
  {
    name: 'round-below-acceptance',
    rule: 'a Prepare of a later epoch needs a higher round than the acceptance',
    replacements: patch(
      'acceptor',
      'acceptedAt.round + (fast && m.fast?.created.round === m.ballot.round ? 0 : 1)',
      '0',
    ),
  },
  {
    name: 'round-below-floor',
    rule: 'a Prepare of a later epoch for an unknown key needs the round of the low-water mark',
    replacements: patch('acceptor', 'at.round < acceptor.lowWater.round', 'isLower(at, acceptor.lowWater)'),
  },
  {
    name: 'round-below-floor-before',
    rule: 'a Prepare of a later epoch needs the round of the low-water mark that the entry was created with',
    replacements: patch('acceptor', 'Math.max(lowWaterBefore.round,', 'Math.max(0,'),
  },
  {
    name: 'floor-round-decreases',
    rule: 'a low-water mark keeps its round when it moves to a later epoch',
    replacements: patch('ballot', 'higher.round >= lower.round', 'true'),
  },
  {
    name: 'joiner-votes-blank',
    rule: 'a new member votes only after its state transfer',
    replacements: patch(
      'transfer',
      'acceptor.memberIndex >= 0 && mayVote(config, progress)',
      'acceptor.memberIndex >= 0',
    ),
  },
  {
    name: 'too-few-sources',
    rule: 'a state transfer has r sources',
    replacements: patch('transfer', 'slice(0, transferQuorum(one))', 'slice(0, Math.max(1, transferQuorum(one) - 1))'),
  },
  {
    name: 'too-few-previous-sources',
    rule: 'sources of the previous configuration are counted by the r of that configuration',
    replacements: patch('transfer', 'slice(0, transferQuorum(one))', 'slice(0, transferQuorum(config))'),
  },
  {
    name: 'incomplete-source',
    rule: 'only complete members are sources',
    replacements: patch('transfer', 'isComplete(one, candidate)', 'hasMember(one, candidate.id)'),
  },
  {
    name: 'serves-unsealed',
    rule: 'a source adopts the configuration before it serves',
    shell: ['seal'],
    replacements: [],
  },
  {
    name: 'no-resync',
    rule: 'a step that lowers r requires a state transfer of every member',
    replacements: patch('config', 'transferQuorum(next) < transferQuorum(prev)', 'false'),
  },
  {
    name: 'votes-two-steps-behind',
    rule: 'a member that is still incomplete at the next step stops voting',
    replacements: patch('transfer', 'isComplete(config.prev, member)', 'member.syncedEpoch > 0'),
  },
  {
    name: 'fast-during-transfer',
    rule: 'a member accepts no fast value during its state transfer',
    replacements: [
      ...patch('acceptor', 'acceptor.isComplete ? m.fast : null', 'm.fast'),
      ...patch('acceptor', ' && acceptor.isComplete', ''),
    ],
  },
  {
    name: 'purges-during-transfer',
    rule: 'a member purges no key during its state transfer',
    replacements: patch('acceptor', 'if (!acceptor.isComplete)', 'if (false)'),
  },
  {
    name: 'inherited-over-promise',
    rule: 'an Accept below the promise is refused even if its cell was inherited',
    replacements: patch('acceptor', '|| !isLower(ballot, entry.promised)', '|| true'),
  },
  {
    name: 'merge-overwrites',
    rule: "a state transfer keeps the member's own acceptance if it is newer",
    replacements: patch('transfer', '!isNewest(own, chosen)', 'true'),
  },
  {
    name: 'floor-not-transferred',
    rule: 'a state transfer passes on the highest low-water mark of its sources',
    replacements: patch('transfer', 'maxLowWater(acceptor.lowWater, state.lowWater)', 'acceptor.lowWater'),
  },
  {
    name: 'unlisted-keys-skipped',
    rule: 'a state transfer passes the low-water mark on to local keys that all sources have purged',
    replacements: patch('transfer', 'of ownKeys)', 'of [])'),
  },
  {
    name: 'pre-copy-merged',
    rule: 'a key that has changed since the pre-copy is replaced, because it may have been purged',
    shell: ['replace-keys'],
    replacements: [],
  },
  {
    name: 'inherited-counts',
    rule: 'reads count only acceptances of the current epoch',
    replacements: patch(
      'quorum',
      'if (reply.acceptedEpoch === config.epoch && chosen.acceptedAt.epoch === config.epoch)',
      'if (true)',
    ),
  },
  {
    name: 'votes-in-lost-epoch',
    rule: 'a member never votes again in the epoch in which it lost its tables',
    shell: ['lost-epoch'],
    replacements: [],
  },
  {
    name: 'restart-forgets-retries',
    rule: 'an operation that began before all state was lost ends as unknown when it is retried',
    replacements: patch('transfer', 'lowWaterAfterLoss(config.resetEpoch)', 'ZERO'),
  },
];
