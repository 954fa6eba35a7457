/**
 * Reads settings from environment variables. Shells, Docker, systemd and `node --env-file` each leave different parts
 * of an env file in the names and values: quotes, spaces, a CR or a byte order mark. The reader removes them.
 */

const PADDING = /^[\s\p{Cf}]+|[\s\p{Cf}]+$/gu;
const QUOTED = /^(?:"([^"]*)"|'([^']*)'|“([^”]*)”|‘([^’]*)’)$/;
/** After a byte order mark, Node.js takes a blank first line, a comment or `export` as part of the name. */
const NAME = /(?:^|\n)[\s\p{Cf}]*(?:export\s+)?([\w-]+)\s*$/u;

/** Removes the white space, invisible characters and pairs of quotes that surround a value. */
export function unwrap(text: string): string {
  const trimmed = text.replace(PADDING, '');
  const quoted = QUOTED.exec(trimmed);
  return quoted === null ? trimmed : unwrap(quoted.slice(1).join(''));
}

/** Returns the values as they were saved, by their clean names in upper case. An exact name takes precedence. */
export function savedVariables(environment: NodeJS.ProcessEnv = process.env): ReadonlyMap<string, string> {
  const variables = new Map<string, string>();
  for (const [saved, value] of Object.entries(environment)) {
    const name = NAME.exec(saved)?.[1]?.toUpperCase();
    if (name !== undefined && value !== undefined && (name === saved || !variables.has(name)))
      variables.set(name, value);
  }
  return variables;
}

/** Returns the clean value of a variable, or an empty string if it is not set. */
export function readVariable(name: string, environment?: NodeJS.ProcessEnv): string {
  return unwrap(savedVariables(environment).get(name) ?? '');
}

/**
 * Quotes a value for a message. Invisible characters are escaped, and what may be a secret is hidden: the login of a
 * URL, and the text after `=`, which can be a parameter or the next line of an env file.
 */
export function showSetting(text: string): string {
  const hidden = text.replace(/(?<=:\/\/).*(?=@)|(?<==).+/gis, '***');
  const escape = (character: string): string => `\\u{${character.codePointAt(0)?.toString(16)}}`;
  return JSON.stringify(hidden).replace(/(?! )[\p{C}\p{Z}]/gu, escape);
}
