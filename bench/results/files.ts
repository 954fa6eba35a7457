/** Saves a run as results.json, and generates RESULTS.md, the chart and the README's table from that file. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readPackageVersions } from '../load/packages.ts';
import { findPrograms } from '../load/postgres-programs.ts';
import type { Report } from '../report.ts';
import { drawChart } from './chart.ts';
import { formatResults, updateReadme, type Results } from './markdown.ts';
import { readRows } from './rows.ts';

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));

/** Resolves to the path of RESULTS.md. A smoke run writes to a temporary directory, because its figures are useless. */
export async function saveResults(report: Report, beside?: Report): Promise<string> {
  const root = report.smoke ? mkdtempSync(join(tmpdir(), 'quorate-results-')) : REPOSITORY;
  mkdirSync(join(root, 'bench'), { recursive: true });
  const date = new Date().toISOString().slice(0, 10);
  const results: Results = {
    date,
    processor: cpus()[0]?.model.trim() ?? 'unknown CPU',
    versions: readVersions(),
    ...report,
    ...(beside !== undefined && { beside }),
  };
  await writeFormatted(root, 'bench/results.json', JSON.stringify(results));
  await renderResults(root);
  return join(root, 'bench/RESULTS.md');
}

export async function renderResults(root: string = REPOSITORY): Promise<void> {
  const results = JSON.parse(readFileSync(join(root, 'bench/results.json'), 'utf8')) as Results;
  writeFileSync(join(root, 'bench/results.svg'), drawChart(readRows(results)));
  await writeFormatted(root, 'bench/RESULTS.md', formatResults(results));
  await writeFormatted(root, 'README.md', updateReadme(readFileSync(join(REPOSITORY, 'README.md'), 'utf8'), results));
}

async function writeFormatted(root: string, path: string, text: string): Promise<void> {
  const { format, resolveConfig } = await import('prettier');
  const options = await resolveConfig(join(REPOSITORY, path), { editorconfig: true });
  writeFileSync(join(root, path), await format(text, { ...options, filepath: path }));
}

function readVersions(): string[] {
  const version = (program: string, args = ['--version']): string =>
    /\d+(?:\.\d+)*/.exec(execFileSync(program, args, { encoding: 'utf8' }))?.[0] ?? 'of unknown version';
  return [
    `etcd ${version('etcd')}`,
    `Postgres ${version(join(findPrograms() ?? '', 'postgres'))}`,
    `Redis ${version('redis-server')}`,
    `Erlang/OTP ${version('erl', ['-noshell', '-eval', 'io:put_chars(erlang:system_info(otp_release)), halt().'])}`,
    ...readPackageVersions(),
  ];
}
