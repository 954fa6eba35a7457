/**
 * `npm run fixtures` records the disk and wire formats of this version in fixtures/<version>/. It refuses to replace
 * an existing directory unless `--force` is given, which is only correct for a version that has not been released.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { POSTGRES_SCHEMA } from '../../kv/backends/postgres/sql.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { recordMessages } from './messages.ts';
import { encodeRedisEntry, recordStoredData } from './stored.ts';

const { version } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as { version: string };
const directory = join(repositoryRoot, 'test', 'compatibility', 'fixtures', version);

if (existsSync(directory) && !process.argv.includes('--force')) {
  console.error(
    `The fixtures of ${version} exist. Raise the version in package.json, or use --force if it is unreleased.`,
  );
  process.exit(1);
}
const messages = await recordMessages();
rmSync(directory, { recursive: true, force: true });
mkdirSync(directory, { recursive: true });
writeFileSync(join(directory, 'messages.json'), `${JSON.stringify(messages, null, 2)}\n`);
writeFileSync(join(directory, 'postgres.sql'), POSTGRES_SCHEMA);
writeFileSync(join(directory, 'redis-entry'), encodeRedisEntry(), 'latin1');
await recordStoredData(directory);
console.log(`Wrote ${relative(repositoryRoot, directory)}.`);
