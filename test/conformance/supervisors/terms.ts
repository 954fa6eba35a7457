/** Converts between terms and the JSON notation of the supervisor kit. */
import { Atom, atom } from '../../../runtime/term/atom.ts';
import { NodeLocal } from '../../../runtime/term/node-local.ts';
import { Float, isStruct } from '../../../runtime/term/opaque.ts';
import { isPid, type Pid } from '../../../runtime/term/pid.ts';
import { isRef } from '../../../runtime/term/ref.ts';
import { isTuple, tuple } from '../../../runtime/term/tuple.ts';

export type Json = null | number | string | boolean | Json[] | { [key: string]: Json };

/** Resolves the names in a scenario. */
export interface TermNames {
  pidOf(name: string): Pid | undefined;
  /** Resolves a placeholder atom such as `$self`. */
  substitute?(name: string): { term: unknown } | undefined;
}

export interface PidNames extends TermNames {
  nameOf(pid: Pid): string;
  /** Returns a stable name for an atom that differs between runs. */
  atomName?(shown: Atom): string;
}

export function termOf(json: Json | undefined, names: TermNames): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return json.map((item) => termOf(item, names));
  if (typeof json['a'] === 'string') {
    const replaced = names.substitute?.(json['a']);
    return replaced === undefined ? atom(json['a']) : replaced.term;
  }
  if (Array.isArray(json['t'])) return tuple(...json['t'].map((item) => termOf(item, names)));
  if (typeof json['pid'] === 'string') return names.pidOf(json['pid']);
  if (Array.isArray(json['m'])) {
    return new Map((json['m'] as [Json, Json][]).map(([key, value]) => [termOf(key, names), termOf(value, names)]));
  }
  throw new TypeError(`not a term of the kit: ${JSON.stringify(json)}`);
}

/** Like `termOf`, for the fields in which a plain string stands for an atom. */
export function atomOrTermOf(json: Json | undefined, names: TermNames): unknown {
  return typeof json === 'string' ? atom(json) : termOf(json, names);
}

export function jsonOf(term: unknown, names: PidNames): Json {
  if (term instanceof Atom) return { a: names.atomName?.(term) ?? term.name };
  if (term === undefined || typeof term === 'boolean') return { a: String(term) };
  if (term === null) return { a: 'nil' };
  if (typeof term === 'number' || typeof term === 'string') return term;
  if (typeof term === 'bigint') return Number(term);
  if (term instanceof Float) return term.value;
  if (isPid(term)) return { pid: names.nameOf(term) };
  if (isRef(term)) return { ref: '$ref' };
  // The wrapper is not part of the term: another node receives only the value.
  if (term instanceof NodeLocal) return jsonOf(term.value, names);
  if (isStart(term)) return { a: '$start' };
  if (isGivenSpec(term)) return { a: '$spec' };
  if (isTuple(term)) return { t: [...term].map((item) => jsonOf(item, names)) };
  if (isStack(term)) return { a: '$stack' };
  if (Array.isArray(term)) return term.map((item) => jsonOf(item, names));
  return jsonOfMap(term, names);
}

function jsonOfMap(term: unknown, names: PidNames): Json {
  if (term instanceof Map) return { m: [...term].map(([key, value]) => [jsonOf(key, names), jsonOf(value, names)]) };
  if (isStruct(term)) {
    return { m: Object.entries(term).map(([key, value]) => [{ a: key }, jsonOf(value, names)]) };
  }
  throw new TypeError(`the kit has no notation for ${String(term)}`);
}

/** Matches the stack trace of a crashed process, which is a list of `{js, call, _, _}`. */
function isStack(term: unknown): boolean {
  if (!Array.isArray(term) || term.length === 0) return false;
  return term.every((frame) => isTuple(frame) && frame.length === 4 && String(frame[0]) === 'js');
}

/**
 * Whether a term is the kit's start function, in any form that a supervisor reports: a function or a module export (see
 * tree.ts).
 */
function isStart(term: unknown): boolean {
  if (isTuple(term)) return term.length === 3 && term[1] === 'kitStart';
  if (typeof term === 'function') return term.name === 'kitStart';
  return typeof term === 'object' && term !== null && 'exported' in term && term.exported === 'kitStart';
}

/**
 * A child spec as the driver passed it in. The oracle (ck_json.erl) applies the same rule: a spec that comes from the
 * supervisor has every key filled in, and only such a spec is printed in full.
 */
function isGivenSpec(term: unknown): boolean {
  if (typeof term !== 'object' || term === null || !('start' in term)) return false;
  return isStart(term.start) && !('significant' in term && 'modules' in term);
}
