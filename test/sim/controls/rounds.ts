/** Negative controls for the rules within one configuration: rounds, reads, retries, erasing and purging. */
import { patch } from './control.ts';
import type { Control } from './control.ts';

export const ROUND_CONTROLS: readonly Control[] = [
  {
    name: 'quorum-of-one',
    rule: 'a quorum is a majority',
    replacements: patch('quorum', 'return Math.floor(size / 2) + 1', 'return 1'),
  },
  {
    name: 'fast-by-quorum',
    rule: 'a fast value needs all members',
    replacements: patch(
      'attempt',
      'operation.okCount === config.members.length) {',
      'operation.okCount >= quorumSize(config.size)) {',
    ),
  },
  {
    name: 'unanimous-ignored',
    rule: 'a proposer adopts a fast value that all replies report',
    replacements: patch('quorum', 'return unanimous ?', 'return false ?'),
  },
  {
    name: 'highest-dominates',
    rule: 'a classic acceptance dominates a fast one, regardless of their ballots',
    replacements: [
      {
        module: 'quorum',
        from: 'if (reply.fast) {',
        to: 'if (reply.fast && replies.every((x) => x.fast || isZero(x.acceptedAt))) {',
      },
      {
        module: 'quorum',
        from: 'return { fast: false, acceptedAt: best.acceptedAt',
        to: 'return { fast: best.fast, acceptedAt: best.acceptedAt',
      },
    ],
  },
  {
    name: 'no-promise-check',
    rule: 'an Accept below the promise is refused',
    replacements: patch('acceptor', 'if (isLower(m.ballot, entry.promised))', 'if (false)'),
  },
  {
    name: 'erase-on-one',
    rule: 'an erase needs the observations of a quorum',
    replacements: patch(
      'decide',
      'countObservations(operation.life, replies) < quorumSize(config.size)',
      'countObservations(operation.life, replies) < 1',
    ),
  },
  {
    name: 'read-without-write-back',
    rule: 'a read writes back a value that is not known to be chosen',
    replacements: patch('read', 'return knownChosen(chosen, replies, config) ?', 'return true ?'),
  },
  {
    name: 'fast-known-by-quorum',
    rule: 'a fast value is known to be chosen only when all members report it',
    replacements: patch(
      'quorum',
      'count >= (chosen.fast ? config.members.length : quorumSize(config.size))',
      'count >= quorumSize(config.size)',
    ),
  },
  {
    name: 'retry-forgets-its-ballots',
    rule: 'a retry recognizes its own ballots in the history',
    replacements: patch('decide', 'historyOf(cell).findIndex((h) => isOwnBallot(h, operation))', '-1'),
  },
  {
    name: 'retry-sees-newest-only',
    rule: 'a retry recognizes its own ballots even after later changes',
    replacements: patch(
      'decide',
      'historyOf(cell).findIndex((h) => isOwnBallot(h, operation))',
      'historyOf(cell).slice(0, 1).findIndex((h) => isOwnBallot(h, operation))',
    ),
  },
  {
    name: 'retry-answers-unsealed',
    rule: 'a retry returns without writing only if none of its earlier offers can still be chosen',
    replacements: patch('decide', 'const clear = areOffersSuperseded(offers, chosen);', 'const clear = true;'),
  },
  {
    name: 'no-floor',
    rule: 'an Accept below the low-water mark is refused for an unknown key',
    replacements: [
      {
        module: 'acceptor',
        from: 'if (isLower(m.ballot, acceptor.lowWater))\n            return nack(acceptor, m.ballot, acceptor.lowWater, effects);\n        entry =',
        to: 'entry =',
      },
    ],
  },
  {
    name: 'floor-unknown-to-retries',
    rule: 'a retry ends as unknown if the key was purged after its offer',
    replacements: patch('decide', 'replies.some((reply) => isLower(oldest.ballot, reply.lowWaterBefore))', 'false'),
  },
  {
    name: 'forget-after-quorum',
    rule: 'a key is purged only after all members have accepted the tombstone',
    replacements: patch(
      'attempt',
      'countBits(operation.accepted) === config.members.length',
      'countBits(operation.accepted) >= quorumSize(config.size)',
    ),
  },
  {
    name: 'fast-in-retries',
    rule: 'only the first attempt offers a fast value',
    replacements: patch('attempt', "isFirst && (operation.kind === 'put'", "(operation.kind === 'put'"),
  },
  {
    name: 'no-floor-fast',
    rule: 'a Prepare below the low-water mark is refused for an unknown key',
    replacements: [
      {
        module: 'acceptor',
        from: 'if (at.round < acceptor.lowWater.round)',
        to: 'if (false)',
      },
    ],
  },
  {
    name: 'forgets-any-tombstone',
    rule: 'only the exact tombstone that all members have accepted is purged',
    replacements: patch(
      'acceptor',
      'if (!sameBallot(entry.acceptedAt, m.ballot) || !isLower(entry.promised, m.lowWater))',
      'if (!sameBallot(entry.promised, entry.acceptedAt))',
    ),
  },
  {
    name: 'forgets-over-promise',
    rule: 'a tombstone is purged only if the new low-water mark is above the promise',
    replacements: patch(
      'acceptor',
      'if (!sameBallot(entry.acceptedAt, m.ballot) || !isLower(entry.promised, m.lowWater))',
      'if (!sameBallot(entry.acceptedAt, m.ballot))',
    ),
  },
  {
    name: 'empty-unsealed',
    rule: 'an empty result must be known to be chosen',
    replacements: [
      { module: 'read', from: 'return knownChosen(', to: 'return !chosen.cell.live || knownChosen(' },
      {
        module: 'decide',
        from: 'if (isSettled || (cell === null && clear))',
        to: 'if (isSettled || ((cell === null || !cell.live) && clear))',
      },
    ],
  },
  {
    name: 'cut-ignored',
    rule: 'a retry ends as unknown if its offer may have been dropped from the bounded history',
    replacements: [
      { module: 'change', from: 'HISTORY_MAX = 16', to: 'HISTORY_MAX = 1' },
      { module: 'decide', from: 'mayHaveDropped(cell, oldest.ballot)', to: 'false' },
    ],
  },
  {
    name: 'crowd-ignored',
    rule: 'a retry allows for other proposers having pushed all of its changes out of the history',
    replacements: patch('change', '.size >= HISTORY_MAX - 1', '.size >= HISTORY_MAX'),
  },
  {
    name: 'newer-dropped-first',
    rule: 'the history drops the oldest change of a proposer first',
    replacements: [
      { module: 'change', from: 'history.findLastIndex(({ proposer }, i)', to: 'history.findIndex(({ proposer }, i)' },
      { module: 'change', from: 'at > 1 ? at : -1', to: 'at' },
    ],
  },
  {
    name: 'put-finishes-by-read',
    rule: 'a put that has offered a fast value does not finish with a plain read',
    replacements: [
      {
        module: 'attempt',
        from: "if (operation.kind === 'read' && operation.attempts <=",
        to: "if (operation.kind === 'put' ? operation.attempts === 2 : operation.kind === 'read' && operation.attempts <=",
      },
      {
        module: 'attempt',
        from: "if (decision.kind === 'done') {\n        const result = operation.change(decision.cell",
        to: "if (decision.kind === 'done' && (operation.kind !== 'put' || decision.cell?.live)) {\n        const result = operation.change(decision.cell",
      },
    ],
  },
  {
    name: 'next-by-one-ack',
    rule: 'the next ballot is used only when a quorum promised it with its Accept',
    replacements: [
      {
        module: 'attempt',
        from: 'if (next !== null)\n            rememberPrepared(proposer, key, { next, cell: cell });',
        to: '',
      },
      {
        module: 'attempt',
        from: 'const { key, ballot: b, cell, next } = operation;',
        to:
          'const { key, ballot: b, cell, next } = operation;\n' +
          'if (next !== null && countBits(operation.accepted) === 1) rememberPrepared(proposer, key, { next, cell });',
      },
    ],
  },
  {
    name: 'lifetimes-by-counter',
    rule: 'a lifetime is identified by a ballot, not by a counter per key',
    replacements: patch(
      'change',
      'bindAt(draft.bind, b)',
      'bindAt(draft.bind, { epoch: 1, round: before === null ? 1 : historyOf(before).length + 1, proposer: 1 })',
    ),
  },
  {
    name: 'lifetimes-by-incarnation',
    rule: 'a lifetime is identified by the ballot that set it, not by the incarnation of the key',
    replacements: patch('change', 'bindAt(draft.bind, b)', 'bindAt(draft.bind, created)'),
  },
  {
    name: 'fast-by-three-quarters',
    rule: 'a fast value needs all members, even in a cluster of four',
    replacements: patch(
      'attempt',
      'operation.okCount === config.members.length) {',
      'operation.okCount >= Math.ceil((3 * config.size) / 4)) {',
    ),
  },
  {
    name: 'shared-round',
    rule: 'a Prepare needs a higher round than the acceptance, unless both are fast',
    replacements: patch('acceptor', '(fast && m.fast?.created.round === m.ballot.round ? 0 : 1)', '0'),
  },
  {
    name: 'change-shares-round',
    rule: 'only a put may share the round of a fast acceptance',
    replacements: patch('acceptor', 'm.fast?.created.round === m.ballot.round', 'm.fast !== null'),
  },
  {
    name: 'change-offers-at-prepare',
    rule: 'the fast cell of a change has a ballot of its own',
    replacements: [
      { module: 'attempt', from: "const at = kind === 'put' ?", to: 'const at = true ?' },
      { module: 'attempt', from: "if (kind === 'put')", to: 'if (true)' },
    ],
  },
  {
    name: 'fast-cell-below-floor',
    rule: 'a fast cell is refused below the low-water mark, even if its Prepare is not below it',
    replacements: patch('acceptor', 'if (at.round < acceptor', 'if (m.ballot.round < acceptor'),
  },
  {
    name: 'fast-promises-less',
    rule: 'a member that takes a fast cell promises the ballot of its Prepare',
    replacements: patch('acceptor', 'createEntry(acceptor, m.ballot, fast', 'createEntry(acceptor, at, fast'),
  },
  {
    name: 'any-holder-rules-out-purge',
    rule: 'only a member that holds the first offer shows that the key was not purged',
    replacements: patch('decide', ' && sameBallot(reply.acceptedAt, oldest.ballot)', ''),
  },
  {
    name: 'read-across-forgetting',
    rule: 'a read does not return a value that another member may have purged since',
    replacements: patch('read', 'if (mayBePurged(chosen, replies, config))', 'if (false)'),
  },
];
