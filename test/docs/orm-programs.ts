/** The code that an application would have around each recipe of docs/guides/transactions.md. */

export interface Library {
  /** Connects to `url`, and declares the names that the recipe uses. */
  readonly setup: string;
  readonly close: string;
  /** The replacement that makes the send of the recipe use the pool or the root client. */
  readonly slip: readonly [right: string, wrong: string];
}

/** By the heading of the recipe. */
export const LIBRARIES: Readonly<Record<string, Library>> = {
  Prisma: {
    setup: `import { PrismaPg } from '@prisma/adapter-pg';
      import { PrismaClient } from './generated/client.js';
      const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
      const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }), transactionOptions });`,
    close: 'prisma.$disconnect()',
    slip: ['tx.$queryRawUnsafe', 'prisma.$queryRawUnsafe'],
  },
  Drizzle: {
    setup: `import { drizzle } from 'drizzle-orm/node-postgres';
      import { pgTable, text } from 'drizzle-orm/pg-core';
      const db = drizzle(url);
      const users = pgTable('users', { name: text().primaryKey() });`,
    close: 'db.$client.end()',
    slip: ['tx.execute', 'db.execute'],
  },
  Kysely: {
    setup: `import { Kysely, PostgresDialect } from 'kysely';
      import pg from 'pg';
      const dialect = new PostgresDialect({ pool: new pg.Pool({ connectionString: url }) });
      const db = new Kysely<{ users: { name: string } }>({ dialect });`,
    close: 'db.destroy()',
    slip: ['tx.executeQuery', 'db.executeQuery'],
  },
  Knex: {
    setup: `import createKnex from 'knex';
      const knex = createKnex({ client: 'pg', connection: url });`,
    close: 'knex.destroy()',
    slip: ['tx.raw', 'knex.raw'],
  },
  TypeORM: {
    setup: `import { DataSource, EntitySchema } from 'typeorm';
      const User = new EntitySchema<{ name: string }>({ name: 'users', columns: { name: { type: 'text', primary: true } } });
      const dataSource = await new DataSource({ type: 'postgres', url, entities: [User] }).initialize();`,
    close: 'dataSource.destroy()',
    slip: ['transaction: manager', 'transaction: dataSource.manager'],
  },
  Sequelize: {
    setup: `import { DataTypes, Sequelize } from 'sequelize';
      const sequelize = new Sequelize(url, { logging: false });
      const User = sequelize.define('user', { name: { type: DataTypes.TEXT, primaryKey: true } }, { timestamps: false });`,
    close: 'sequelize.close()',
    slip: ['{ bind, transaction }', '{ bind }'],
  },
  'postgres.js': {
    setup: `import postgres from 'postgres';
      const sql = postgres(url);`,
    close: 'sql.end()',
    slip: ['tx.unsafe', 'sql.unsafe'],
  },
};

/** What the module of `programOf` exports. */
export interface Connection {
  readonly recipe: (teams: unknown, name: string) => Promise<void>;
  readonly slip: Connection['recipe'];
  readonly close: () => Promise<void>;
}

/** Returns a TypeScript module that exports `connect(url)`. It has the recipe unchanged, and with the slip. */
export function programOf({ setup, close, slip }: Library, recipe: string): string {
  const imports = /^ *import .*\n/gm;
  const body = recipe.replace(imports, '');
  return `import type { Actor, Actors } from 'quorate';
${`${setup}\n${recipe}`.match(imports)?.join('')}
type Teams = Actors<Actor & { join(): void }>;

export async function connect(url: string) {
  ${setup.replace(imports, '')}
  return {
    async recipe(teams: Teams, name: string) {\n${body}},
    async slip(teams: Teams, name: string) {\n${body.replace(slip[0], () => slip[1])}},
    close: () => ${close},
  };
}
`;
}
