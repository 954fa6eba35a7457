/** Counts the lines of code in a directory, to keep the Paxos core small enough to read in one sitting. */
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from './repository.ts';

interface Size {
  readonly files: number;
  readonly lines: number;
  /** The number of lines that are neither blank nor comments. */
  readonly codeLines: number;
}

export function countCodeLines(text: string): number {
  const withoutBlocks = text.replace(/^\s*\/\*[\s\S]*?\*\/\s*$/gm, '');
  return withoutBlocks.split('\n').filter((line) => !/^\s*(?:\/\/.*)?$/.test(line)).length;
}

export function measureDirectory(directory: string): Size {
  const names = readdirSync(join(repositoryRoot, directory), { recursive: true, encoding: 'utf8' });
  const texts = names
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(join(repositoryRoot, directory, name), 'utf8'));
  return {
    files: texts.length,
    lines: texts.reduce((sum, text) => sum + text.split('\n').length - 1, 0),
    codeLines: texts.reduce((sum, text) => sum + countCodeLines(text), 0),
  };
}

export function describeSize(directory: string): string {
  if (!existsSync(join(repositoryRoot, directory))) return `${directory}: does not exist`;
  const { files, lines, codeLines } = measureDirectory(directory);
  return `${directory}: ${files} files, ${codeLines} lines of code, ${lines} with comments`;
}
