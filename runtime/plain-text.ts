/**
 * What others sent, in the log: on its line, of bounded length, and without characters that a terminal obeys or that
 * turn text round.
 */
const OBEYED = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
const CHARACTERS_MAX = 1000;
const LINES_MAX = 200;

/** Every text that may have something of a peer in it goes through this before it is logged. */
export function plainText(text: string, charactersMax: number = CHARACTERS_MAX): string {
  const shown = text.length <= charactersMax ? text : `${text.slice(0, charactersMax)}...`;
  return shown.replace(OBEYED, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/**
 * The same for a text of several lines: all but the first are indented, so that none of them looks like an entry of its
 * own.
 */
export function plainLines(text: string, charactersMax?: number): string {
  const [first = '', ...more] = text.split('\n', LINES_MAX + 1);
  if (more.length === LINES_MAX) more[LINES_MAX - 1] = '...';
  const indented = more.map((line) => (line.startsWith('    ') ? line : `    ${line}`));
  return [first, ...indented].map((line) => plainText(line, charactersMax)).join('\n');
}
