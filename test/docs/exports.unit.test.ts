/** Compares the exported values with a snapshot, so that internals do not become public by accident. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { assertSnapshot } from '../kit/snapshot.ts';
import { repositoryRoot } from '../../scripts/repository.ts';

interface Manifest {
  readonly exports: Readonly<Record<string, string | { readonly default: { readonly default: string } }>>;
}

test('the values that the package exports match the snapshot', async () => {
  const { exports } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as Manifest;
  const lines: string[] = [];
  for (const [entry, target] of Object.entries(exports)) {
    if (typeof target === 'string') continue;
    const compiled = join(repositoryRoot, target.default.default.replace('/package/', '/'));
    const names = Object.keys((await import(pathToFileURL(compiled).href)) as object);
    assert.ok(names.length > 0);
    lines.push(...names.map((name) => `quorate${entry.slice(1)} ${name}`));
  }
  assertSnapshot('exports', lines.join('\n'));
});
