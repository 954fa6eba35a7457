/**
 * Which processes of a thread have a relation to another thread or node: a superset by place, so that a loss is told to
 * those it concerns without looking at all.
 */
import type { Atom } from '../../term/atom.ts';
import type { Pid } from '../../term/pid.ts';
import type { Places } from '../home.ts';
import { ELSEWHERE } from '../place.ts';
import type { ProcessState } from '../process-state.ts';

/** A thread's number, or a node. */
export type Place = number | Atom;

export class Faraway {
  readonly #places: Places;
  readonly #related = new Map<Place, Set<ProcessState>>();

  constructor(places: Places) {
    this.#places = places;
  }

  /** The process has a link or monitor to `pid`, or is linked to or monitored by it. */
  add(self: ProcessState, pid: Pid): void {
    const place = this.#places.locate(pid);
    if (place === ELSEWHERE) this.addPlace(self, pid.nodeAtom);
    else if (place !== this.#places.thread) this.addPlace(self, place);
  }

  addPlace(self: ProcessState, place: Place): void {
    let related = this.#related.get(place);
    if (related === undefined) {
      related = new Set();
      this.#related.set(place, related);
    }
    related.add(self);
    self.tracked = true;
  }

  /** Those of a place that is lost; they are forgotten. */
  take(place: Place): Iterable<ProcessState> {
    const related = this.#related.get(place) ?? [];
    this.#related.delete(place);
    return related;
  }

  forget(self: ProcessState): void {
    for (const related of this.#related.values()) related.delete(self);
  }

  isAt(pid: Pid, place: Place): boolean {
    const where = this.#places.locate(pid);
    return typeof place === 'number' ? where === place : where === ELSEWHERE && pid.nodeAtom === place;
  }
}
