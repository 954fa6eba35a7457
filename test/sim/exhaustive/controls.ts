/**
 * The negative controls of the exhaustive checker, each with the scenario that catches it. Most of them are shared with
 * the scripts (../controls). A rule outside the cores is disabled by a flag of the model.
 */
import { findControl } from '../controls/index.ts';
import { patch } from '../controls/control.ts';
import type { Replacement } from '../cores.ts';

export interface ExhaustiveControl {
  readonly name: string;
  readonly rule: string;
  /** The scenario that finds the violation. */
  readonly scenario: string;
  readonly replacements: readonly Replacement[];
  readonly servesUnsealed?: boolean;
  readonly arrivesTwice?: boolean;
}

const CAUGHT_IN: readonly (readonly [scenario: string, controls: readonly string[]])[] = [
  ['put-put', ['fast-by-quorum', 'unanimous-ignored', 'highest-dominates']],
  ['put-change', ['no-promise-check']],
  ['put-erase', ['erase-on-one']],
  ['classic-read-read', ['read-without-write-back']],
  ['put-read-read', ['fast-known-by-quorum']],
  ['change-retry', ['retry-forgets-its-ballots']],
  ['create-over-value', ['change-offers-at-prepare']],
  ['extend-read', ['retry-answers-unsealed']],
  ['next-ballot', ['next-by-one-ack']],
  ['erase-read-read', ['empty-unsealed']],
  ['erase-retry', ['retry-sees-newest-only', 'cut-ignored']],
  ['forget-retry', ['floor-unknown-to-retries', 'no-floor', 'no-floor-fast', 'fast-in-retries']],
  ['erase-forget-change', ['forget-after-quorum']],
  ['forget-promised', ['forgets-over-promise']],
  ['two-lives', ['forgets-any-tombstone']],
  ['forget-read', ['read-across-forgetting']],
  ['late-end', ['lifetimes-by-counter']],
  ['late-fast-value', ['put-finishes-by-read']],
  ['four-members', ['fast-by-three-quarters']],
  ['replace', ['no-epoch-check', 'joiner-votes-blank', 'too-few-sources', 'serves-unsealed']],
  ['low-rounds', ['round-leads-ballot']],
  ['low-versions', ['round-below-acceptance']],
  ['inherited-read', ['inherited-counts']],
  ['remove-put', ['fast-during-transfer', 'merge-overwrites']],
  ['remove-purge', ['purges-during-transfer']],
  ['three-two-one', ['no-resync', 'votes-two-steps-behind', 'too-few-previous-sources']],
  ['skipped-decrease', ['incomplete-source']],
  ['restart-retry', ['restart-forgets-retries', 'floor-by-round']],
];

function shared(name: string, scenario: string): ExhaustiveControl {
  const control = findControl(name);
  if (control === undefined) throw new Error(`Unknown control '${name}'.`);
  const { rule, replacements, shell = [] } = control;
  return { name, rule, scenario, replacements, servesUnsealed: shell.includes('seal') };
}

export const EXHAUSTIVE_CONTROLS: readonly ExhaustiveControl[] = [
  ...CAUGHT_IN.flatMap(([scenario, names]) => names.map((name) => shared(name, scenario))),
  {
    name: 'empty-read-unsealed',
    rule: 'a plain read returns an empty result only if the tombstone is known to be chosen',
    scenario: 'erase-read-read',
    replacements: patch('read', 'return knownChosen(', 'return !chosen.cell.live || knownChosen('),
  },
  {
    name: 'refused-copies',
    rule: 'a retry trusts the refusals of all members only if requests are never duplicated',
    scenario: 'refusals',
    replacements: [],
    arrivesTwice: true,
  },
];

export function findExhaustiveControl(name: string): ExhaustiveControl | undefined {
  return EXHAUSTIVE_CONTROLS.find((control) => control.name === name);
}
