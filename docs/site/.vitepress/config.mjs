/** The VitePress configuration: navigation, search, and Markdown that behaves as it does on GitHub. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitepress';
import { apiNavigationFile, htmlRoot, pagesRoot, repositoryRoot } from '../paths.mjs';

/** Each section of docs/index.md that has a list of links becomes a group of the sidebar. */
function pagesSidebar() {
  const sections = readFileSync(join(pagesRoot, 'index.md'), 'utf8').split(/^## /m).slice(1);
  const groups = sections.map((section) => ({
    text: section.split('\n')[0],
    collapsed: false,
    items: Array.from(section.matchAll(/^- \[(.+?)\]\(\.(.+?)\.md\)/gm), ([, text, link]) => ({ text, link })),
  }));
  return groups.filter(({ items }) => items.length > 0);
}

/** TypeDoc nests `quorate/runtime` and the other entry points under `quorate`. The sidebar shows them side by side. */
function apiSidebar() {
  const [main] = JSON.parse(readFileSync(apiNavigationFile, 'utf8'));
  const others = main.children.filter(({ path }) => path !== undefined);
  return sidebarItems([
    { ...main, children: main.children.filter((child) => !others.includes(child)) },
    ...others.map((entry) => ({ ...entry, title: `${main.title}/${entry.title}` })),
  ]);
}

function sidebarItems(items) {
  return items.map(({ title, path, children }) => ({
    text: title,
    ...(path ? { link: `/api/${path.replace(/(?:index)?\.md$/, '')}` } : {}),
    ...(children ? { collapsed: true, items: sidebarItems(children) } : {}),
  }));
}

/** The anchor that GitHub gives a heading, so that the same links work in both places. */
function slugify(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-');
}

/** Keeps Vue from evaluating `{{ ... }}` in inline code. */
function protectInlineCode(markdown) {
  const render = markdown.renderer.rules.code_inline;
  markdown.renderer.rules.code_inline = (...args) => render(...args).replace('<code', '<code v-pre');
}

/** Removes the headings that every function of the API reference has, which would flood the search results. */
function renderForSearch(source, env, markdown) {
  const repeated = /^#+ (?:Parameters|Type Parameters|Returns|Throws|Call Signature|Inherited from|Overrides)$/gm;
  return markdown.render(env.relativePath.startsWith('api/') ? source.replace(repeated, '') : source, env);
}

export default defineConfig({
  title: 'quorate',
  description: JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')).description,
  srcDir: pagesRoot,
  outDir: htmlRoot,
  metaChunk: true,
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: { anchor: { slugify }, attrs: { disable: true }, config: protectInlineCode },
  vite: { build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    nav: [
      { text: 'Guides', link: '/getting-started', activeMatch: '^/(getting-started|guides/)' },
      { text: 'Operations', link: '/operations/choosing-a-mode', activeMatch: '^/operations/' },
      { text: 'Reference', link: '/reference/options', activeMatch: '^/reference/' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
    ],
    sidebar: { '/api/': apiSidebar(), '/': pagesSidebar() },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        _render: renderForSearch,
        miniSearch: {
          // A code such as `no_quorum` stays one word.
          options: { tokenize: (text) => text.match(/\w+/g) ?? [] },
          searchOptions: {
            combineWith: 'AND',
            // This function runs in the browser. It ranks the guides above the generated pages.
            boostDocument: (id) => (/\/(?:api|repository)\//.test(id) ? 0.3 : 1),
          },
        },
      },
    },
  },
});
