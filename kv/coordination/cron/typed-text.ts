/** Text that was typed, pasted or read from a configuration file. */

const SHOWN_MAX = 80;

/** Removes the white space and the quotes around a value. */
export function unquote(text: string): string {
  return text
    .trim()
    .replace(/^["'`‘“](.*)["'`’”]$/s, '$1')
    .trim();
}

/** Shortens text for a message, and escapes the characters that are invisible or only resemble ASCII. */
export function showTyped(text: string): string {
  const short = text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX - 3)}...` : text;
  return short.replace(/[^ -~]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
