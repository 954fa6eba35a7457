/**
 * Rules of rounds, reads, retries, erasing and forgetting, switched off one by one: what holds within one
 * configuration.
 */
import { one } from './control.ts';
import type { Control } from './control.ts';

export const ROUND_CONTROLS: readonly Control[] = [
  {
    name: 'fast-by-quorum',
    rule: 'a fast value needs all members',
    seeds: { scenario: 'one-configuration', most: 100 },
    replacements: one(
      'attempt',
      'operation.okCount === config.members.length) {',
      'operation.okCount >= quorumSize(config.size)) {',
    ),
  },
  {
    name: 'unanimous-ignored',
    rule: 'choice honours a unanimous fast value',
    seeds: { scenario: 'one-configuration', most: 100 },
    replacements: one('quorum', 'return unanimous ?', 'return false ?'),
  },
  {
    name: 'highest-dominates',
    rule: 'classic dominates fast, whatever the ballots',
    seeds: { scenario: 'one-configuration', most: 300 },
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
    seeds: { scenario: 'one-configuration', most: 100 },
    replacements: one('acceptor', 'if (isLower(m.ballot, entry.promised))', 'if (false)'),
  },
  {
    name: 'erase-on-one',
    rule: 'an erase needs the observations of a quorum',
    seeds: { scenario: 'one-configuration', most: 100 },
    replacements: one(
      'decide',
      'countObservations(operation.life, replies) < quorumSize(config.size)',
      'countObservations(operation.life, replies) < 1',
    ),
  },
  {
    name: 'read-without-write-back',
    rule: 'a read writes back what is not known chosen',
    seeds: { scenario: 'one-configuration', most: 300 },
    replacements: one('read', 'return knownChosen(chosen, replies, config) ?', 'return true ?'),
  },
  {
    name: 'fast-known-by-quorum',
    rule: 'a fast value is known chosen by all members, not by a quorum',
    seeds: { scenario: 'one-configuration', most: 300 },
    replacements: one(
      'quorum',
      'count >= (chosen.fast ? config.members.length : quorumSize(config.size))',
      'count >= quorumSize(config.size)',
    ),
  },
  {
    name: 'retry-forgets-its-ballots',
    rule: 'a retry recognises its ballots in the history',
    seeds: { scenario: 'one-configuration', most: 100 },
    replacements: one('decide', 'historyOf(cell).findIndex((h) => isMine(h, operation))', '-1'),
  },
  {
    name: 'retry-sees-newest-only',
    rule: 'a retry recognises its ballots below later changes too',
    seeds: { scenario: 'one-configuration', most: 300 },
    replacements: one(
      'decide',
      'historyOf(cell).findIndex((h) => isMine(h, operation))',
      'historyOf(cell).slice(0, 1).findIndex((h) => isMine(h, operation))',
    ),
  },
  {
    name: 'retry-answers-unsealed',
    rule: 'a retry answers without writing only when nothing of its own can still win',
    replacements: one('decide', 'const clear = isClear(offers, chosen);', 'const clear = true;'),
  },
  {
    name: 'no-floor',
    rule: 'ballots below the floor are refused for unknown keys (Accept)',
    seeds: { scenario: 'one-configuration', most: 1000 },
    replacements: [
      {
        module: 'acceptor',
        from: 'if (isLower(m.ballot, acceptor.floor))\n            return nack(acceptor, m.ballot, acceptor.floor, effects);\n        entry =',
        to: 'entry =',
      },
    ],
  },
  {
    name: 'floor-unknown-to-retries',
    rule: 'a retry that meets a forgotten key answers unknown',
    seeds: { scenario: 'one-configuration', most: 1500 },
    replacements: one('decide', 'replies.some((reply) => isLower(oldest.ballot, reply.floorBefore))', 'false'),
  },
  {
    name: 'forget-after-quorum',
    rule: 'a key is forgotten only after all members accepted the tombstone',
    seeds: { scenario: 'one-configuration', most: 1000 },
    replacements: one(
      'attempt',
      'countBits(operation.accepted) === config.members.length',
      'countBits(operation.accepted) >= quorumSize(config.size)',
    ),
  },
  {
    name: 'fast-in-retries',
    rule: 'a fast value goes only with the first attempt',
    replacements: one('attempt', "if (isFirst && operation.kind === 'put'", "if (operation.kind === 'put'"),
  },
  {
    name: 'no-floor-fast',
    rule: 'ballots below the floor are refused for unknown keys (Prepare)',
    seeds: { scenario: 'one-configuration', most: 1000 },
    replacements: [
      {
        module: 'acceptor',
        from: 'if (m.ballot.round < acceptor.floor.round)',
        to: 'if (false)',
      },
    ],
  },
  {
    name: 'forgets-any-tombstone',
    rule: 'only the exact tombstone that all members accepted is forgotten',
    replacements: one(
      'acceptor',
      'if (!sameBallot(entry.acceptedAt, m.ballot) || !sameBallot(entry.promised, entry.acceptedAt))',
      'if (!sameBallot(entry.promised, entry.acceptedAt))',
    ),
  },
  {
    name: 'forgets-over-promise',
    rule: 'a tombstone is forgotten only when nothing newer is promised',
    replacements: one(
      'acceptor',
      'if (!sameBallot(entry.acceptedAt, m.ballot) || !sameBallot(entry.promised, entry.acceptedAt))',
      'if (!sameBallot(entry.acceptedAt, m.ballot))',
    ),
  },
  {
    name: 'empty-unsealed',
    rule: 'an empty result must be known chosen',
    seeds: { scenario: 'forgetting', most: 300 },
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
    rule: 'a retry that the bounded history does not reach back to answers unknown',
    seeds: { scenario: 'losing/c6p2k2', most: 1000 },
    replacements: [
      { module: 'change', from: 'HISTORY_MAX = 16', to: 'HISTORY_MAX = 1' },
      { module: 'decide', from: 'if (cell !== null && mayHaveDropped(cell, oldest.ballot))', to: 'if (false)' },
    ],
  },
  {
    name: 'crowd-ignored',
    rule: 'among many proposers the history may have dropped all changes of one',
    seeds: { scenario: 'losing/c6p2k2', most: 1000 },
    replacements: [
      { module: 'change', from: 'HISTORY_MAX = 16', to: 'HISTORY_MAX = 2' },
      { module: 'change', from: '.size >= HISTORY_MAX - 1', to: '.size >= HISTORY_MAX' },
    ],
  },
  {
    name: 'newer-dropped-first',
    rule: 'of the changes of one proposer the history drops the oldest first',
    seeds: { scenario: 'losing/c6p2k2', most: 1000 },
    replacements: [
      { module: 'change', from: 'HISTORY_MAX = 16', to: 'HISTORY_MAX = 3' },
      { module: 'change', from: 'history.findLastIndex(({ proposer }, i)', to: 'history.findIndex(({ proposer }, i)' },
      { module: 'change', from: 'at > 1 ? at : -1', to: 'at' },
    ],
  },
  {
    name: 'put-finishes-by-read',
    rule: 'a put that went fast does not finish by a plain read',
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
    rule: 'lifetimes are named by ballots, not by a counter per key',
    seeds: { scenario: 'lifetimes', most: 100 },
    replacements: one(
      'change',
      'bindAt(draft.bind, b)',
      'bindAt(draft.bind, { epoch: 1, round: before === null ? 1 : historyOf(before).length + 1, proposer: 1 })',
    ),
  },
  {
    name: 'lifetimes-by-incarnation',
    rule: 'a lifetime is named by the ballot that set it, not by the incarnation that has it',
    replacements: one('change', 'bindAt(draft.bind, b)', 'bindAt(draft.bind, created)'),
  },
  {
    name: 'fast-by-three-quarters',
    rule: 'a fast value needs all members, also of four',
    seeds: { scenario: 'lifetimes', most: 100 },
    replacements: one(
      'attempt',
      'operation.okCount === config.members.length) {',
      'operation.okCount >= Math.ceil((3 * config.size) / 4)) {',
    ),
  },
  {
    name: 'shared-round',
    rule: 'a Prepare needs a higher round than the acceptance, unless both are fast',
    replacements: one('acceptor', '(fast && m.fast !== null ? 0 : 1)', '0'),
  },
  {
    name: 'read-across-forgetting',
    rule: 'a read does not answer what a member that knows nothing may have forgotten since',
    replacements: one('read', 'if (mayBeForgotten(chosen, replies, config))', 'if (false)'),
  },
];
