/**
 * What the source text of an actor's class reveals. It answers questions that arise before the code runs, and that no
 * run could answer without its effects.
 */
import { Actor, type ActorClass } from './actor.ts';

/** Matches an `await`, or the return of a call that is not on the state and may therefore give a promise. */
const MAY_WAIT =
  /\bawait\b|\breturn\b[^;]*?(?<![\w$.#)\]])(?!this\.state\b|(?:Math|Object|Array|Date)\.)[\w$][\w$.#]*\(/;
/** Matches a call that gets the whole state or the actor, and captures its callee. */
const HANDS_OVER = /([\w$.]*)\)?\((?:[^()]*,)?\s*this(?:\.state)?\s*[,)]/g;
const ONLY_READS = /(?:^|\.)(?:structuredClone$|(?:JSON|console|kv)\.|Object\.(?!assign))/;

export function mayWait(Class: ActorClass, method: string): boolean {
  return MAY_WAIT.test(String((Class.prototype as Record<string, unknown>)[method]));
}

/** The text of the class and of its ancestors below `Actor`. */
export function sourceOf(Class: ActorClass): string {
  return (Class as unknown) === Actor
    ? ''
    : `${String(Class)}\n${sourceOf(Object.getPrototypeOf(Class) as ActorClass)}`;
}

/** The fields that are declared like `items = this.state.items`, each with its path in the state. */
export function aliasesIn(source: string): (readonly [name: string, path: string[]])[] {
  const declarations = /(?<!this\.#?|const |let |var |[\w$#])(#?[\w$]+)\s*=\s*this\.state((?:\.[\w$]+)*)(?=\s*[;}\n])/g;
  const assignments = /this\.([\w$]+)\s*=\s*this\.state((?:\.[\w$]+)*)(?=\s*[;}\n])/g;
  const found = [...source.matchAll(declarations), ...source.matchAll(assignments)];
  return found.map(([, name = '', path = '']) => [name, path.split('.').slice(1)]);
}

/** The text of `onActivate` and of the methods that it calls. */
export function hookSourceIn(source: string): string {
  const names = new Set(['onActivate']);
  let text = '';
  for (const name of names) {
    const bodies = bodiesOf(name, source);
    for (const [, called = ''] of bodies.matchAll(/\b(?:this|super)\.(#?[\w$]+)\(/g)) names.add(called);
    text += bodies;
  }
  return text;
}

/** Whether the code may give this field a value that does not build on its own, as in `total ??= items.length`. */
export function mayCompute(code: string, field: string): boolean {
  if ([...code.matchAll(HANDS_OVER)].some(([, callee = '']) => !ONLY_READS.test(callee))) return true;
  const name = `(?<![\\w$])${escape(field)}(?![\\w$])`;
  const buildsOnItself = new RegExp(`${name}(?!\\s*(?:\\?\\?|\\|\\||[!=]==?\\s*(?:undefined|null|void)))`);
  const assignments = new RegExp(`${name}["'\\]]*\\s*(?:(?:\\?\\?|\\|\\|)?=(?![=>])|:)([^;\\n]*)`, 'g');
  return [...code.matchAll(assignments)].some(([, value = '']) => !buildsOnItself.test(value));
}

function bodiesOf(method: string, source: string): string {
  let bodies = '';
  for (const header of source.matchAll(new RegExp(`(?<![\\w$.#])${escape(method)}\\s*\\([^()]*\\)\\s*\\{`, 'g'))) {
    const start = header.index + header[0].length;
    let end = start;
    for (let depth = 1; depth > 0 && end < source.length; end++)
      depth += source[end] === '{' ? 1 : source[end] === '}' ? -1 : 0;
    bodies += `${source.slice(start, end)}\n`;
  }
  return bodies;
}

function escape(text: string): string {
  return text.replace(/\W/g, '\\$&');
}
