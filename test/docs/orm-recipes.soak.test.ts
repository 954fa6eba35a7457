/** Compiles the recipes of docs/guides/transactions.md, and runs them with the real libraries on a real Postgres. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Actor, actors, type Actors, type ActorSendOptions } from '../../kv/index.ts';
import { forNpm } from '../../scripts/environment.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { packageRoot } from '../kit/package.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { startInstances, type Instance } from '../kv/node/instances/store.ts';
import { findBlocks } from './blocks.ts';
import { LIBRARIES, programOf, type Connection } from './orm-programs.ts';

const guide = readFileSync(join(repositoryRoot, 'docs', 'guides', 'transactions.md'), 'utf8');
const recipes = guide
  .split(/^### /m)
  .slice(1)
  .map((section) => ({ name: section.slice(0, section.indexOf('\n')), blocks: findBlocks(section) }));

class Team extends Actor {
  state = { members: 0, isClosed: false };

  join(): void {
    this.state.members += 1;
  }

  close(): void {
    this.state.isClosed = true;
  }
}

/** Installs the libraries in a temporary application, and compiles a module for each recipe there. */
async function buildApplication(t: TestContext): Promise<string> {
  const directory = temporaryDirectory();
  const run = async (command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<void> => {
    const program = startProgram(t, command, args, env, directory);
    assert.equal(await program.ended(), 0, program.output());
  };
  cpSync(join(repositoryRoot, 'test', 'docs', 'orms'), directory, { recursive: true });
  await run('npm', ['ci', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund'], forNpm());
  symlinkSync(packageRoot, join(directory, 'node_modules', 'quorate'));
  // Otherwise Prisma looks for updates, and downloads an engine that only migrations use.
  const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath };
  await run(process.execPath, ['node_modules/prisma/build/index.js', 'generate'], offline);
  for (const [name, library] of Object.entries(LIBRARIES)) {
    const code = recipes.find((recipe) => recipe.name === name)?.blocks[0]?.code ?? '';
    writeFileSync(join(directory, `${name}.mts`), programOf(library, code));
  }
  const compilerOptions = { strict: true, skipLibCheck: true, module: 'nodenext', target: 'es2022', types: ['node'] };
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  await run(process.execPath, [join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc')]);
  return directory;
}

/** The send succeeds, and then the transaction of the recipe fails. */
function failingAfterSend(teams: Actors<Team>): object {
  return {
    send: (key: string, options: ActorSendOptions) => ({
      async join(): Promise<void> {
        await teams.send(key, options).join();
        throw new RangeError('after the send');
      },
    }),
  };
}

test('the guide has one recipe for each library', () =>
  assert.deepEqual(
    recipes.map(({ name, blocks }) => [name, blocks.length]),
    Object.keys(LIBRARIES).map((name) => [name, 1]),
  ));

test('the recipes compile under strict, and work', { skip: skipWithoutPostgres() }, async (t) => {
  const [directory, server] = [await buildApplication(t), await PostgresServer.start(t)];
  const foreign = await server.createDatabase('CREATE TABLE users (name text PRIMARY KEY)');
  const [instance] = (await startInstances(t, 1, { postgres: server.url })) as [Instance];

  for (const name of Object.keys(LIBRARIES))
    await t.test(`${name}: a commit delivers once, and a rollback or a slip delivers nothing`, async (own) => {
      await server.query('DROP TABLE IF EXISTS users; CREATE TABLE users (name text PRIMARY KEY)');
      const { connect } = (await import(pathToFileURL(join(directory, `${name}.mjs`)).href)) as {
        connect: (url: string) => Promise<Connection>;
      };
      const [{ recipe, slip, close }, elsewhere] = [await connect(server.url), await connect(foreign.urlOf())];
      own.after(() => Promise.all([close(), elsewhere.close()]));
      await instance(async () => {
        const teams = actors(name, Team);
        const conditionOf = (sent: Promise<void>): Promise<unknown> =>
          sent.catch((error: { details?: { condition: string } }) => error.details?.condition ?? error);
        await assert.rejects(recipe(failingAfterSend(teams), 'rolled back'), RangeError);
        assert.equal(await conditionOf(slip(teams, 'slipped')), 'actor_transaction_not_open');
        assert.equal(await conditionOf(elsewhere.recipe(teams, 'lost')), 'actor_transaction_database');
        await recipe(teams, 'anna');
        // This message follows all earlier ones of its sender.
        await teams.send('red').close();
        await until(async () => (await teams.peek('red'))?.isClosed === true, 'the last message');
        assert.equal((await teams.peek('red'))?.members, 1);
      });
      assert.deepEqual(await server.query('SELECT name FROM users'), [{ name: 'anna' }]);
    });
});
