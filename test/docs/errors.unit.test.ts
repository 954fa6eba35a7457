/** Checks that docs/reference/errors.md lists exactly the codes that the errors of the package can have. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { POSTGRES_ERRORS } from '../../kv/backends/postgres/error-messages.ts';
import { REDIS_ERRORS } from '../../kv/backends/redis/error-messages.ts';
import { ACTOR_ERRORS } from '../../kv/actors/error-messages.ts';
import { CRON_ERRORS } from '../../kv/coordination/cron/error-messages.ts';
import { COORDINATION_ERRORS } from '../../kv/coordination/error-messages.ts';
import { EXTERNAL_ERRORS } from '../../kv/backends/buckets/error-messages.ts';
import { MEMBERSHIP_ERRORS } from '../../kv/membership/error-messages.ts';
import { NODE_ERRORS } from '../../kv/node/error-messages.ts';
import { HEALTH_REASONS, NODE_LOG } from '../../kv/node/log-messages.ts';
import { STORAGE_ERRORS } from '../../kv/storage/error-messages.ts';
import { RUNTIME_ERRORS } from '../../runtime/error-messages.ts';
import type { ErrorTable } from '../../runtime/errors.ts';
import { RUNTIME_LOG } from '../../runtime/log-messages.ts';
import { OTP_ERRORS } from '../../supervisors/error-messages.ts';
import { readRepositoryTexts } from '../../scripts/repository.ts';

const TABLES: readonly ErrorTable[] = [
  RUNTIME_ERRORS,
  OTP_ERRORS,
  STORAGE_ERRORS,
  MEMBERSHIP_ERRORS,
  COORDINATION_ERRORS,
  ACTOR_ERRORS,
  CRON_ERRORS,
  NODE_ERRORS,
  POSTGRES_ERRORS,
  REDIS_ERRORS,
  EXTERNAL_ERRORS,
];
/** These codes belong to log lines, and docs/reference/log-codes.md explains them. */
const LOG_CODES = new Set([RUNTIME_LOG, NODE_LOG, HEALTH_REASONS].flatMap((table) => Object.keys(table)));

/** Sources with codes that are in no table: the store, connections, exits, and the refusals of OTP's supervisors. */
const SOURCES = /^(?:kv\/|runtime\/|supervisors\/supervisor\/supervisor\.).*ts$/;
const NOT_SOURCES =
  /^kv\/(?:tools\/(?:cli|dashboard)|backends\/postgres\/failures|(?:actors|coordination|node|storage|membership)\/)/;

/**
 * The patterns by which those sources name a code: a constructor call, a `code` or `reason` field, a type or a list.
 */
const CODE_PATTERNS: readonly RegExp[] = [
  /(?:new (?!BadArgument|Type)\w*Error|\bsuper|\bref(?:use|usal)|\bfailed)\(\s*([^,;]*)/g,
  /\b(?:code|reason): (\S+)/g,
  /\bcode(?:: string)? = ([^;]*);/g,
  /type \w*(?:Code|HandshakeFailure) =([^;]*);/g,
  /const (?:REFUSALS|NO_PEER_CERTIFICATE)\b[^=]*=([^;]*);/g,
];

/** Words that match the patterns but are not codes, such as the reasons of gaps and parts of messages. */
const NOT_CODES: ReadonlySet<string> = new Set(['value', 'missed', 'forgotten', 'refused', 'dropped']);

function codesOf(source: string): string[] {
  const code = source.replace(/^ *(?:\/\/|\/?\*).*$/gm, '');
  return CODE_PATTERNS.flatMap((place) => Array.from(code.matchAll(place), ([, text = '']) => text)).flatMap((text) =>
    Array.from(text.matchAll(/'([a-z]+(?:_[a-z]+)*)'/g), ([, word = '']) => word),
  );
}

/** The codes in the first column of every table whose first heading is "Code". */
function codesIn(page: string): string[] {
  const tables = page.split('\n\n').filter((part) => part.startsWith('| Code '));
  return tables.flatMap((table) =>
    table
      .split('\n')
      .slice(2)
      .flatMap((row) => Array.from((row.split('|')[1] ?? '').matchAll(/`(\w+)`/g), ([, word = '']) => word)),
  );
}

test('the page of error codes lists exactly the codes in the source', () => {
  const texts = readRepositoryTexts();
  const page = texts.find(({ path }) => path === 'docs/reference/errors.md')?.text ?? '';
  const sources = texts.filter(({ path }) => SOURCES.test(path) && !NOT_SOURCES.test(path));
  const codes = new Set([
    ...TABLES.flatMap((table) => Object.values(table).map(([code]) => code)),
    ...sources
      .flatMap(({ text }) => codesOf(text))
      .filter((word) => !NOT_CODES.has(word) && (!LOG_CODES.has(word) || word === 'no_quorum')),
  ]);
  assert.ok(codes.size > 60);
  const explained = new Set(codesIn(page));
  assert.deepEqual(
    {
      notExplained: [...codes].filter((code) => !explained.has(code)),
      notInTheSource: [...explained].filter((code) => !codes.has(code)),
    },
    { notExplained: [], notInTheSource: [] },
  );
});

test('codes are extracted from constructors, types and tables, but not from comments', () => {
  assert.deepEqual(codesOf("throw new StoreError('one', 'unknown', text);"), ['one']);
  assert.deepEqual(codesOf("new QuorateError(\n  isTaken ? 'two' : 'three',\n  text)"), ['two', 'three']);
  assert.deepEqual(codesOf("type StoreErrorCode =\n  | 'four'\n  | 'five';"), ['four', 'five']);
  assert.deepEqual(codesOf(" * new StoreError('six')"), []);
  assert.deepEqual(codesIn('| Code | what |\n| --- | --- |\n| `a`, `b_c` | `d` |\n\n| word |\n| --- |\n| `e` |'), [
    'a',
    'b_c',
  ]);
});
