/** Negative controls of durable actors. Each one breaks a rule of PROTOCOL.md, 11. */
import type { ClusterControl } from './controls.ts';

function control(name: string, rule: string, scenario: string, [file, from, to]: Patch): ClusterControl {
  const replacements = [{ module: `kv/actors/${file}`, from, to }];
  return { name, rule, scenario: `cluster/actors/${scenario}`, seedsMax: 60, replacements };
}

type Patch = readonly [file: string, from: string, to: string];

export const ACTOR_CONTROLS: readonly ClusterControl[] = [
  control('replies-before-write', 'an actor replies after its write is durable', 'postgres', [
    'activation',
    'const wasWoken = this.#wasWoken;',
    `for (const { call, answer } of started.slice(0, count)) this.#host.reply(call, answer);
     const wasWoken = this.#wasWoken;`,
  ]),
  control('ownership-unchecked', 'an actor is written only if no other activation has claimed it', 'postgres', [
    'ownership',
    'this.#swap(this.#register, this.#version, stored)',
    `registersAt(this.#host.at).read(this.#register)
       .then((found) => this.#swap(this.#register, found?.version ?? 0, stored))`,
  ]),
  control('claims-from-member', 'an actor is claimed only if its owner has released it or has left', 'faults', [
    'ownership',
    'await members.isAlive(owner)',
    'false',
  ]),
  control('reads-without-lease', 'an actor replies only while its lease is valid', 'takeovers', [
    'activation',
    'const { at, hold } = this.#host;',
    'const { at } = this.#host, hold = { remainingMs: () => 1 };',
  ]),
  control('results-not-stored', 'an actor stores the result of a call with the state', 'postgres', [
    'activation',
    'this.#record.results.add(call, outcome);',
    '',
  ]),
  control('wakeups-not-adopted', 'hosts adopt the wake-ups of a host that has left', 'postgres', [
    'wakeups',
    'this.#host.isResponsibleFor(key)',
    'false',
  ]),
];
