/**
 * Every code block of the README and of docs does what it says; and a text that promised something else would be found
 * out.
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { test, type TestContext } from 'node:test';
import type { ClusterAnswer, WorkAnswer } from '../../kv/observe/answers.ts';
import { skipWithoutRedis, startServers } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { readRepositoryTexts, repositoryRoot } from '../tooling/repository.ts';
import { checkCommands, findBlocks, promisedLines, runProgram, withProgram, type Block } from './blocks.ts';

/** The README, and the pages that it leads to. */
const pages = readRepositoryTexts().filter(({ path }) => /^(?:examples\/)?README\.md$|^docs\/.*\.md$/.test(path));
const help = spawnSync(process.execPath, [join(repositoryRoot, 'dist/kv/cli.js'), '--help'], {
  encoding: 'utf8',
}).stdout;

const blocks = pages.flatMap(({ path, text }) =>
  continued(findBlocks(text).filter(({ language }) => language !== 'mermaid')).map((block) => ({ path, ...block })),
);

/** A program without imports goes on where the first one of its page ended, which leaves its node running. */
function continued(all: Block[]): Block[] {
  const isOpen = ({ code }: Block): boolean =>
    code.includes('startQuorate(') && !code.includes('quorate.stop()') && !isForThree(code);
  const first = all.find((block) => block.language === 'js' && isOpen(block));
  const end = '\nawait quorate.stop();\n';
  return all.map((block) => {
    if (first === undefined || block.language !== 'js') return block;
    if (block === first) return { ...block, code: block.code + end };
    return /^import /m.test(block.code) ? block : { ...block, code: first.code + block.code + end };
  });
}

for (const { path, language, line, code } of blocks) {
  const isOnRedis = code.includes('REDIS_URLS');
  const skip = isOnRedis && skipWithoutRedis();
  test(`the ${language} block of ${path} line ${line} holds`, { skip }, async (t) => {
    if (language === 'sh') assert.deepEqual(checkCommands(code, help), []);
    else if (isForThree(code)) await runOnThree(code);
    else {
      assert.equal(language, 'js', 'a block is js or sh');
      const { status, printed, stderr } = isOnRedis
        ? await runProgram(code, { REDIS_URLS: await startUrls(t) }, ['redis'])
        : await runProgram(code);
      assert.deepEqual(
        { status, printed, stderr: status === 0 ? '' : stderr },
        { status: 0, printed: promisedLines(code), stderr: '' },
      );
    }
  });
}

/** It takes the name of its node from the command line. */
function isForThree(code: string): boolean {
  return code.includes('process.argv[2]');
}

/** Each tick is printed by one of them, also when one was killed, and the page that they name shows the schedule. */
function runOnThree(code: string): Promise<void> {
  return withProgram(code, [], async (place) => {
    const nodes = ['n1', 'n2', 'n3'].map((name) => {
      const child = spawn(process.execPath, ['example.mjs', name], { ...place, stdio: ['ignore', 'pipe', 'ignore'] });
      const lines: string[] = [];
      createInterface(child.stdout).on('line', (line) => lines.push(line));
      return { child, lines, ended: once(child, 'close') };
    });
    const said = (what: string): string[] =>
      nodes.flatMap(({ lines }) => lines.filter((line) => line.startsWith(what)));
    const ask = async <T>(path: string): Promise<T> =>
      (await (await fetch(`${said('look at')[0]?.split(' ').at(-1)}data/${path}`)).json()) as T;
    const allVote = async (): Promise<boolean> => {
      const { status } = await ask<ClusterAnswer>('cluster');
      return status?.connected === 3 && status.waits.length === 0;
    };
    try {
      await until(async () => said('look at').length === 3 && said('sends').length > 0 && allVote(), 'a tick', 60_000);
      nodes[2]?.child.kill('SIGKILL');
      const before = said('sends').length;
      await until(() => said('sends').length >= before + 2, 'two ticks more', 60_000);
      assert.deepEqual(said('sends'), [...new Set(said('sends'))]);
      await until(async () => (await ask<WorkAnswer>('work')).schedules.total === 1, 'the page to show it');
    } finally {
      for (const { child } of nodes) child.kill('SIGKILL');
      await Promise.all(nodes.map(({ ended }) => ended));
    }
  });
}

async function startUrls(t: TestContext): Promise<string> {
  const servers = await startServers(t);
  return servers.map(({ port }) => `redis://127.0.0.1:${port}`).join(' ');
}

/** As GitHub names headings. */
const anchorsOf = (text: string): string[] =>
  Array.from(text.matchAll(/^#+ (.*)$/gm), ([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  );

function deadLinks(from: string, text: string): string[] {
  return Array.from(text.matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)).flatMap(([link, path = '', anchor]) => {
    const place = path === '' ? join(repositoryRoot, from) : join(repositoryRoot, dirname(from), path);
    if (!existsSync(place)) return [`${from}: ${link}`];
    const isThere = anchor === undefined || anchorsOf(readFileSync(place, 'utf8')).includes(anchor);
    return isThere ? [] : [`${from}: ${link}`];
  });
}

test('every link leads somewhere, and one that does not is found', () => {
  const all = readRepositoryTexts().filter(({ path }) => /\.md$|^llms\.txt$/.test(path));
  assert.ok(all.some(({ path }) => path === 'llms.txt'));
  assert.deepEqual(
    all.flatMap(({ path, text }) => deadLinks(path, text)),
    [],
  );
  const text = '[a](docs/locks.md#nothing) [b](nowhere.md) [c](docs/locks.md#leaders) [d](#what-is-promised)';
  assert.equal(deadLinks('README.md', text).length, 2);
});

test('the README has a program and commands', () => {
  const languages = new Set(blocks.filter(({ path }) => path === 'README.md').map(({ language }) => language));
  assert.deepEqual([...languages].sort(), ['js', 'sh']);
});

test('a program that prints something else than it promises is found out', async () => {
  const code = "import * as runtime from 'quorate/runtime';\nconsole.log(typeof runtime); // -> number\n";
  assert.deepEqual((await runProgram(code)).printed, ['object']);
  assert.deepEqual(promisedLines(code), ['number']);
  assert.notEqual((await runProgram("import 'quorate/nothing';\n")).status, 0);
});

test('a command that does not exist is found out', () => {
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
