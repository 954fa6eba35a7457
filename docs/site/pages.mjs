/**
 * Copies the pages of docs/ to the directory that VitePress reads.
 *
 * The pages are written for GitHub, so some of their links leave docs/. A linked Markdown file, image or example is
 * copied to /repository/ on the site. A link to any other file of the repository becomes plain text.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join, relative } from 'node:path/posix';
import { pagesRoot, repositoryRoot } from './paths.mjs';

/** Matches a code block too, so that its contents are not mistaken for links. */
const LINK = /^```[^]*?^```|\[([^\]]*)\]\((?!https?:|#)([^)#]+)(#[^)]*)?\)/gm;
const IMAGE = /\.(?:png|svg)$/;
const LANGUAGES = { '.mjs': 'js', '.service': 'ini', '.exs': 'elixir' };

const read = (path) => readFileSync(join(repositoryRoot, path), 'utf8');

function findPages(directory) {
  return readdirSync(join(repositoryRoot, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    if (entry.isDirectory()) return path === 'docs/site' ? [] : findPages(path);
    return path.endsWith('.md') ? [path] : [];
  });
}

/** The file that the site shows for a link to `path`, or null if it shows none. */
function shownFile(path) {
  if (statSync(join(repositoryRoot, path)).isDirectory()) {
    const candidates = ['README.md', ...(path.startsWith('examples/') ? ['main.ts'] : [])];
    return candidates.map((name) => join(path, name)).find((file) => existsSync(join(repositoryRoot, file))) ?? null;
  }
  return path.endsWith('.md') || IMAGE.test(path) || path.startsWith('examples/') ? path : null;
}

function sitePath(path) {
  const moved = path.startsWith('docs/') ? relative('docs', path) : join('repository', path);
  return path.endsWith('.md') || IMAGE.test(path) ? moved : `${moved.replaceAll('.', '-')}.md`;
}

/** Returns the page with its links adjusted for the site, and adds the linked files to `files`. */
function rewriteLinks(page, files) {
  return read(page).replace(LINK, (match, label, href, anchor = '') => {
    if (href === undefined) return match;
    const target = join(dirname(page), href);
    if (!existsSync(join(repositoryRoot, target))) throw new Error(`${page} links to ${href}, which does not exist.`);
    const file = shownFile(target);
    if (file === null) return label;
    files.add(file);
    return `[${label}](./${relative(dirname(sitePath(page)), sitePath(file))}${anchor})`;
  });
}

function sourcePage(path) {
  const language = LANGUAGES[extname(path)] ?? extname(path).slice(1);
  return `# ${path}\n\n\`\`\`\`${language}\n${read(path)}\`\`\`\`\n`;
}

export function copyPages() {
  const files = new Set(findPages('docs'));
  // The iteration also visits the files that are added to the set meanwhile.
  for (const path of files) {
    const target = join(pagesRoot, sitePath(path));
    mkdirSync(dirname(target), { recursive: true });
    if (IMAGE.test(path)) cpSync(join(repositoryRoot, path), target);
    else writeFileSync(target, path.endsWith('.md') ? rewriteLinks(path, files) : sourcePage(path));
  }
}
