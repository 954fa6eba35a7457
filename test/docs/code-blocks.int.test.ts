/** Runs every code block of the README and of docs/, and compares its output with its comments. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { parse } from 'yaml';
import type { ClusterResponse, CoordinationResponse } from '../../kv/tools/dashboard/api-types.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { unlessSoak } from '../kit/soak.ts';
import { until } from '../kit/wait.ts';
import { readRepositoryTexts, repositoryRoot } from '../../scripts/repository.ts';
import {
  checkCommands,
  findBlocks,
  findTypeErrors,
  expectedLines,
  runProgram,
  withProgram,
  type Block,
  type Program,
} from './blocks.ts';

const pages = readRepositoryTexts().filter(({ path }) => /^(?:examples\/)?README\.md$|^docs\/.*\.md$/.test(path));
const help = spawnSync(process.execPath, [join(repositoryRoot, 'dist/kv/tools/cli/main.js'), '--help'], {
  encoding: 'utf8',
}).stdout;

/** These pages tell the reader to use `tsx`. */
const FIRST_PAGES = ['README.md', 'docs/getting-started.md'];
/** Every block is compiled, but each program that runs costs a second. The soak tier runs those of all pages. */
const ALWAYS_RUN = /^README|\/guides\/transactions/;
const NOT_CODE = ['mermaid', 'text'];
/** These blocks have their own tests: sql-fencing, postgres-sql and elixir. */
const TESTED_ELSEWHERE = [
  'docs/guides/locks.md sql',
  'docs/operations/postgres.md sql',
  'docs/guides/erlang-elixir.md elixir',
];
const isChecked = (path: string, language: string): boolean =>
  !NOT_CODE.includes(language) && !TESTED_ELSEWHERE.includes(`${path} ${language}`);
/** The blocks under this heading need packages that only orm-recipes.soak.test.ts installs. */
const withoutRecipes = (text: string): string => text.replace(/^## Recipes for database libraries\n[^]*/m, '');
const blocks = pages.flatMap(({ path, text }) =>
  withSetup(findBlocks(withoutRecipes(text)).filter(({ language }) => isChecked(path, language))).map((block) => ({
    path,
    usesTsx: block.language === 'ts' && FIRST_PAGES.includes(path),
    ...block,
  })),
);

/**
 * A page may have a setup block, which starts a node and leaves it running. Examples on that page that do not start a
 * node themselves are appended to the setup block, as the page tells the reader to do.
 */
function withSetup(all: Block[]): Block[] {
  const startsNode = ({ code }: Block): boolean => code.includes('quorate = await startQuorate(');
  const setup = all.find(
    (block) => startsNode(block) && !block.code.includes('quorate.stop()') && !isQuickStart(block),
  );
  const stop = '\nawait quorate.stop();\n';
  return all.map((block) => {
    if (block.language !== setup?.language) return block;
    if (block === setup) return { ...block, code: block.code + stop };
    return startsNode(block) ? block : { ...block, code: setup.code + block.code + stop };
  });
}

test('every ts block compiles under strict', async () => {
  const typed = blocks.filter(({ language }) => language === 'ts');
  assert.ok(typed.length > 50);
  const programs = Object.fromEntries(typed.map(({ path, line, code }) => [`${path}-${line}`, code]));
  assert.deepEqual(await findTypeErrors(programs), []);
});

for (const block of blocks) {
  const { path, language, line, code } = block;
  const isOnPostgres = code.includes('DATABASE_URL');
  const isLeftToSoak = /^[jt]s$/.test(language) && !ALWAYS_RUN.test(path);
  const skip = (isLeftToSoak && unlessSoak) || (isOnPostgres && skipWithoutPostgres());
  test(`the ${language} block of ${path} line ${line} works as written`, { skip }, async (t) => {
    if (language === 'sh') return assert.deepEqual(checkCommands(code, help), []);
    if (language === 'yaml') return assert.equal(typeof parse(code), 'object');
    assert.match(language, /^[jt]s$/, 'The language of a block must be ts, js, sh or yaml.');
    if (isQuickStart(block)) return runQuickStart(block);
    const { status, printed, stderr } = isOnPostgres
      ? await runProgram(block, { DATABASE_URL: (await PostgresServer.start(t)).url }, ['pg'])
      : await runProgram(block);
    assert.deepEqual(
      { status, printed, stderr: status === 0 ? '' : stderr },
      { status: 0, printed: expectedLines(code), stderr: '' },
    );
  });
}

/** The quick start keeps running, and is started in three terminals. */
function isQuickStart({ code }: Program): boolean {
  return code.includes("console.log('Dashboard:'");
}

/** Checks that no tick runs twice, that ticks continue after a kill, and that the dashboard shows the schedule. */
function runQuickStart(program: Program): Promise<void> {
  return withProgram(program, [], async ({ args, ...place }) => {
    const nodes = [1, 2, 3].map(() => {
      const child = spawn(process.execPath, args, { ...place, stdio: ['ignore', 'pipe', 'ignore'] });
      const lines: string[] = [];
      createInterface(child.stdout).on('line', (line) => lines.push(line));
      return { child, lines, ended: once(child, 'close') };
    });
    const linesStartingWith = (what: string): string[] =>
      nodes.flatMap(({ lines }) => lines.filter((line) => line.startsWith(what)));
    const ask = async <T>(path: string): Promise<T> =>
      (await (await fetch(`${linesStartingWith('Dashboard:')[0]?.split(' ').at(-1)}data/${path}`)).json()) as T;
    const allAreShown = async (): Promise<boolean> => {
      const { status, nodes: shown } = await ask<ClusterResponse>('cluster');
      return shown.length === 3 && status?.conditions.length === 0;
    };
    try {
      await until(
        async () =>
          linesStartingWith('Dashboard:').length === 3 && linesStartingWith('Running').length > 0 && allAreShown(),
        'a tick',
        60_000,
      );
      nodes[2]?.child.kill('SIGKILL');
      const before = linesStartingWith('Running').length;
      await until(() => linesStartingWith('Running').length >= before + 2, 'two more ticks', 60_000);
      assert.deepEqual(linesStartingWith('Running'), [...new Set(linesStartingWith('Running'))]);
      await until(
        async () => (await ask<CoordinationResponse>('work')).schedules.total === 1,
        'the schedule on the dashboard',
      );
    } finally {
      for (const { child } of nodes) child.kill('SIGKILL');
      await Promise.all(nodes.map(({ ended }) => ended));
    }
  });
}

test('a program whose output differs from its comments is detected', async () => {
  const code = "import * as runtime from 'quorate/runtime';\nconsole.log(typeof runtime); // -> number\n";
  assert.deepEqual((await runProgram({ language: 'js', code })).printed, ['object']);
  assert.deepEqual(expectedLines(code), ['number']);
  assert.notEqual((await runProgram({ language: 'js', code: "import 'quorate/nothing';\n" })).status, 0);
});

test('an example that compiles only without strict is rejected', async () => {
  const code = "import { kv } from 'quorate';\nexport const stock: number = await kv.get<number>('stock');\n";
  assert.match((await findTypeErrors({ 'docs/a.md-1': code })).join('\n'), /^docs_a.md-1.*TS2322/);
});

test('an unknown command, script, example or option is detected', () => {
  const usage = 'Usage: quorate node <number>\n  --eval CODE  runs it\n';
  assert.deepEqual(
    checkCommands("npm start -- node 1 --eval 1\nprintf 'x' | npm start -- node 2\nnpm test # all\n", usage),
    [],
  );
  assert.deepEqual(checkCommands('npm run nothing\n', usage), ['no such script: npm run nothing']);
  assert.deepEqual(checkCommands('npm run -s example -- lock\nnpm run example\n', usage), []);
  assert.deepEqual(checkCommands('npm run example -- none\n', usage), ['no such example: npm run example -- none']);
  assert.deepEqual(checkCommands('npm start -- node 1 --evil\n', usage), ['not in the help: --evil']);
  assert.deepEqual(checkCommands('npx quorate conquer\n', usage), ['not in the help: conquer']);
  assert.deepEqual(checkCommands('make it so\n', usage), ['unknown command: make it so']);
});

test('a block that is never closed is an error', () =>
  assert.throws(() => findBlocks('```js\n1;\n'), /line 1 has no end/));
