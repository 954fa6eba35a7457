/**
 * Sanitizes untrusted text for the log. The length is limited, and line breaks, terminal control characters and
 * bidirectional controls are escaped.
 */
const CONTROL_CHARACTERS = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
const CHARACTERS_MAX = 1000;
const LINES_MAX = 200;

/** Sanitizes one line. Any text that may contain data from a peer must pass through here before it is logged. */
export function plainText(text: string, charactersMax: number = CHARACTERS_MAX): string {
  const shown = text.length <= charactersMax ? text : `${text.slice(0, charactersMax)}...`;
  return shown.replace(
    CONTROL_CHARACTERS,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * Sanitizes multiline text. All lines but the first are indented, so that none can pass for a separate log entry. With
 * `Infinity`, nothing is cut off.
 */
export function plainLines(text: string, charactersMax?: number): string {
  const isCut = charactersMax !== Infinity;
  const [first = '', ...more] = text.split('\n', isCut ? LINES_MAX + 1 : undefined);
  if (isCut && more.length === LINES_MAX) more[LINES_MAX - 1] = '...';
  const indented = more.map((line) => (line.startsWith('    ') ? line : `    ${line}`));
  return [first, ...indented].map((line) => plainText(line, charactersMax)).join('\n');
}
